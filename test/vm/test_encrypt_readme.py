#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=encrypt-readme time=2400 needs=root tier=long
"""Types docs/guides/encryption.md on Debian's kernel. Then status, peers, doctor, trace,
/metrics and a network policy must see through WireGuard. `systemctl` is doctors.py's fake."""

import rigpath  # noqa: F401 - test/rig's modules
import check
import doctors
import encrypted
import guest
import probe
import talk
from blocks import ENCRYPTION, Manual
from check import must, must_equal, step
from encrypted import WAIT_S
from policy_objects import policy
from rig import Rig
from space import NotYet, wait_until
from status.test_metrics import scrape
from diag.test_trace import firewall, must_end, trace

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
    must_equal(encrypted.pairs(n2), {"encrypted": 2}, "pairs when 'status --wait' has returned")
    wait_pairs(n3, encrypted=2)
    must("encrypted 2 of 2 pairs with this node" in said(n3, "status"), "the manual's sentence")
    must_equal(said(n3, "peers").count(" encrypted"), 2, "encrypted peers")
    step("the manual's commands encrypt all pairs")


def check_keys(n1, n2):
    def key_at_peer():
        return next(p["wireguard_key"] for p in n2.agent.status("peers")["peers"]
                    if p["name"] == n1.name)
    old = n1.agent.status()["encryption"]["key"]
    print(n1.run("sh", "-c", Manual().take(ENCRYPTION, "weftctl rotate-key"), timeout_s=300))
    new, private = (n1.run("wg", "show", "weft-wg", part).strip()
                    for part in ("public-key", "private-key"))
    must(old != new, "the key has stayed")
    must_equal([n1.agent.status()["encryption"]["key"], key_at_peer()], [new] * 2, "keys shown")
    bundle = n1.run("weftctl", "doctor", "--bundle", "-", check=False).stdout
    must(new in bundle, "the bundle lacks the public key")
    for text in (bundle, n1.agent.log_text()):
        must(private[4:40] not in text, "the private key is shown")
    step("rotate-key: status and peers show the new public key, and nothing the private one")


def check_policy(rig, web, db):
    def counted():
        samples = scrape(rig, web.node)
        return [samples["weft_encryption_pairs{state=encrypted}"],
                samples["weft_wireguard_bytes_total{direction=out}"]]
    pairs, before = counted()
    server = probe.start_server(db, "tcp", "db", 80)
    probe.ask(web, db.address, 80, BULK)
    probe.stop(server)
    must(pairs == 2 and counted()[1] >= before + BULK, f"/metrics: {counted()} after {before}")
    talk.load([db.node], [policy("closed", {"app": "db"}, ingress=[])])
    trace(web.node, [web.address, db.address], "refused by a policy on n2", (web, db.address))
    must("refused" in said(db.node, "policy", "explain", web.address, db.address, "53"), "explain")
    must(db.node.agent.status("policy")["refused_packets"], "the policy has counted nothing")
    talk.load([db.node], [])
    step("metrics count, and a policy refuses, what WireGuard carries")


def check_trace(rig, web, db):
    n1, n2, n3 = rig.nodes
    flow, traffic = [web.address, db.address], (web, db.address)
    hops = " | ".join(hop["text"] for hop in trace(n3, flow, "arrives", traffic)["hops"])
    for words in ("leaves by weft-wg", "WireGuard packet udp/6786", "enters by weft-wg"):
        must(words in hops, f"'{words}' is not in: {hops}")
    rig.underlay.nft("table bridge cloud { chain acl { type filter hook forward priority 0; "
                     "udp dport 6786 drop; }; }")
    must_end(trace(n3, flow, "lost between n1 and n2", traffic), n2, "allow UDP 6786")
    rig.underlay.nft("delete table bridge cloud")
    with firewall(n2, "input", "udp dport { 6785, 6786, 6788 } drop"):
        found = trace(n1, flow, "dropped on n2", traffic)
        must("dport 6786 accept" in found["next"], f"the hint: {found['next']}")
        wait_until(lambda: "UDP 6786 and 6788" in str(n2.agent.status()["faults"]), WAIT_S,
                   "a fault that names WireGuard's ports", poll_s=1)
        hints = [f for f in doctors.troubles(n2) if " drops UDP " in f["fact"]]
        must_equal([f["fact"].split(" drops UDP ")[1][:4] for f in hints], ["6786", "6788"],
                   "the ports that doctor names")
        for hint in hints:
            doctors.run_command(n2, hint["command"])
        trace(n1, flow, "arrives", traffic)
        doctors.wait_healthy(n2, seconds=2 * WAIT_S)
    step("trace, status and doctor name WireGuard's ports, and doctor's hints work")


def check_untrusted(rig):
    """n1 trusts the network of the two others, but is outside it."""
    n1, n2, n3 = rig.nodes
    for node in rig.nodes:
        doctors.configure(rig, node, TRUSTED_NETWORK=f"{n2.address}/31")
        doctors.restart(node)
    n3.run("weftctl", "set", "encrypt", "untrusted")
    for node in (n2, n3):
        wait_pairs(node, encrypted=1, plain=1)
    must("2 of 2 pairs with this node: 2 by 'untrusted'" in said(n1, "status", "-v"),
         "n1's status")
    must_equal(n1.agent.status()["mtu"], 1440, "the MTU of new pods")
    step("untrusted: the pair inside the trusted network goes back to the tunnel")


def test():
    encrypted.must_have_wg()
    guest.need("wireguard")
    with Rig(3, check.build_directory()) as rig:
        n1, n2, _ = rig.nodes
        doctors.start_all(rig, METRICS_ADDRESS="0.0.0.0:6786")
        web = n1.pod("web").attach(talk.config(app="web"))
        db = n2.pod("db").attach(talk.config(app="db"))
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


if __name__ == "__main__":
    check.main(test)
