# SPDX-License-Identifier: Apache-2.0
"""Runs `weftctl doctor`, and the commands that it prints.

Each node gets an /etc of its own, and its agent starts from /etc/weft/weftd.conf. The programs in
FAKED cannot run in a namespace. They are fakes: `systemctl` restarts the node's agent, and a test
says what the others do. All other programs are real.
"""

import contextlib
import json
import os
import re
import subprocess

from wefttest import NotYet, step, wait_until
from wefttest import place as space
from wefttest.cni import fakeagent
from wefttest.layout import SECRET

CONF = "/etc/weft/weftd.conf"
FAKES = "/tmp/fakes"
FAKE_SOCKET = "/tmp/socket"  # a link, which a test may turn to the real agent
FAKED = ("systemctl", "timedatectl", "networkctl", "journalctl", "modprobe", "apt-get", "kubectl")
# It waits until the test has acted for it.
FAKE = f'#!/bin/sh\necho "${{0##*/}} $*" >>{FAKES}/asked\nread -r _ <{FAKES}/go\n'
OWN_ETC = f"""mkdir /tmp/etc /tmp/work {FAKES}; mkfifo {FAKES}/go; cp /etc/machine-id /tmp/etc
mount -t overlay -o lowerdir=/etc,upperdir=/tmp/etc,workdir=/tmp/work etc /etc
mkdir -p /etc/weft /etc/sysctl.d; rm -f /etc/sysctl.conf /etc/sysctl.d/*"""
STATE = """ip -o addr | grep -v fe80:: | sed 's/^[0-9]*: //; s/ *valid_lft.*//'
ip -o link | cut -d' ' -f2,4,5; ip route
nft -s list ruleset 2>&1 | sed '/^table inet weft/,/^}/d; /chain .* {/d; /hook.*policy accept/d'
[ -z "$(cat /proc/net/ip_tables_names)" ] || iptables-legacy-save | sed '/^#/d; s/ \\[.*//'
grep . /proc/sys/net/ipv4/conf/*/rp_filter /proc/sys/net/ipv4/conf/*/forwarding
find /tmp/etc /tmp/cni -type f -printf '%p %s\\n' 2>/dev/null; true"""
# As kube-proxy writes them.
KUBE_PROXY_RULES = """*nat
:KUBE-SERVICES -
:KUBE-SVC-NPX46M4PTMTKRN6Y -
:KUBE-MARK-MASQ -
-A PREROUTING -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-A KUBE-SERVICES -d {service}/32 -p tcp -m tcp --dport 443 -j KUBE-SVC-NPX46M4PTMTKRN6Y
-A KUBE-SVC-NPX46M4PTMTKRN6Y ! -s {cidr} -d {service}/32 -p tcp -m tcp --dport 443 -j KUBE-MARK-MASQ
-A KUBE-MARK-MASQ -j MARK --set-xmark 0x4000/0x4000
COMMIT
"""


class Behind(space.Place):
    """The node as seen after a script has run, in a mount namespace of its own."""

    def __init__(self, node, script, *prefix):
        self.name = node.name
        self.enter = (*node.enter, "unshare", "-m", "sh", "-ec", f'{script}\nexec "$@"', "-",
                      *prefix)


def write(node, path, text, mode=0o644):
    os.makedirs(os.path.dirname(node.root(path)), exist_ok=True)
    with open(node.root(path), "w", encoding="utf-8") as f:
        f.write(text)
    os.chmod(node.root(path), mode)


def read(node, path):
    with open(node.root(path), encoding="utf-8") as f:
        return f.read()


def configure(cluster, node, **settings):
    first = cluster.nodes[0]
    node.agent.creates = node is first
    settings = {"NODE_IP": node.address, "SECRET_FILE": SECRET,
                **({} if node is first else {"PEER": first.address}), **settings}
    write(node, CONF, "".join(f"WEFT_{name}={value}\n" for name, value in settings.items()))


def prepare(cluster, node, **settings):
    node.run("sh", "-ec", OWN_ETC)
    for name in FAKED:
        write(node, f"{FAKES}/{name}", FAKE, 0o755)
    configure(cluster, node, **settings)


def stop(node):
    if node.agent.alive:
        node.agent.kill()


def restart(node):
    stop(node)
    node.agent.env = dict(re.findall(r"^(WEFT_\w+)=(.*)", read(node, CONF), re.M))
    node.agent.start()
    node.agent.wait_listening()


def start_all(cluster, **settings):
    for node in cluster.nodes:
        prepare(cluster, node, **settings)
        restart(node)
    for node in cluster.nodes:
        node.agent.wait_ready()


@contextlib.contextmanager
def fake_agent(node, **status):
    """Yields the node as a place in which weftctl gets this status instead of the agent's."""
    status = {"state": "ready", "name": "n1", "agent_version": "9.9.9", "range": "10.32.0.0/12",
              **status}
    node.run("sh", "-c", f"rm -f /tmp/canned; ln -sf canned {FAKE_SOCKET}")
    with fakeagent.FakeAgent(node.root("/tmp/canned"), fakeagent.answers(status=status)):
        yield Behind(node, "", "env", f"WEFT_SOCKET={FAKE_SOCKET}")


def examine(place, *options):
    done = place.run("weftctl", "doctor", "-o", "json", *options, check=False)
    assert done.returncode in (0, 1, 3) and done.stdout, f"doctor: {done.returncode} {done.stderr}"
    findings = json.loads(done.stdout)["findings"]
    away = any(f["check"] == "agent" and f["level"] != "well" for f in findings)
    assert done.returncode == (1 if away else 3 * any(f["level"] == "fault" for f in findings)), (
        f"the exit status after {findings}")
    # The rig's hosts share this machine's resolv.conf, but cannot reach its servers.
    return [f for f in findings if "nothing answers on port 53" not in f["what"]]


def troubles(place, but=()):
    return [f for f in examine(place) if f["level"] in ("fault", "note") and f["check"] not in but]


def wait_healthy(place, but=(), seconds=90):
    def healthy():
        found = troubles(place, but)
        return not found or NotYet(str(found))
    wait_until(healthy, seconds, f"no finding on {place.name}", poll_s=0.3)


def wait_finding(place, check, value="", seconds=90):
    """Until this check has a finding whose fact names the value."""
    def found():
        all_found = troubles(place)
        return next((f for f in all_found if f["check"] == check and value in f["what"]),
                    NotYet(str(all_found)))
    finding = wait_until(found, seconds, f"{place.name} finds {check} '{value}'", poll_s=0.3)
    assert finding["effect"] and (finding["command"] or finding["next"]), f"no way out: {finding}"
    return finding


def run_command(node, command, fakes=None, place=None):
    """`fakes`: what a faked program does, by its whole command line. A question gets a yes."""
    fakes = {"systemctl restart weftd": lambda: restart(node),
             "systemctl stop weftd": lambda: stop(node), **(fakes or {})}
    write(node, f"{FAKES}/asked", "")
    master, terminal = os.openpty()
    os.write(master, b"y\n")
    process = (place or node).popen("sh", "-c", command, env={"PATH": f"{FAKES}:{space.PATH}"},
                                    stdin=terminal, stdout=subprocess.PIPE,
                                    stderr=subprocess.STDOUT, text=True)
    served = []

    def ended():
        for line in read(node, f"{FAKES}/asked").splitlines()[len(served):]:
            assert line in fakes, f"'{command}' runs '{line}'"
            fakes[line]()
            served.append(line)
            write(node, f"{FAKES}/go", "\n")
        return process.poll() is not None
    wait_until(ended, 90, f"'{command}' to end")
    os.close(master)
    os.close(terminal)
    assert process.returncode == 0, f"the exit status of '{command}': {process.stdout.read()}"
    return f" (faked: {', '.join(served)})" if served else ""


def state(node):
    return set(node.run("sh", "-c", STATE).splitlines())


def follow_hint(node, check, value="", changes="^$", fakes=None, place=None, on=None, but=()):
    """Waits for the finding, and runs its command on the node `on`. Then no finding is left, but
    those of the checks `but`, and each line of the state that differs matches `changes`."""
    finding, target = wait_finding(place or node, check, value), on or node
    assert finding["command"], f"no command: {finding}"
    assert not on or on.name in finding["where"], f"it is not for {target.name}: {finding}"
    before = state(target)
    faked = run_command(target, finding["command"], fakes, None if on else place)
    wait_healthy(place or node, but)
    others = [line for line in before ^ state(target) if not re.search(changes, line)]
    assert others == [], f"what else '{finding['command']}' has changed"
    step(f"{check}: {finding['what']} -> {finding['command']}{faked}")
    return finding
