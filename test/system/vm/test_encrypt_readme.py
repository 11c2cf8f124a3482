# SPDX-License-Identifier: Apache-2.0
"""Types docs/guides/encryption.md on Debian's kernel. Then status, peers, doctor, trace,
/metrics and a network policy must see through WireGuard. `systemctl` is doctors.py's fake."""

import pytest

from wefttest import Cluster, NotYet, doctors, step, wait_until
from wefttest.install.blocks import ENCRYPTION, Manual
from wefttest.pod import cni_config
from wefttest.policies import load_policies, policy
from wefttest.shared.diag_trace import assert_ended, firewall, trace
from wefttest.shared.status_metrics import scrape
from wefttest.traffic import ask, start_server, stop
from wefttest.vm import encrypted
from wefttest.vm.encrypted import WAIT_S

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(2400),
              pytest.mark.kernel("wireguard")]

BULK = 1 << 20


def said(node, *words):
    text = node.run("weftctl", *words, check=False).stdout
    print(text, end="", flush=True)
    return " ".join(text.split())


def wait_pairs(node, **states):
    wait_until(lambda: encrypted.pairs(node) == states or NotYet(str(encrypted.pairs(node))),
               WAIT_S, f"{node.name} to have {states}", poll_s=0.5)


def check_switch(nodes):
    _, n2, n3 = nodes
    doctors.run_command(n2, Manual().take(ENCRYPTION, "weftctl set encrypt"))
    assert encrypted.pairs(n2) == {"encrypted": 2}, "pairs when 'status --wait' has returned"
    wait_pairs(n3, encrypted=2)
    assert "encrypted 2 of 2 pairs with this node" in said(n3, "status"), "the manual's sentence"
    assert said(n3, "peers").count(" encrypted") == 2, "encrypted peers"
    step("the manual's commands encrypt all pairs")


def check_keys(n1, n2):
    def key_at_peer():
        return next(p["wireguard_key"] for p in n2.agent.status("peers")["peers"]
                    if p["name"] == n1.name)
    old = n1.agent.status()["encryption"]["key"]
    print(n1.run("sh", "-c", Manual().take(ENCRYPTION, "weftctl rotate-key"), timeout_s=300))
    new, private = (n1.run("wg", "show", "weft-wg", part).strip()
                    for part in ("public-key", "private-key"))
    assert old != new, "the key has stayed"
    assert [n1.agent.status()["encryption"]["key"], key_at_peer()] == [new] * 2, "keys shown"
    bundle = n1.run("weftctl", "doctor", "--bundle", "-", check=False).stdout
    assert new in bundle, "the bundle lacks the public key"
    for text in (bundle, n1.agent.log_text()):
        assert private[4:40] not in text, "the private key is shown"
    step("rotate-key: status and peers show the new public key, and nothing the private one")


def check_policy(rig, web, db):
    def counted():
        samples = scrape(rig, web.node)
        return [samples["weft_encryption_pairs{state=encrypted}"],
                samples["weft_wireguard_bytes_total{direction=out}"]]
    pairs, before = counted()
    server = start_server(db, "tcp", "db", 80)
    ask(web, db.address, 80, BULK)
    stop(server)
    assert pairs == 2 and counted()[1] >= before + BULK, f"/metrics: {counted()} after {before}"
    load_policies([db.node], [policy("closed", {"app": "db"}, ingress=[])])
    trace(web.node, [web.address, db.address], "refused by a policy on n2", (web, db.address))
    assert "refused" in said(db.node, "policy", "explain", web.address, db.address, "53"), "explain"
    assert db.node.agent.status("policy")["refused_packets"], "the policy has counted nothing"
    load_policies([db.node], [])
    step("metrics count, and a policy refuses, what WireGuard carries")


def check_trace(rig, web, db):
    n1, n2, n3 = rig.nodes
    flow, traffic = [web.address, db.address], (web, db.address)
    hops = " | ".join(hop["text"] for hop in trace(n3, flow, "arrives", traffic)["hops"])
    for words in ("leaves by weft-wg", "WireGuard packet udp/6786", "enters by weft-wg"):
        assert words in hops, f"'{words}' is not in: {hops}"
    rig.underlay.nft("table bridge cloud { chain acl { type filter hook forward priority 0; "
                     "udp dport 6786 drop; }; }")
    assert_ended(trace(n3, flow, "lost between n1 and n2", traffic), n2, "allow UDP 6786")
    rig.underlay.nft("delete table bridge cloud")
    with firewall(n2, "input", "udp dport { 6785, 6786 } drop"):
        found = trace(n1, flow, "dropped on n2", traffic)
        assert "dport 6786 accept" in found["next"], f"the hint: {found['next']}"
        wait_until(lambda: "UDP 6786" in str(n2.agent.status()["faults"]), WAIT_S,
                   "a fault that names WireGuard's port", poll_s=1)
        hints = [f for f in doctors.troubles(n2) if " drops UDP " in f["fact"]]
        assert [f["fact"].split(" drops UDP ")[1][:4] for f in hints] == ["6786"], (
            "the ports that doctor names")
        for hint in hints:
            doctors.run_command(n2, hint["command"])
        trace(n1, flow, "arrives", traffic)
        doctors.wait_healthy(n2, seconds=2 * WAIT_S)
    step("trace, status and doctor name WireGuard's port, and doctor's hints work")


def check_untrusted(rig):
    """n1 trusts the network of the two others, but is outside it."""
    n1, n2, n3 = rig.nodes
    for node in rig.nodes:
        doctors.configure(rig, node, TRUSTED_NETWORK=f"{n2.address}/31")
        doctors.restart(node)
    n3.run("weftctl", "set", "encrypt", "untrusted")
    for node in (n2, n3):
        wait_pairs(node, encrypted=1, plain=1)
    assert "2 of 2 pairs with this node: 2 by 'untrusted'" in said(n1, "status", "-v"), (
        "n1's status")
    assert n1.agent.status()["mtu"] == 1440, "the MTU of new pods"
    step("untrusted: the pair inside the trusted network goes back to the tunnel")


def test_encrypt_readme():
    encrypted.must_have_wg()
    with Cluster(3, start=False) as rig:
        n1, n2, _ = rig.nodes
        doctors.start_all(rig, METRICS_ADDRESS="0.0.0.0:6786")
        web = n1.pod("web").attach(cni_config(app="web"))
        db = n2.pod("db").attach(cni_config(app="db"))
        rig.wait_connected(WAIT_S)
        check_switch(rig.nodes)
        for node in rig.nodes:  # Newer kernels switch it on by themselves.
            for hint in doctors.troubles(node):
                if "threaded NAPI" in hint["fact"]:
                    node.run("mount", "-o", "remount,rw", "/sys")
                    doctors.run_command(node, hint["command"])
        doctors.wait_healthy(n1)
        check_keys(n1, n2)
        check_policy(rig, web, db)
        check_trace(rig, web, db)
        check_untrusted(rig)
