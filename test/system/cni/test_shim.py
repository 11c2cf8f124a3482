# SPDX-License-Identifier: Apache-2.0
"""The real CNI program, executed as a runtime does it, against a fake agent: what the program
itself answers for. test_contract_*.py test it together with a real agent."""

import contextlib
import fcntl
import itertools
import json
import os
import re
import shutil
import socket
import subprocess
import time

import pytest

from wefttest import build_directory, wait_until
from wefttest.cni import fakeagent
from wefttest.cni.fakeagent import FakeAgent, answers
from wefttest.place import sandbox, waits_in_poll

pytestmark = [pytest.mark.root, pytest.mark.cores(0.15)]

WAIT_S = 90
CONFIG = b'{"cniVersion":"1.0.0","name":"pods","type":"weft"}'
VERSIONS = ["0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"]
NEEDED = {"ADD": ("CNI_CONTAINERID", "CNI_NETNS", "CNI_IFNAME"),
          "CHECK": ("CNI_CONTAINERID", "CNI_NETNS", "CNI_IFNAME"),
          "DEL": ("CNI_CONTAINERID", "CNI_IFNAME")}
NO_POD = dict.fromkeys(NEEDED["ADD"])
SUCCESS, SILENT_SUCCESS = (0, b"{}", b""), (0, b"", b"")
HOST_VETH = "wf1fc3d7ed9821"  # of c0ffee's eth0, for every version of the agent
SIOCGSKNS = 0x894C  # the namespace of a socket


def short(value):
    """A test's id for a parameter of any length."""
    return ascii(value)[:24]


class Shim:
    def __init__(self, socket_path, netns, fake_agent):
        self.program = f"{build_directory()}/cni-shim/weft"
        self.socket_path, self.netns, self.fake_agent = socket_path, netns, fake_agent

    def start(self, command, prefix=(), stdin=subprocess.PIPE, **changes):
        """A variable that is changed to None is left out."""
        env = {"CNI_COMMAND": command, "CNI_CONTAINERID": "c0ffee", "CNI_NETNS": self.netns,
               "CNI_IFNAME": "eth0", "WEFT_SOCKET": self.socket_path, **changes}
        return subprocess.Popen(
            [*prefix, self.program], cwd="/", stdin=stdin, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE, env={k: v for k, v in env.items() if v is not None})

    @staticmethod
    def finish(process, config=CONFIG):
        """Returns the exit code, stdout and stderr."""
        try:
            stdout, stderr = process.communicate(config if process.stdin else None, WAIT_S)
        finally:
            process.kill()
        return process.returncode, stdout, stderr

    def run(self, command, config=CONFIG, **how):
        return self.finish(self.start(command, **how), config)

    def error(self, code, command, config=CONFIG, **how):
        """Asserts that the output is one CNI error with this code, and returns its words."""
        status, stdout, stderr = self.run(command, config, **how)
        assert (status, stderr) == (1, b"")
        assert len(stdout) <= 1024, "too long for an event"
        error = json.loads(stdout.decode())
        words = "; ".join(filter(None, (error.pop("msg"), error.pop("details", ""))))
        assert error == {"cniVersion": "1.1.0", "code": code}, words
        return words.replace(self.socket_path, "SOCKET")

    def refusal(self, code, command, config=CONFIG, **how):
        """An error for which the agent is not even asked."""
        agent = self.fake_agent(answers(exit_code=99, output=b"asked"))
        words = self.error(code, command, config, **how)
        assert agent.requests + agent.errors == []
        return words

    def request(self, command, config=CONFIG, **how):
        """What the agent gets. The program must pass on its answer."""
        agent = self.fake_agent(answers(output=b"{}"))
        assert self.run(command, config, **how) == SUCCESS
        return agent.only_request()["cni"]


@pytest.fixture(scope="module")
def netns():
    with sandbox() as pod:
        yield pod.namespaces[0]


@pytest.fixture
def shim(socket_path, netns, fake_agent):
    return Shim(socket_path, netns, fake_agent)


# ---- the environment

@pytest.mark.parametrize("command", ["add", "FOO", "ADD ", "A" * 5000], ids=short)
def test_unknown_command(shim, command):
    assert f"CNI_COMMAND: {command[:100]}" in shim.refusal(4, command)


@pytest.mark.parametrize("command", [None, ""])
def test_without_a_command_it_names_itself(shim, command):
    code, stdout, stderr = shim.run(command, CNI_CONTAINERID=None)
    assert (code, stdout) == (0, b"")
    assert stderr.startswith(b"CNI weft")
    assert ", ".join(VERSIONS) in stderr.decode()


@pytest.mark.parametrize("value", [None, ""])
@pytest.mark.parametrize("command", NEEDED)
def test_missing_variables_are_named(shim, command, value):
    for count in (1, 2, 3):
        for missing in itertools.combinations(NEEDED[command], count):
            assert f"[{','.join(missing)}]" in shim.refusal(4, command,
                                                            **dict.fromkeys(missing, value))


@pytest.mark.parametrize("path", ["/opt/cni/bin", None])
def test_path_is_optional(shim, path):
    shim.request("DEL", CNI_PATH=path)


@pytest.mark.parametrize("name", ["a", "0f" * 32, "b" * 253, "c" * 4096, "A9z_.-", "default-web.1"],
                         ids=short)
def test_good_container_id(shim, name):
    assert shim.request("DEL", CNI_CONTAINERID=name)["container_id"] == name


@pytest.mark.parametrize("name", ["-a", ".a", "_a", "a+b", "a/../b", "a%62", "a b", "ab\n",
                                  "\u00e4", "a\udcff", 'a"b\\'], ids=short)
def test_bad_container_id(shim, name):
    assert name.replace("\udcff", "\ufffd") in shim.refusal(4, "ADD", CNI_CONTAINERID=name)


@pytest.mark.parametrize("name", [
    "i" * 15, "e", "\u00e9" * 7 + "1", "...", "eth-0.1@x",
    "a\u200b", "a\u2013b", "a\u2027",  # neighbours of white space
], ids=short)
def test_good_interface_name(shim, name):
    assert shim.request("DEL", CNI_IFNAME=name)["ifname"] == name


@pytest.mark.parametrize("name", [
    "i" * 16, "\u00e9" * 8, ".", "..", "a/b", "a:b", "eth%d", "eth0\n", "\reth0",
    "a\u0085", "a\u1680", *(f"a{c}b" for c in " \t\v\f\u00a0\u2000\u200a\u2028\u2029\u202f\u205f"),
    "a\u3000b", "\u00e0",  # the kernel takes a byte of the last one for a space
], ids=short)
def test_bad_interface_name(shim, name):
    for command in NEEDED:
        assert "CNI_IFNAME" in shim.refusal(4, command, CNI_IFNAME=name)


def test_namespace_is_passed_on_as_it_was_spelled(shim, netns):
    path = netns.replace("/proc/", "/proc/../proc//./")
    assert shim.request("ADD", CNI_NETNS=path)["netns"] == path


@pytest.mark.parametrize("name", ["missing", "plain", "fifo", ".", "/proc/self/ns/uts", "/dev/null",
                                  "/" + "n" * 5000], ids=short)
def test_path_that_is_no_network_namespace(shim, tmp_path, name):
    (tmp_path / "plain").touch()
    os.mkfifo(tmp_path / "fifo")
    path = str(tmp_path / name)
    assert path[:200] in shim.refusal(8, "ADD", CNI_NETNS=path)
    # For DEL the namespace is gone, which is no reason to keep the address.
    assert shim.request("DEL", CNI_NETNS=path)["netns"] == path


@pytest.mark.parametrize("path", ["", None])
def test_del_needs_no_namespace(shim, path):
    assert shim.request("DEL", CNI_NETNS=path)["netns"] == ""


@pytest.mark.parametrize("command", ["ADD", "DEL"])
def test_own_namespace_needs_the_override(shim, screen, command):
    own = "/proc/self/ns/net"
    for value in (None, "0", "yes", ""):
        screen(shim.refusal(8, command, CNI_NETNS=own, CNI_NETNS_OVERRIDE=value))
    for value in ("1", "TRUE", "true", "tRuE"):
        assert shim.request(command, CNI_NETNS=own, CNI_NETNS_OVERRIDE=value)["netns"] == own


@pytest.mark.parametrize("args", [None, "", "IgnoreUnknown=1;;=;K8S_POD_NAME=\u00e4",
                                  "A=" + "b" * 60000], ids=short)
def test_arguments_are_passed_on_unread(shim, args):
    assert shim.request("ADD", CNI_ARGS=args)["args"] == (args or "")


def test_nothing_is_forked_or_linked_at_run_time(shim):
    headers = subprocess.check_output(["readelf", "-ldW", shim.program], text=True)
    assert not re.search("INTERP|NEEDED", headers)  # DYNAMIC is for a static PIE's relocations
    symbols = set(subprocess.check_output(["nm", "-j", shim.program], text=True).split())
    assert "main" in symbols
    assert not symbols & {"fork", "vfork", "clone", "__clone", "execve", "posix_spawn", "system",
                          "popen", "pthread_create", "__pthread_create", "cJSON_Parse", "dlopen"}


def test_nobody_reads_the_answer(shim, fake_agent):
    fake_agent(answers(output=b"{}"))
    process = shim.start("ADD")
    process.stdout.close()
    process.stdout = None
    assert shim.finish(process) == (1, None, b"")


def assert_descriptors(agent, netns):
    """The agent has got the namespace, and a route socket in it."""
    (namespace, route), = agent.fds
    assert os.path.samestat(os.stat(namespace), os.stat(netns))
    with socket.socket(fileno=os.dup(route)) as sock, open(fcntl.ioctl(route, SIOCGSKNS)) as inside:
        assert (sock.family, sock.proto) == (socket.AF_NETLINK, socket.NETLINK_ROUTE)
        assert os.path.samestat(os.stat(inside.fileno()), os.stat(netns))


@pytest.mark.parametrize("closed", ["0<&-", "1>&-", "2>&-", "0<&- 1>&- 2>&-"])
def test_closed_descriptors_are_not_reused(shim, fake_agent, netns, closed):
    """The agent must never get the runtime's answer."""
    agent = fake_agent(answers(output=b"{}"))
    assert shim.run("ADD", prefix=("sh", "-c", f'exec "$0" {closed}'))[0] == 0
    agent.only_request()
    assert_descriptors(agent, netns)


# ---- stdin

@pytest.mark.parametrize("config", [b"", b"\0\xff\x80{", b"x" * (1 << 20)], ids=short)
def test_stdin_is_passed_on_as_it_is(shim, config):
    assert shim.request("ADD", config)["config"] == config


def test_stdin_may_come_in_pieces(shim, fake_agent):
    agent, process = fake_agent(answers(output=b"{}")), shim.start("DEL")
    for byte in CONFIG:
        os.write(process.stdin.fileno(), bytes([byte]))
    assert shim.finish(process, None) == SUCCESS
    assert agent.only_request()["cni"]["config"] == CONFIG


def test_configuration_is_too_long(shim):
    assert "1048576" in shim.refusal(7, "ADD", b"x" * ((1 << 20) + 1))


def test_stdin_cannot_be_read(shim):
    assert "stdin" in shim.refusal(5, "ADD", prefix=("sh", "-c", 'exec "$0" </'))


# ---- the conversation

def test_add_carries_everything(shim, fake_agent, netns):
    agent = fake_agent(answers(output=b"{}"))
    assert shim.run("ADD", CNI_ARGS="A=b") == SUCCESS
    request = agent.only_request()
    assert request["cni"].pop("number") != 0
    assert {key: value for key, value in request.items() if value} == {"version": 1, "cni": {
        "command": "ADD", "container_id": "c0ffee", "netns": netns, "ifname": "eth0", "args": "A=b",
        "config": CONFIG, "plain": False}}
    assert_descriptors(agent, netns)


def test_del_carries_no_descriptors(shim, fake_agent):
    agent = fake_agent(answers())
    assert shim.run("DEL") == SILENT_SUCCESS
    assert agent.only_request()["cni"]["command"] == "DEL"
    assert agent.fds == [[]]


def test_every_call_has_its_own_number(shim):
    assert len({shim.request("DEL")["number"] for _ in range(20)}) == 20


@pytest.mark.parametrize("answered, code", [(0, 0), (1, 1), (4, 4), (255, 255), (256, 1), (-1, 1),
                                            (1 << 30, 1)])
def test_exit_code_is_the_agents(shim, fake_agent, answered, code):
    output = b' {"cniVersion":"1.0.0", "code":7 ,"msg":"\xc3\xa4"}\n\n'
    fake_agent(answers(exit_code=answered, output=output))
    assert shim.run("ADD") == (code, output, b"")


def test_large_answer_is_printed_whole(shim, fake_agent):
    output = b'{"x":"' + b"y" * 3_000_000 + b'"}'
    fake_agent(answers(output=output))
    assert shim.run("ADD") == (0, output, b"")


@pytest.mark.parametrize("behaviour", [
    pytest.param(fakeagent.answers_in_pieces(output=b"{}"), id="in pieces"),
    pytest.param(fakeagent.answers_unread(output=b"{}"), id="before it is asked"),
    pytest.param(answers(output=b"{}", version=2, not_yet_invented="x"), id="of a newer agent")])
def test_odd_answer(shim, fake_agent, behaviour):
    agent = fake_agent(behaviour)
    assert shim.run("ADD", b"x" * (1 << 20)) == SUCCESS
    agent.only_request()


@pytest.mark.parametrize("command, behaviour", [
    pytest.param("ADD", answers(), id="no result"),
    pytest.param("ADD", answers(exit_code=1), id="no reason"),
    pytest.param("DEL", answers(exit_code=1, error="because"), id="only a reason"),
    pytest.param("ADD", fakeagent.answers_bytes(fakeagent.frame(b"\xff\xff\xff")), id="no message"),
    pytest.param("ADD", fakeagent.answers_bytes(b"\xff\xff\xff\xff"), id="too long"),
    pytest.param("ADD", fakeagent.answers_bytes(fakeagent.frame(b"\x12\x01\xff")),
                 id="wrong type")])
def test_useless_answer_becomes_an_error(shim, fake_agent, screen, command, behaviour):
    agent = fake_agent(behaviour)
    screen(shim.error(100, command))
    agent.only_request()


@pytest.mark.parametrize("behaviour", [fakeagent.hangs_up, fakeagent.hangs_up_in_answer])
def test_call_is_repeated_when_the_agent_restarts(shim, fake_agent, behaviour):
    agent = fake_agent(behaviour, behaviour, answers(output=b"{}"))
    assert shim.run("ADD") == SUCCESS
    assert (agent.requests, agent.errors) == (agent.requests[:1] * 3, [])
    assert [len(fds) for fds in agent.fds] == [2, 2, 2]


def test_agent_only_hangs_up(shim, fake_agent, screen):
    agent = fake_agent(fakeagent.hangs_up)
    screen(shim.error(11, "ADD"))
    assert len(agent.requests) == 3


@pytest.mark.parametrize("command, code", [("STATUS", 50),
                                           pytest.param("ADD", 11, marks=pytest.mark.slow)])
def test_agent_is_silent(shim, fake_agent, screen, command, code):
    fake_agent(fakeagent.says_nothing)
    screen(shim.error(code, command))


# ---- no agent

@pytest.fixture(params=["ENOENT", "ECONNREFUSED", "EAGAIN"])
def errno(request, socket_path):
    """The socket is missing, or dead, or somebody listens and the queue is full."""
    with contextlib.ExitStack() as held:
        if request.param == "ECONNREFUSED":
            fakeagent.leave_dead_socket(socket_path)
        if request.param == "EAGAIN":
            busy, waiting = (held.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(2))
            busy.bind(socket_path)
            busy.listen(0)
            waiting.connect(socket_path)
        yield request.param


def assert_containerd_retries(words):
    """It takes a DEL whose error has one of these phrases for done, and the address would leak."""
    assert not re.search("not found|no such file or directory", words.lower())


def test_add_without_an_agent(shim, screen, errno):
    begun = time.monotonic()
    words = shim.error(11, "ADD")
    assert time.monotonic() - begun > 3, "an agent that restarts is waited for"
    assert errno in words
    assert_containerd_retries(words)
    screen(words)


def test_status_without_an_agent(shim, errno):
    assert errno in shim.error(50, "STATUS", b"")


@pytest.fixture
def node():
    """It has the pod's host veth and another."""
    with sandbox() as made:
        made.ip(f"link add {HOST_VETH} type veth\nlink add wf1fc3d7ed9822 type veth")
        yield made


def veths(node):
    return {link["ifname"] for link in node.json("ip", "-j", "link", "show", "type", "veth")}


@pytest.mark.parametrize("errno", ["ENOENT", "ECONNREFUSED"], indirect=True)
def test_del_without_an_agent_removes_the_host_veth(shim, node, errno):
    for _ in range(2):
        assert shim.run("DEL", prefix=node.enter_net_only) == SILENT_SUCCESS
        assert veths(node) == {"veth1", "wf1fc3d7ed9822"}


@pytest.mark.parametrize("errno", ["EAGAIN"], indirect=True)
def test_del_leaves_the_veth_to_a_busy_agent(shim, node, errno):
    before, words = veths(node), shim.error(11, "DEL", prefix=node.enter_net_only)
    assert errno in words
    assert_containerd_retries(words)
    assert veths(node) == before


def test_del_without_an_agent_and_without_rights(shim, node, screen):
    before = veths(node)
    screen(shim.error(11, "DEL",
                      prefix=(*node.enter_net_only, "setpriv", "--bounding-set=-net_admin")))
    assert veths(node) == before


def test_agent_comes_while_it_is_dialled(shim, socket_path, errno):
    process = shim.start("ADD", stdin=subprocess.DEVNULL)
    wait_until(lambda: waits_in_poll(process), WAIT_S, "the wait for an agent", [process])
    with FakeAgent(f"{socket_path}.new", answers(output=b"{}")) as agent:
        os.rename(agent.path, socket_path)
        assert shim.finish(process) == SUCCESS
        agent.only_request()


@pytest.mark.parametrize("path", ["/dev/null/s", "/" + "s" * 200], ids=short)
def test_impossible_socket_is_not_waited_for(shim, path, tmp_path):
    if not (strace := shutil.which("strace")):
        pytest.skip("strace is not installed")
    calls = tmp_path / "calls"
    traced = (strace, "-qq", "-e", "trace=/poll|sleep", "-o", calls)
    assert path[:100] in shim.error(11, "ADD", prefix=traced, WEFT_SOCKET=path)
    assert not re.search(r"Timeout|sleep", calls.read_text())


def test_usual_socket(shim):
    with (sandbox("mkdir /run/weft") as node,
          FakeAgent(node.root("/run/weft/weft.sock"), answers(output=b"{}")) as agent):
        assert shim.run("ADD", prefix=node.enter, WEFT_SOCKET="") == SUCCESS
        agent.only_request()


# ---- STATUS and VERSION

def test_status_of_a_ready_agent(shim, fake_agent):
    agent = fake_agent(answers(status={"state": "ready"}))
    assert shim.run("STATUS", **NO_POD) == SILENT_SUCCESS
    assert agent.only_request()["status"] == {"peers": False, "blocks": False, "pods": False,
                                              "config": CONFIG, "address": 0, "by_operator": False}


def test_status_passes_on_the_agents_error(shim, fake_agent):
    output = b'{"cniVersion":"1.0.0","code":1,"msg":"config version 1.0.0 does not allow STATUS"}'
    fake_agent(answers(exit_code=1, output=output))
    assert shim.run("STATUS") == (1, output, b"")


@pytest.mark.parametrize("answer", [
    pytest.param({"status": {"state": "waiting", "detail": "no leader: start n1"}}, id="waiting"),
    pytest.param({"error": "not now"}, id="no status"), pytest.param({}, id="nothing")])
def test_status_of_an_agent_that_is_not_ready(shim, fake_agent, screen, answer):
    fake_agent(answers(**answer))
    screen(shim.error(50, "STATUS"))


@pytest.mark.parametrize("changes, config", [
    pytest.param({"CNI_CONTAINERID": "", "CNI_NETNS": "dummy", "CNI_IFNAME": "dummy",
                  "CNI_PATH": "dummy"}, b'{"cniVersion":"1.0.0"}', id="as podman"),
    pytest.param(NO_POD, b"", id="bare"),
    pytest.param({"CNI_CONTAINERID": "///", "CNI_IFNAME": "a b"}, b"{", id="broken")])
def test_version_needs_no_agent(shim, changes, config):
    code, stdout, stderr = shim.run("VERSION", config, **changes)
    assert (code, stderr) == (0, b"")
    assert json.loads(stdout) == {"cniVersion": "1.1.0", "supportedVersions": VERSIONS}


def test_version_does_not_wait_for_stdin(shim):
    with shim.start("VERSION") as process:
        assert process.wait(WAIT_S) == 0
