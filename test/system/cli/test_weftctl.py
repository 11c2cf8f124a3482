# SPDX-License-Identifier: Apache-2.0
"""The real weftctl against a FAKE agent (fakeagent.py) that gives canned answers: what people and
scripts see, what is asked, and what is said when there is no answer. Every case runs with the
release build and with the sanitized one."""

import atexit
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import threading

import pytest

from wefttest.cni import cases, fakeagent
from wefttest.cni.canned import (
    BLOCK_KEYS,
    BLOCKS,
    IPAM_TEXT,
    KUBE,
    NODE,
    PEER_KEYS,
    PEERS,
    PEERS_TEXT,
    PLAIN,
    POD_KEYS,
    PODS_TEXT,
    SECOND,
    STATUS_JSON,
    STATUS_TEXT,
    TARGETS,
    UID_TEXT,
    VERBOSE_TEXT,
    filled,
)
from wefttest.cni.cases import contains, equal, table
from wefttest.cni.fakeagent import FakeAgent, answers

pytestmark = [pytest.mark.root, pytest.mark.sanitized, pytest.mark.cores(0.25)]

PROGRAMS = cases.programs("agent", "cli", "weftctl")
each_program = cases.with_each(PROGRAMS)
WAIT_S = 20
OK, FAILED, USAGE, NOT_READY = 0, 1, 2, 3

tmp = tempfile.mkdtemp(prefix="weft-s-")
atexit.register(shutil.rmtree, tmp)
sockets = 0
netns = None

LISTS = {"peers": PEERS, "blocks": BLOCKS, "pods": [PLAIN, KUBE]}


def new_path():
    global sockets
    sockets += 1
    return os.path.join(tmp, f"s{sockets}")


def weftctl(program, path, *arguments, stdout=subprocess.PIPE, become=()):
    env = {"PATH": os.environ["PATH"], "WEFT_SOCKET": path}
    return subprocess.run([*become, program, *arguments], env=env, cwd="/", text=True,
                          errors="surrogateescape", stdin=subprocess.DEVNULL, stdout=stdout,
                          stderr=subprocess.PIPE, timeout=WAIT_S)


def told(done, code, stdout, stderr):
    equal((done.returncode, done.stdout, done.stderr), (code, stdout, stderr), "the end")


def code_of(program, path, *words):
    done = weftctl(program, path, *words, "-o", "json")
    failure = json.loads(done.stdout)
    contains(done.stderr, failure["error"], "stderr")
    return failure["code"]


# ---- showing

@table([("status", "status", [], STATUS_TEXT), ("peers", "peers", ["peers"], PEERS_TEXT),
        ("ipam", "ipam", ["blocks", "peers", "pods"], IPAM_TEXT),
        ("pods", "pods", ["pods"], PODS_TEXT), ("status -v", "status -v", [], VERBOSE_TEXT)])
@each_program
def test_text_of(program, verb, parts, text):
    status = {**NODE, **{part: LISTS[part] for part in parts}}
    with FakeAgent(new_path(), answers(status=status)) as agent:
        told(weftctl(program, agent.path, *verb.split()), OK, text, "")
        asked = {"peers": False, "blocks": False, "pods": False, "config": b"",
                 "address": 0, **dict.fromkeys(parts, True)}
        equal(agent.only_request()["status"], asked, "what is asked for")


EXPECTED_JSON = {
    "status": STATUS_JSON,
    "peers": {"node": "n1", "peers": [{**filled(PEER_KEYS, peer),
                                       "uid": UID_TEXT if "uid" in peer else ""}
                                      for peer in PEERS]},
    "ipam": {"node": "n1", "blocks": [filled(BLOCK_KEYS, block) for block in BLOCKS],
             "blocks_cooling": 2, "blocks_down": 0, "addresses_used": 2, "addresses_lost": 0,
             "owners": [{key: peer[key] for key in ("name", "state", "blocks")}
                        for peer in PEERS[:2]],
             **{key: NODE[key] for key in ("range", "block_len", "blocks_own", "blocks_free",
                                           "blocks_total", "addresses_free",
                                           "addresses_quarantined")}},
    "pods": {"node": "n1", "pods": [filled(POD_KEYS, pod) for pod in (PLAIN, KUBE)]},
}


@table([(verb, verb) for verb in EXPECTED_JSON])
@each_program
def test_json_of(program, verb):
    with FakeAgent(new_path(), answers(status={**NODE, **LISTS, "targets": TARGETS})) as agent:
        done = weftctl(program, agent.path, verb, "-o", "json")
        equal((done.returncode, done.stderr), (OK, ""), "end")
        equal(json.loads(done.stdout), EXPECTED_JSON[verb], "JSON")
        equal([c for c in done.stdout if "\x7f" <= c <= "\x9f"], [], "what terminals may obey")


@each_program
def test_json_keys_are_there_when_there_is_nothing(program):
    """An agent that has just begun: the keys must not come and go with the values."""
    with FakeAgent(new_path(), answers(status={})) as agent:
        for verb, full in EXPECTED_JSON.items():
            done = weftctl(program, agent.path, "-o", "json", verb)
            equal(set(json.loads(done.stdout)), set(full), f"keys of {verb}")


@each_program
def test_status_of_a_beginner(program):
    status = {"name": "n2", "state": "searching", "agent_version": "0.1.0", "pid": 7,
              "detail": "no cluster found yet: every --peer is asked again and again, for as long "
                        "as it takes",
              "targets": TARGETS, "health": "broken",
              "range": "10.32.0.0/12", "block_len": 26,
              "underlay_reason": "no route to any --peer", "not_yet_invented": "?",
              "kernel": {"failed": 2, "last_error": "route 10.32.4.0/24: file exists"},
              "warnings": [{"text": "a\nwarning"}]}
    with FakeAgent(new_path(), answers(status=status)) as agent:
        told(weftctl(program, agent.path, "status"), NOT_READY, """\
  this node  n2
  pods       0 here, in 10.32.0.0/12
             no cluster found yet: every --peer is asked again and again, for as long as it takes
  dialling   192.0.2.11  refuses: its --range is another (for 3 min)
             n3.example  has no address now
  WARNING    a?warning
""", "")


@each_program
def test_few_of_many_targets_are_shown(program):
    many = [{"target": f"192.0.2.{i}", "why": "no answer"} for i in range(50)]
    with FakeAgent(new_path(), answers(status={**NODE, "targets": many})) as agent:
        done = weftctl(program, agent.path, "status", "-v")
        equal((done.returncode, done.stdout.count("no answer")), (OK, 5), "end and targets")
        contains(done.stdout, "   and 45 more: weftctl status -o json lists them\n", "text")


@each_program
def test_paragraphs_fit_the_terminal(program):
    """In a pipe nothing is cut: see the other tests."""
    words = " ".join(f"word{i}" for i in range(60))
    with FakeAgent(new_path(), answers(status={**NODE, "warnings": [{"text": words}]})) as agent:
        for columns in (40, 80, 200):
            text = cases.on_terminal(columns, program, "status", "--socket", agent.path)
            paragraph = text[text.rindex("  WARNING"):].splitlines()
            equal(max(map(len, paragraph)) <= columns, True, f"the width on {columns} columns")
            for line, after in zip(paragraph, paragraph[1:]):
                equal(len(f"{line} {after.split()[0]}") > columns, True, f"room behind {line!r}")
            equal(" ".join(paragraph).split()[1:], words.split(), "words")


@table([("another's", dict(is_leader=False, leader="n2", leader_path="connected"),
         "version 7, kept by n2 (connected)"),
        ("a later term", dict(ledger_version=7 << 32 | 4),
         "version 4 of term 8, kept by n1 (this node)")])
@each_program
def test_status_says_who_keeps_the_ledger(program, changes, words):
    with FakeAgent(new_path(), answers(status={**NODE, **changes})) as agent:
        contains(weftctl(program, agent.path, "status", "-v").stdout,
                 f"  ledger     {words}\n", "text")


@each_program
def test_no_pods(program):
    with FakeAgent(new_path(), answers(status={"name": "n1"})) as agent:
        told(weftctl(program, agent.path, "pods"), OK, "no pods on n1\n", "")


@each_program
def test_ten_thousand_peers(program):
    peers = [{**PEERS[1], "name": f"n{i}", "path": "reachable"} for i in range(9_999)] + [PEERS[0]]
    with FakeAgent(new_path(), answers(status={**NODE, "peers": peers})) as agent:
        done = weftctl(program, agent.path, "peers")
        equal((done.returncode, done.stdout.count("\n")), (OK, 20_000), "end and lines")


def shown(program, changes, *words):
    end, ruling = {"type": "unknown"}, {"verdict": 1}
    flow = {"from": end, "to": end, "egress": ruling, "ingress": ruling}
    with FakeAgent(new_path(), answers(status={**NODE, **changes}, explanation=flow)) as agent:
        done = weftctl(program, agent.path, *words)
    equal((done.returncode, done.stderr), (OK, ""), "end")
    return done.stdout


@each_program
def test_ipam_of_five_thousand_nodes_fits_a_terminal(program):
    peers = [{"name": f"n{i}." + "x" * 200, "state": "not heard of", "blocks": 2}
             for i in range(4_997)]
    peers += [dict(name="wide", blocks=16), dict(name="off", state="down", blocks=1), PEERS[0]]
    text = shown(program, {"peers": peers, "blocks": BLOCKS}, "ipam")
    lines = text.splitlines()
    equal((len(lines) < 24, max(map(len, lines)) <= 80), (True, True), "height and width")
    equal([line.split()[0] for line in lines[-11:-8]], ["n1", "off", "wide"], "the first owners")
    contains(text, "1 at nodes that are down", "text")
    contains(lines[-1], "and 4990 more with 9980 blocks", "the last line")


@table([("small", [1, 1, 2], "=" * 16 + "~" * 16 + "." * 32),
        ("large", [257, 1, 16126], "=~" + "." * 62), ("full", [3, 1], "=" * 48 + "~" * 16)])
@each_program
def test_bar_of_the_range(program, counts, bar):
    blocks = [{"state": s, "count": n} for s, n in zip(("owned", "cooling", "free"), counts)]
    text = shown(program, {"blocks": blocks, "blocks_total": sum(counts)}, "ipam")
    equal((bar in text, "return unused blocks" in text), (True, "." not in bar), text)


@each_program
def test_ipam_with_a_lost_pod(program):
    text = shown(program, {"pods": [PLAIN, {**KUBE, "state": "foreign block"}]}, "ipam")
    contains(text, "lost     1 pod in blocks", "text")


@each_program
def test_status_of_a_held_leader(program):
    contains(shown(program, {"election": {"state": "asking"}}, "status", "-v"),
             "changes wait", "text")


@each_program
def test_ipam_without_a_ledger(program):
    contains(shown(program, {"blocks": BLOCKS[:1], "blocks_total": 0}, "ipam"),
             "no ledger yet; run 'weftctl status'\n  # here     1 block;", "text")


@table([("here", "10.32.0.3", ("used", "10.32.0.0/26", "n1", 3), filled(POD_KEYS, KUBE), """\
10.32.0.3 is in use on this node
  block      10.32.0.0/26
  owner      n1
  since      ledger version 3 (now 7)
  pod here   default/web-1 on eth0, up for 2 d 3 h (host veth wfba98765432)
"""), ("elsewhere", "10.32.1.9", ("elsewhere", "10.32.1.0/26", "n2", 5), None, """\
10.32.1.9 is in a block of another node
  block      10.32.1.0/26
  owner      n2
  since      ledger version 5 (now 7)
  pod        not known: the owner does not answer
"""), ("reclaimed", "10.32.1.9", ("free", "10.32.1.0/26", "", 6, 1800000000, "node-deleted"),
       None, """\
10.32.1.9 is free: no node owns its block
  block      10.32.1.0/26
  since      2027-01-15 08:00 UTC, ledger version 6 (now 7)
  evidence   the Node of its last owner was deleted, and silent for 5 min
"""), ("outside", "192.0.2.1", ("outside", "", "", 0), None, """\
192.0.2.1 is outside Weft's range
  range      10.32.0.0/12
""")])
@each_program
def test_who(program, ip, facts, pod, text):
    fields = ("state", "block", "owner", "since_version", "since_s", "evidence")
    address = dict(zip(fields, facts + (0, "")))
    status = {"address": address, "pods": [PLAIN, KUBE]}
    equal(shown(program, status, "who", ip), text, "text")
    equal(json.loads(shown(program, status, "who", ip, "-o", "json")),
          {"node": "n1", "address": ip, "ledger_version": 7, "pod": pod, "pod_name": "",
           **address}, "JSON")


@each_program
def test_who_with_an_incomplete_answer(program):
    with FakeAgent(new_path(), answers(status=NODE)) as agent:
        told(weftctl(program, agent.path, "who", "10.32.0.3"), FAILED, "",
             f"weftctl: the answer of the agent at {agent.path} cannot be read\n"
             "  next: compare weftctl --version with weftd --version\n")


@each_program
def test_nowhere_to_write(program):
    with FakeAgent(new_path(), answers(status=NODE)) as agent, open("/dev/full", "w") as full:
        done = weftctl(program, agent.path, "status", stdout=full)
        equal(done.returncode, FAILED, "exit status")
        contains(done.stderr, "weftctl: cannot write the answer", "stderr")


# ---- attach and detach

def inode(path_or_fd):
    stat = os.stat(path_or_fd)
    return stat.st_dev, stat.st_ino


@table([("default names", [], {}), ("id", ["--id", "mine"], {"container_id": "mine"}),
        ("ifname", ["--ifname=net1"], {"ifname": "net1"})])
@each_program
def test_attach_asks(program, options, changes):
    with FakeAgent(new_path(), answers(pod=PLAIN)) as agent:
        done = weftctl(program, agent.path, "attach", netns.path, *options)
        told(done, OK, f"{netns.path} has 10.32.0.2 on eth0 (host veth wf0123456789ab)\n", "")
        request = agent.only_request()["cni"]
        equal(request.pop("number") != 0, True, "number is set")
        equal(request, {"command": "ADD", "container_id": f"plain-{os.stat(netns.path).st_ino}",
                        "netns": netns.path, "ifname": "eth0", "args": "", "config": b"",
                        "plain": True, **changes}, "request")
        namespace, route = agent.fds[0]
        equal(inode(namespace), inode(netns.path), "the namespace")
        with socket.socket(fileno=os.dup(route)) as route_socket:
            equal((route_socket.family, route_socket.proto),
                  (socket.AF_NETLINK, socket.NETLINK_ROUTE), "the other descriptor")


@each_program
def test_attach_json(program):
    with FakeAgent(new_path(), answers(pod=PLAIN)) as agent:
        done = weftctl(program, agent.path, "attach", netns.path, "-o", "json")
        equal(json.loads(done.stdout), filled(POD_KEYS, PLAIN), "JSON")


@each_program
def test_attach_by_name(program):
    """As `ip netns` names it, in a mount namespace whose /run/netns is its own."""
    holder = subprocess.Popen(
        ["unshare", "--mount", "--propagation", "private", "sh", "-c",
         "mount -t tmpfs weft-s /run && ip netns add a && ip netns add b+c && echo ready && "
         "exec cat"],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        equal(holder.stdout.readline(), b"ready\n", "holder")
        become = ("nsenter", "-t", str(holder.pid), "-m")
        with FakeAgent(new_path(), answers(pod=PLAIN)) as agent:
            for word in ("a", "/run/netns/a", "/run/../run/netns//a"):
                done = weftctl(program, agent.path, "attach", word, become=become)
                told(done, OK,
                     "/run/netns/a has 10.32.0.2 on eth0 (host veth wf0123456789ab)\n", "")
                request = agent.requests[-1]["cni"]
                equal((request["container_id"], request["netns"]), ("plain-a", "/run/netns/a"),
                      f"request for {word}")
            weftctl(program, agent.path, "attach", "b+c", become=become)
            contains(re.sub(r"\d{4,}", "INODE", agent.requests[-1]["cni"]["container_id"]),
                     "plain-INODE", "id for a name that no id may have")
    finally:
        holder.stdin.close()
        holder.wait()
        holder.stdout.close()


@table([("missing", "weft-s-none", "cannot open '/run/netns/weft-s-none'", "ip netns add"),
        ("no namespace", "/dev/null", "'/dev/null' is not a network namespace", ""),
        ("another kind", "/proc/self/ns/uts", "is not a network namespace", ""),
        ("its own", "/proc/self/ns/net", "needs no attaching", "")])
@each_program
def test_attach_where_it_cannot(program, place, words, advice):
    with FakeAgent(new_path(), answers(pod=PLAIN)) as agent:
        done = weftctl(program, agent.path, "attach", place)
        equal((done.returncode, done.stdout), (FAILED, ""), "end")
        contains(done.stderr, words, "stderr")
        contains(done.stderr, advice, "stderr")
        equal(agent.requests, [], "what the agent was asked")


@each_program
def test_attach_refused(program):
    error = "no free address: 10.32.0.0/26 has 61 in use -> detach something"
    with FakeAgent(new_path(), answers(exit_code=11, error=error)) as agent:
        told(weftctl(program, agent.path, "attach", netns.path), FAILED, "", f"weftctl: {error}\n")
        equal(code_of(program, agent.path, "attach", netns.path), "rejected", "the code")


@table([("not ready", "searching", "wrong-secret"), ("another's fault", "ready", "try-later")])
@each_program
def test_attach_put_off(program, state, code):
    with FakeAgent(new_path(), answers(exit_code=1, error="no block", try_later=True),
                   answers(status={"state": state, "verdict": {"kind": "wrong-secret"}})) as agent:
        equal(code_of(program, agent.path, "attach", netns.path), code, "the code")


@table([("name", ["a"]), ("path", ["/run/netns/a"]), ("id", ["plain-a"]),
        ("with its interface", ["a", "--ifname", "eth0"])])
@each_program
def test_detach_finds(program, words):
    with FakeAgent(new_path(), answers(status={**NODE, "pods": [KUBE, PLAIN]}),
                   answers()) as agent:
        told(weftctl(program, agent.path, "detach", *words), OK,
             "/run/netns/a no longer has 10.32.0.2 on eth0\n", "")
        request = agent.requests[1]["cni"]
        request.pop("number")
        equal(request, {"command": "DEL", "container_id": "plain-a", "netns": "/run/netns/a",
                        "ifname": "eth0", "args": "", "config": b"", "plain": True}, "request")
        equal(agent.fds, [[], []], "descriptors")


@table([("nothing", ["b"], FAILED, "nothing is attached as 'b' on n1"),
        ("not this interface", ["a", "--ifname", "net9"], FAILED,
         "nothing is attached as 'a' with net9"),
        ("two interfaces", ["a"], USAGE, "--ifname eth0 or --ifname net1")])
@each_program
def test_detach_finds_not_one(program, words, code, text):
    with FakeAgent(new_path(), answers(status={**NODE, "pods": [PLAIN, SECOND]})) as agent:
        done = weftctl(program, agent.path, "detach", *words)
        equal((done.returncode, done.stdout), (code, ""), "end")
        contains(done.stderr, text, "stderr")
        equal([request["cni"] for request in agent.requests], [None], "commands sent")


# ---- the command line

@table([("nothing", [], "usage: weftctl VERB"),
        ("a typing error", ["statsu"], "did you mean 'weftctl status'?"),
        ("a letter less", ["ipm"], "did you mean 'weftctl ipam'?"),
        ("a letter more", ["podds"], "did you mean 'weftctl pods'?"),
        ("the beginning", ["de", "x"], "did you mean 'weftctl detach'?"),
        ("nothing like it", ["frobnicate"], "run 'weftctl help'"),
        ("very long", ["x" * 10_000], "run 'weftctl help'"),
        ("empty", [""], "run 'weftctl help'"),
        ("help for a typing error", ["help", "peer"], "did you mean 'weftctl peers'?"),
        ("option of another verb", ["status", "--id", "x"], "'status' has no --id"),
        ("another option of another verb", ["pods", "--ifname", "x"], "'pods' has no --ifname"),
        ("a form that is none", ["status", "-o", "yaml"], "-o yaml: expected json or text"),
        ("no address", ["who", "10.32.0"], "got '10.32.0'"),
        ("an argument too few", ["attach"], "usage: weftctl attach NETNS"),
        ("an argument too many", ["attach", "a", "b"], "'b' is one word too many"),
        ("an argument for nothing", ["pods", "b"], "'b' is one word too many")])
@each_program
def test_usage_error(program, words, text):
    done = weftctl(program, "/nowhere", *words)
    equal((done.returncode, done.stdout), (USAGE, ""), "end")
    contains(done.stderr, text, "stderr")
    equal(code_of(program, "/nowhere", *words), "usage", "the code")


@table([("unknown", ["status", "--bogus"],
         "there is no --bogus; run 'weftctl help' for a list"),
        ("unknown, with a value", ["status", "--bogus=1"],
         "there is no --bogus; run 'weftctl help' for a list"),
        ("a typing error", ["--scoket", "/x", "pods"],
         "there is no --scoket; did you mean --socket?"),
        ("a letter", ["pods", "-x"], "there is no -x; run 'weftctl help' for a list"),
        ("no value", ["pods", "-o"], "-o: expected json after it"),
        ("an empty value", ["attach", "ns", "--id", ""],
         "--id: expected a value that is not empty"),
        ("no value for a long one", ["pods", "--socket"], "--socket: expected PATH after it"),
        ("a value for none", ["--help=yes"], "--help takes no value")])
@each_program
def test_wrong_option(program, words, text):
    """One sentence, and weftctl by its name, wherever it lies."""
    told(weftctl(program, "/nowhere", *words), USAGE, "", f"weftctl: {text}\n")


@table([("--version", ["--version"], "weftctl 0."), ("help", ["help"], "usage: weftctl VERB"),
        ("version", ["version"], "weftd   cannot be asked"),
        ("help help", ["help", "help"], "usage: weftctl help"),
        ("--help", ["--help"], "usage: weftctl VERB"),
        *[(f"help {verb}", ["help", verb], f"usage: weftctl {verb}")
          for verb in ("status", "peers", "ipam", "who", "pods", "attach", "detach", "policy",
                       "trace")],
        *[(f"help policy {verb}", ["help", "policy", verb], f"usage: weftctl policy {verb}")
          for verb in ("list", "load", "explain")],
        ("pods --help", ["pods", "--help"], "usage: weftctl pods")])
@each_program
def test_help_needs_no_agent(program, words, text):
    done = weftctl(program, "/nowhere", *words)
    equal((done.returncode, done.stderr), (OK, ""), "end")
    contains(done.stdout, text, "stdout")


@each_program
def test_socket_option_wins(program):
    with FakeAgent(new_path(), answers(status={"name": "n1"})) as agent:
        told(weftctl(program, "/nowhere", "pods", "--socket", agent.path), OK,
             "no pods on n1\n", "")


# ---- no answer

def dead_socket():
    path = new_path()
    with socket.socket(socket.AF_UNIX) as left:
        left.bind(path)
    return path


@table([("no socket", os.path.join(tmp, "none"), "ENOENT"),
        ("dead socket", dead_socket(), "ECONNREFUSED")])
@each_program
def test_no_agent(program, path, errno):
    for words in (["status"], ["pods"], ["detach", "a"], ["attach", netns.path]):
        equal(code_of(program, path, *words), "not-running", "the code")
        done = weftctl(program, path, *words)
        equal((done.returncode, done.stdout), (FAILED, ""), "end")
        for part in (f"weftctl: the agent is not running on this node: tried {path} ({errno}",
                     "the usual socket is /run/weft/weft.sock", "next: weftctl doctor",
                     "also: systemctl status weftd"):
            contains(done.stderr, part, f"stderr of {words}")


@each_program
def test_not_root(program):
    # A copy that nobody can reach, wherever the build directory is.
    with tempfile.TemporaryDirectory(prefix="weft-s-") as directory:
        os.chmod(directory, 0o777)  # A build for coverage writes its counters there.
        copy = shutil.copy(program, directory)
        with FakeAgent(os.path.join(directory, "s"), answers(status=NODE)) as agent:
            os.chmod(agent.path, 0o600)
            done = weftctl(copy, agent.path, "status", become=(
                "setpriv", "--reuid=65534", "--clear-groups", "env", f"GCOV_PREFIX={directory}"))
            told(done, FAILED, "",
                 f"weftctl: only root may talk to the agent ({agent.path})\n  next: use sudo\n")


@table([("hangs up", fakeagent.hangs_up, "closed the connection 3 times without an answer"),
        ("garbled", fakeagent.answers_bytes(fakeagent.frame(b"\xff")), "cannot be read"),
        ("no status", answers(), "cannot be read"),
        ("refuses", answers(exit_code=1, error="not while leaving"), "weftctl: not while leaving"),
        ("refuses without a word", answers(exit_code=1), "refused and gave no reason")])
@each_program
def test_no_use_of_the_answer(program, behaviour, words):
    with FakeAgent(new_path(), behaviour) as agent:
        done = weftctl(program, agent.path, "status")
        equal((done.returncode, done.stdout), (FAILED, ""), "end")
        contains(done.stderr, words, "stderr")


@table([("forget", ["forget", "n1"], "'weftctl leader move' on another node\n"),
        ("leave", ["leave"], "a node with pods cannot leave")])
@each_program
def test_no_question_before_a_refusal(program, words, advice):
    with FakeAgent(new_path(), answers(status=NODE)) as agent:
        done = weftctl(program, agent.path, *words)
    equal((done.returncode, "--yes" in done.stderr), (FAILED, False), "end")
    contains(done.stderr, advice, "stderr")


def ask_in_vain(program, agent, *words, said=None):
    """weftctl, and what it says first: before it ends."""
    process = subprocess.Popen([program, *(words or ["status"]), "--socket", agent.path],
                               stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    contains(process.stderr.readline(), said or f"weftctl: the agent at {agent.path} does not "
             "answer -> waiting up to 5 s\n", "what is said meanwhile")
    equal(process.poll(), None, "the end, so early")
    return process


def test_silent_agent():
    """All programs at once: each waits its five seconds."""
    with FakeAgent(new_path(), fakeagent.says_nothing) as agent:
        for process in [ask_in_vain(program, agent) for program in PROGRAMS]:
            stdout, stderr = process.communicate(timeout=WAIT_S)
            equal((process.returncode, stdout), (FAILED, ""), "end")
            contains(stderr, f"weftctl: the agent at {agent.path} did not answer within 5 s\n"
                     "  next: check whether it is stopped", "stderr")


@each_program
def test_slow_agent(program):
    """Its answer still counts."""
    answer = threading.Event()

    def behave(conn, agent):
        agent.note(conn)
        answer.wait(WAIT_S)
        conn.sock.sendall(fakeagent.frame({"version": 1, "status": NODE}))

    with FakeAgent(new_path(), behave) as agent:
        process = ask_in_vain(program, agent)
        answer.set()
        stdout, stderr = process.communicate(timeout=WAIT_S)
        equal((process.returncode, stdout, stderr), (OK, STATUS_TEXT, ""), "end")


@each_program
def test_busy_agent(program):
    """One that waits for a block is not called silent."""
    answer = threading.Event()

    def behave(conn, agent):
        agent.note(conn)
        answer.wait(WAIT_S)
        conn.sock.sendall(fakeagent.frame({"version": 1, "pod": PLAIN}))

    with FakeAgent(new_path(), behave) as agent:
        process = ask_in_vain(program, agent, "attach", netns.path,
                              said="weftctl: not done yet -> waiting up to 30 s")
        answer.set()
        equal((process.communicate(timeout=WAIT_S)[1], process.returncode), ("", OK), "end")


@pytest.fixture(scope="module", autouse=True)
def surroundings():
    global netns
    netns = cases.Netns()
    try:
        yield
    finally:
        netns.close()
