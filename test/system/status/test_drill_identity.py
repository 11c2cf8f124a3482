# SPDX-License-Identifier: Apache-2.0
"""A node has the wrong secret or settings, or shares its name, identity or address."""

import secrets
import shutil
import subprocess

import pytest

from wefttest.drill import ANY, Expected, drill
from wefttest.layout import BEYOND, NAT_ADDRESS, OWN_SECRET, SECRET, UNDERLAY
from wefttest.place import Netns

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.15),
              pytest.mark.time_limit(600)]


def spoil_secret(lab, node):
    node.agent.kill()
    node.run("tee", OWN_SECRET, stdin=secrets.token_hex(32))
    lab.restart(node)
    return lambda: node.run("cp", SECRET, OWN_SECRET)


def test_member_with_a_wrong_secret(lab):
    drill(lab, Expected("wrong-secret", culprit=r"n2|\.12"), spoil_secret(lab, lab.n2))


def test_new_node_with_a_wrong_secret(lab):
    lab.faulty = lab.add_node(4)
    lab.underlay.ip("link set n4 nomaster")
    lab.start_agent(lab.faulty)
    undo = spoil_secret(lab, lab.faulty)
    lab.underlay.ip("link set n4 master lan")
    drill(lab, Expected("wrong-secret", culprit=""), undo)


def test_other_vxlan_port(lab):
    drill(lab, Expected("refused", ANY, also="down"), lab.restart(lab.n2, "--vxlan-port", 4789))


def test_duplicate_name(lab):
    lab.faulty = lab.add_node(4)
    lab.start_agent(lab.faulty, ("--name", "n2"))
    drill(lab, Expected("duplicate-name"), lambda: lab.restart(lab.faulty, "--name", "n4"))


def test_cloned_machine(lab):
    """The copy has n2's pods on record, until it finds that they have no interfaces."""
    copy = lab.faulty = lab.add_node(4)
    shutil.copyfile(lab.n2.machine_id, copy.machine_id)
    for directory in ("/var/lib/weft", "/run/weft"):
        shutil.copytree(lab.n2.root(directory), copy.root(directory),
                        ignore=shutil.ignore_patterns("*.sock"))
    lab.start_agent(copy, ("--name", "n2"))
    drill(lab, Expected("duplicate-identity", "duplicate-identity|well", culprit="",
                        also="foreign-pods"), lambda: lab.power_off(copy))


def test_duplicate_address(lab):
    """The other machine announces its address each second, and so wins in the ARP caches."""
    thief = lab.underlay.add_netns("thief")
    lab.plug(thief, "lan", "thief", "eth0", f"{lab.n2.address}/24")
    thief.popen("sh", "-c", f"while ip neigh flush dev eth0; do ping -c1 -w1 {lab.n1.address}; "
                f"ping -c2 -w2 {lab.n3.address}; done >/dev/null 2>&1")
    drill(lab, Expected(ANY, "duplicate-address", also="down"), lambda: thief.ip("link del eth0"))


def test_duplicate_mac(lab):
    twin = lab.underlay.add_netns("twin")
    lab.plug(twin, "lan", "twin", "eth0", f"{UNDERLAY}.99/24")
    twin.ip(f"link set eth0 address {lab.n2.macs[0]}")
    twin.popen("ping", "-qi0.05", f"{UNDERLAY}.1", stdout=subprocess.DEVNULL,
               stderr=subprocess.DEVNULL)
    drill(lab, Expected(ANY, also="down|relayed"), lambda: twin.ip("link del eth0"))


def hide_behind_nat(lab, nodes):
    """Each gets a masquerading router. Returns the change to one-to-one NAT with --advertise."""
    def advertise():
        for node, box in boxes.items():
            box.nft("table ip nat { chain in { type nat hook prerouting priority dstnat; "
                    f"iifname eth1 dnat to {NAT_ADDRESS}; }}; }}\n")
            box.run("conntrack", "-F")
            lab.restart(node, "--advertise", f"{BEYOND}.{20 + node.number}",
                        "--trusted-network", f"{BEYOND}.0/24")
    boxes = {node: Netns(lab.underlay, f"nat-{node.name}") for node in nodes}
    for node in set(lab.nodes) - set(nodes):
        node.ip(f"addr del {NAT_ADDRESS}/24 dev eth1\nroute replace default via {UNDERLAY}.1")
    for node, box in boxes.items():
        node.agent.stop()
        box.ip(f"route add {UNDERLAY}.0/24 via {BEYOND}.1")
        node.ip("link set eth0 down")
    for node in nodes:
        lab.restart(node, "--node-ip", NAT_ADDRESS)
    return advertise


def test_behind_nat(lab):
    """NAT is a fault only on a kernel without WireGuard, where the hint's modprobe cannot help."""
    drill(lab, Expected("behind-nat|well", "no-encryption|well", paste=False,
                        also="port-closed|in-clear|encrypting"), hide_behind_nat(lab, [lab.n2]))


def test_same_address_behind_two_nats(lab):
    def undo():
        assert NAT_ADDRESS not in lab.n2.run("bridge", "fdb", "show", "dev", "weft-vx"), (
            "an FDB entry leads to the node's own address")
        advertise()
    advertise = hide_behind_nat(lab, [lab.n2, lab.n3])
    drill(lab, Expected("behind-nat|well", "behind-nat|no-encryption|well", culprit="n[23]",
                        also="port-closed|in-clear|encrypting|same-address", paste=False), undo)


def test_wrong_advertise(lab):
    drill(lab, Expected("behind-nat", also="port-closed"),
          lab.restart(lab.n2, "--advertise", f"{UNDERLAY}.99"))
