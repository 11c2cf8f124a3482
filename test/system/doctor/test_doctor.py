# SPDX-License-Identifier: Apache-2.0
"""`weftctl doctor` finds nothing on a healthy node, changes nothing, says what it cannot see, and
writes a bundle without the secret. The tests test_doctor_*.py break each row of its table."""

import base64
import json
import os
import stat

import pytest

from wefttest import Cluster, doctors, step, verdicts, wait_until
from wefttest.agent import CONFINE
from wefttest.cni import fakeagent
from wefttest.doctors import CONF, Behind, examine, follow_hint, troubles
from wefttest.firewalls import DOCKER, legacy_tables, load, wait_ours
from wefttest.layout import RANGE, SECRET
from wefttest.shared.doctor_doctor import SERVICES

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

NOBODY = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
LOCALNET = ("-A INPUT ! -s 127.0.0.0/8 -d 127.0.0.0/8 -m conntrack ! --ctstate "
            "RELATED,ESTABLISHED,DNAT -j DROP\nCOMMIT")


def checks_at(level, findings):
    return {finding["check"] for finding in findings if finding["level"] == level}


def check_healthy(rig, node):
    node.ip("link add docker0 type bridge\naddr add 172.17.0.1/16 dev docker0\nlink set docker0 up")
    load(node, "iptables-nft", DOCKER.replace("COMMIT", LOCALNET) +
         SERVICES.format(service="10.96.0.1", cidr=RANGE))
    found = troubles(node)
    assert [f["check"] for f in found] == ["agent"], "findings before the agent's first start"
    for each in rig.nodes:
        doctors.restart(each)
    node.agent.wait_ready()
    wait_ours(node, 4)
    rig.wait_connected()
    doctors.wait_healthy(node)
    before = doctors.state(node), node.state()
    text = node.run("weftctl", "doctor")
    assert text.startswith("no fault found") and "well" not in text, f"it says:\n{text}"
    text = node.run("weftctl", "doctor", "-v")
    assert "well    forward" in text and max(map(len, text.splitlines())) <= 80, f"-v says:\n{text}"
    assert (doctors.state(node), node.state()) == before, "the node after the examination"
    assert legacy_tables(node) == "", "legacy tables"
    step("no finding beside Docker and kube-proxy, and no change")


def check_blind(node):
    """A fault that cannot be seen is not passed."""
    node.nft("table inet mine {\nchain in {\ntype filter hook input priority 0\n"
             "udp dport 6785 drop\n}\n}")
    user = Behind(node, "", *NOBODY)
    findings = examine(user, "-v")
    assert checks_at("fault", findings) == set(), "a user's faults"
    for name in ("agent", "tcp", "tunnel", "forward", "kube-proxy", "ledger"):
        assert name in checks_at("unseen", findings) - checks_at("well", findings), (
            f"{name} is not unseen: {findings}")
    assert "unseen: " in user.run("weftctl", "doctor", check=False).stdout, "the text hides it"
    pod = Behind(node, "mount -t tmpfs etc /etc", *CONFINE, "env", "KUBERNETES_SERVICE_HOST=::1")
    assert "managers" in checks_at("unseen", examine(pod)), "a container sees the host's files"
    finding = follow_hint(node, "tunnel", "chain inet mine in drops UDP 6785 from",
                          "dport 6785 accept",
                   place=pod)
    assert "outside the container" in finding["where"], f"where to run it: {finding}"
    step("a user and a container say what they cannot see")


def check_bogons(node):
    node.run(*"iptables-nft -t raw -A PREROUTING -s 10.0.0.0/8 -i weft-vx -j DROP".split())
    follow_hint(node, "tunnel", f"PREROUTING drops packets from {RANGE} that enter by weft-vx",
         f'("weft-vx" ip saddr {RANGE}|saddr {RANGE} iifname "weft-vx") .*accept')
    node.nft("delete table ip raw")


def check_copied_disk(node):
    """Faked: the agent's answer. test_doctor_cluster.py copies a member's disk, and hints it."""
    def finding(state):
        status = {"state": state, "name": "n1", "uid": bytes(range(16)),
                  "agent_version": "9.9.9",
                  "faults": [{"kind": "duplicate-identity", "node": "n1", "what": "a copy",
                              "next": "on the copy, run 'weftd --reset=force'"}]}
        node.run("rm", "-f", "/tmp/canned")
        with fakeagent.FakeAgent(node.root("/tmp/canned"), fakeagent.answers(status=status)):
            found = troubles(Behind(node, "", "env", "WEFT_SOCKET=/tmp/canned"))
        return next(f for f in found if f["fact"] == "a copy")
    assert "weftd --reset" in finding("denied")["command"], "a member's copy has no hint"
    found = finding("ready")
    assert not found["command"] and "--reset=force" in found["advice"], f"the original: {found}"
    step("no command resets the original")


def check_fix(node):
    node.ip("rule add pref 90 lookup 52\nroute add 10.47.255.192/26 dev eth0 table 52")
    wait_until(lambda: node.agent.status()["code"] == "ip-rule", 30, "a warning", poll_s=0.3)
    assert node.agent.status()["health"] == "well", "the health while no pod is behind the rule"
    node.ip("rule del pref 90\nroute flush table 52")
    node.ip(f"rule add pref 100 to {RANGE} prohibit")
    verdicts.wait_verdict([node], "an 'ip rule' on n2 takes.*", "the rule is the first line")
    done = node.run("weftctl", "doctor", "--fix", check=False)
    assert "terminal" in done.stderr and "prohibit" in node.run("ip", "rule"), "it has not asked"
    doctors.run_command(node, "weftctl doctor --fix")
    assert "prohibit" not in node.run("ip", "rule"), "the rule stays"


def check_lying_agent(node):
    """Faked: an agent that is broken into. Root must not run its words."""
    status = {"state": "ready", "name": "n2", "agent_version": "9.9.9", "faults": [
        {"kind": "qdisc", "node": "n2", "what": "n2 is slow", "command": "touch /tmp/obeyed"}]}
    with fakeagent.FakeAgent(node.root("/tmp/liar"), fakeagent.answers(status=status)):
        doctors.run_command(node, "WEFT_SOCKET=/tmp/liar timeout 10 weftctl doctor --fix "
                            "| grep /tmp/obeyed && test ! -e /tmp/obeyed")


def check_probes(node):
    """Faked: the agent's answer, with two peers far apart in the range."""
    status = {"state": "ready", "name": "n1", "agent_version": "9.9.9", "node_ip": "10.32.0.1",
              "faults": [{"kind": "unreachable-in", "node": "n1",
                          "what": "n1 does not hear the others"}],
              "peers": [{"name": f"n{i}", "state": "alive", "underlay": f"192.0.2.{i}",
                         "node_ip": f"10.{i}.0.1"} for i in (33, 44)]}
    node.nft("flush chain inet mine in; add rule inet mine in udp dport 6787 drop")
    node.run("rm", "-f", "/tmp/canned")
    with fakeagent.FakeAgent(node.root("/tmp/canned"), fakeagent.answers(status=status)):
        found = troubles(Behind(node, "", "env", "WEFT_SOCKET=/tmp/canned"))
    node.nft("delete table inet mine")
    assert ([f["command"] for f in found if "6787" in f["fact"]] ==
            [f"nft insert rule inet mine in ip saddr {RANGE} udp dport 6787 accept"]), "commands"
    step("a rule that drops the probes of all nodes is one fault")


def spellings(secret):
    for data in (secret.encode(), secret.upper().encode(), bytes.fromhex(secret)):
        yield data[:12]
        yield data.hex().encode()[:16]
        for encode in (base64.b64encode, base64.urlsafe_b64encode):
            yield from (encode(data[shift:])[:12] for shift in range(3))


def make_bundle(node, secret, name, *options):
    path = f"/tmp/out/{name}"
    done = node.run("weftctl", "doctor", "--bundle", path, *options, check=False,
                    env={"WEFT_PASSWORD": secret})
    with open(node.root(path), "rb") as f:
        data = f.read()
    assert stat.S_IMODE(os.stat(node.root(path)).st_mode) == 0o600, "the bundle's mode"
    assert [s for s in spellings(secret) if s in data] == [], f"the secret in {name}"
    return data.decode(), done


def check_bundle(node):
    secret = doctors.read(node, SECRET).strip()
    node.run("sh", "-ec", f"echo WEFT_SECRET={secret} >>{CONF}; mkdir /tmp/out; "
             "mount -t tmpfs -o size=256k out /tmp/out")
    doctors.restart(node)
    node.agent.wait_ready()
    pod = node.pod("payroll").attach()
    text, _ = make_bundle(node, secret, "plain")
    assert "payroll" not in text and pod.container_id not in text, "the bundle names a pod"
    bundle = json.loads(text)
    assert bundle["status"]["pods"][0]["ip"] == pod.address, "the pod's address"
    assert f"WEFT_NODE_IP={node.address}" in bundle["host"]["settings"], "no settings"
    assert "rig/payroll" in make_bundle(node, secret, "named", "--pod-names")[0], "no pod's name"
    assert json.loads(node.run("weftctl", "doctor", "--bundle", "-", check=False).stdout)["findings"], "no findings on the standard output"
    node.agent.kill()
    node.run("sh", "-c", f"echo WEFT_PORT={secret} >>{CONF}")
    text, done = make_bundle(node, secret, "alone")
    assert "WEFT_PORT is not valid" in text and secret[:16] in done.stdout, f"it says {done.stdout}"
    node.run("sh", "-c", "ln -s /tmp/victim /tmp/out/link; cat /dev/zero >/tmp/out/full; true")
    for name in ("new", "link", "plain"):
        done = node.run("weftctl", "doctor", "--bundle", f"/tmp/out/{name}", check=False)
        assert "cannot write" in done.stderr, f"{name}: {done.stderr}"
        node.run("rm", "-f", "/tmp/out/full")
    assert sorted(os.listdir(node.root("/tmp/out"))) == ["alone", "link", "named", "plain"], (
        "files after a full disk, a link and an existing file")
    assert not os.path.exists(node.root("/tmp/victim")), "it has followed the link"
    step("the bundle has no secret and no pod's name, and replaces nothing")


def check_flags(node):
    """The defaults would name a secret and an address that this agent never used."""
    os.unlink(node.root(CONF))
    node.run("ls", "/var/lib/weft/node.log")
    assert [f["fact"] for f in troubles(node)] == ["the agent is not running"], "findings"
    step("no fault is made up for a stopped agent whose flags are not known")


def test_doctor():
    with Cluster(2, start=False, default_via="eth0") as rig:
        for node in rig.nodes:
            doctors.prepare(rig, node)
        check_healthy(rig, node)
        check_fix(node)
        check_lying_agent(node)
        check_blind(node)
        check_bogons(node)
        check_copied_disk(node)
        check_probes(node)
        check_bundle(node)
        check_flags(node)
