# SPDX-License-Identifier: Apache-2.0
"""`weftctl init`, `token` and `join` on machines without systemd. A refusal is one sentence and
leaves nothing, a creator never creates twice, and a reset leaves the cluster."""

import glob
import os
import secrets
from pathlib import Path

import pytest

from wefttest import Cluster, is_long, step, traffic, wait_until
from wefttest.layout import CONF, OWN_SECRET

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

ROUNDS = 50 if is_long() else 3


def invitation(node, *options):
    return node.run("weftctl", "token", *options).split()[1:]


def files(node):
    return {path: Path(path).read_bytes() for path in
            glob.glob(node.root("/var/lib/**"), recursive=True)
            if os.path.isfile(path) and not path.endswith("/lock")}


def must_refuse(node, argv, words):
    before, done = files(node), node.weftctl(*argv, check=False)
    assert done.returncode and words in done.stderr and done.stderr.count("\n") == 1, done
    assert files(node) == before, f"files after '{words}'"


def must_rest(node):
    done = node.run("weftd", "--conf", CONF, check=False, timeout_s=10)
    assert done.returncode == 78 and "weftctl join" in done.stderr, f"without a key: {done}"


def remove(node):
    node.agent.stop()
    done = node.run("weftd", "--reset", "--conf", CONF, check=False)
    assert done.returncode == 0 and "had not left" not in done.stderr, done
    assert not node.weft_links() and not os.path.exists(node.root("/run/weft")), "remains"
    must_rest(node)


def check_refusals(n1, n2, other):
    join, short = invitation(n1), invitation(n1, "--ttl", "1")
    other.enrol("init", other.address)
    foreign = invitation(other)
    other.agent.stop()  # A running agent writes files of its own.
    must_refuse(other, join, "node of another cluster")
    token = join[2]
    for wrong, words in ((token[:-2], "not a whole token"),
                         (token[:-8] + "0" * 8, "does not accept"),
                         ("0" * 8 + token[8:], "does not accept"),
                         (token[:16] + "f" + token[17:], "does not accept"),  # a longer life
                         (foreign[2], "does not accept")):
        must_refuse(n2, [*join[:2], wrong], words)
    must_refuse(n2, join[:2], "needs a token")
    must_refuse(n2, ["join", n1.address, token], "refuses the connection")
    for fault, repair, words in (
            ("hostname n1", "hostname n2", "this machine's name"),
            ("ip route add 10.64.1.0/24 dev eth0", "ip route del 10.64.1.0/24", "overlaps"),
            ("ip link add vx up type vxlan id 1 dstport 7001", "ip link del vx", "UDP port 7001"),
            ("ip link set eth0 mtu 560", "ip link set eth0 mtu 1500", "MTU"),
            (f"umask 077; weftctl secret >{OWN_SECRET}", f"rm {OWN_SECRET}", "another secret"),
            ("mount -m -t tmpfs -o size=4k,mode=700 full /var/lib/weft", "umount /var/lib/weft",
             "No space left")):
        n2.run("sh", "-ec", fault)
        must_refuse(n2, join, words)
        n2.run("sh", "-ec", repair)
    wait_until(lambda: int(n1.run("date", "+%s")) > int(short[2][16:24], 16), 10, "its end")
    must_refuse(n2, short, "has expired")
    other.agent.start()
    other.agent.wait_ready()
    remove(other)
    other.run("rm", OWN_SECRET)
    step("each refusal is one sentence, and changes no file")


def check_join(n1, n2, n3):
    join = invitation(n1)
    n2.enrol(*join)
    n1.agent.stop()
    join[1] = invitation(n2)[1]
    n3.weftctl(*join)
    n3.agent.start("--conf", CONF)
    n3.agent.wait_listening()
    done = n3.weftctl(*join, "--wait", "1", check=False)
    assert done.returncode == 3 and "keeps trying" in done.stderr, f"without the leader: {done}"
    n1.agent.start()
    before = n3.agent.wait_ready()
    assert before["range"] == "10.64.0.0/16", "the range"
    for argv in (join, ["init"]):
        assert "all is well on 3" in (said := n3.weftctl(*argv)), said
    assert n3.agent.status()["uid"] == before["uid"], "the key after a repetition"
    step(f"any member accepts a token, also while the leader is away:\n{said}")


def check_creator(rig, n1, n2):
    """A second cluster would give out the addresses of the first."""
    n1.run("weftctl", "leader", "move", "n2")
    before, pods = n1.agent.status(), [node.pod("kept").attach() for node in (n1, n2)]
    rig.wait_connected()
    with traffic.Stream(*pods) as stream:
        n1.agent.kill()
        n1.run("rm", "-r", "/var/lib/weft")
        n1.weftctl("init")
        n1.agent.start()
        after = n1.agent.wait_ready()
        assert stream.end()["lost"] == 0, "packets lost with the state directory"
    for key in ("uid", "cluster_uuid"):
        assert after[key] == before[key], key
    rig.power_off(n1)
    n1.forget_disk()
    rig.power_on(n1)
    must_rest(n1)
    n1.enrol(*invitation(n2))
    assert n1.agent.status()["cluster_uuid"] == before["cluster_uuid"], "the cluster"
    step("a creator that loses its state or its disk creates nothing, and joins under its name")


def check_rounds(n1, n2):
    for _ in range(ROUNDS):
        n2.enrol("join", n1.address)
        pod = n2.pod("brief").attach()
        remove(n2)
        pod.remove_netns()
        assert n1.agent.status()["members"] == 1, "members after a reset"
    n2.enrol("join", n1.address)
    remove(n1)
    assert n2.agent.status()["is_leader"], "a leader's reset hands the ledger over"
    step(f"joined without a token and removed {ROUNDS} times")


def check_one_key(n1, n2):
    """A token of the key `none`, or of a stolen one, must not fetch the next key."""
    remove(n2)
    n2.run("rm", OWN_SECRET)
    Path(n1.root(OWN_SECRET)).write_text("none\n")
    n1.enrol("init", n1.address)
    join = invitation(n1)
    Path(n1.root(OWN_SECRET)).write_text(f"{secrets.token_hex(32)}\nnone\n")
    n1.run("weftctl", "reload")
    n2.enrol(*join)
    assert n2.run("cat", OWN_SECRET) == "none\n", "the fetched secret"


def check_creates_once(node):
    node.agent.kill()
    node.run("sh", "-c", "rm /var/lib/weft/*.log")
    node.agent.start()
    node.agent.wait_listening()
    assert "creating" not in node.agent.log_text(True), "a creator without its logs creates again"


def check_kubernetes(node):
    remove(node)
    uids = []
    for name in ("one", "one", "two"):
        node.agent.start("--kube=on", "--name", name)
        uids.append(node.agent.wait_listening()["uid"])
        assert "WEFT_PLAIN_NODES" in node.run("weftctl", "token", check=False).stderr, "a token"
        node.agent.stop()
    assert uids[0] == uids[1] != uids[2], f"keys of two Nodes: {uids}"


def test_join():
    with Cluster(3, start=False) as rig:
        n1, n2, n3 = rig.nodes
        n1.install("WEFT_RANGE=10.64.0.0/16", "WEFT_PORT=7000", "WEFT_VXLAN_PORT=7001",
                   "WEFT_TRUSTED_NETWORK=192.0.2.0/24")
        n2.install()
        n3.install()
        must_rest(n1)
        n1.enrol("init", n1.address)
        check_refusals(n1, n2, n3)
        check_join(n1, n2, n3)
        assert "TRUSTED_NETWORK=192.0.2.0/24" in n2.run("cat", CONF), "no trusted network"
        assert "WEFT_IFACE=" in n1.run("cat", CONF), "a new DHCP lease would stop the creator"
        check_creator(rig, n1, n2)
    with Cluster(2, start=False) as rig:
        n1, n2 = rig.nodes
        key = secrets.token_hex(32)
        for node in rig.nodes:
            node.install()
            node.run("sh", "-c", f"umask 077; echo {key} >{OWN_SECRET}")
        n1.enrol("init", n1.address)
        check_rounds(n1, n2)
        check_one_key(n1, n2)
        check_kubernetes(n2)
        check_creates_once(n1)
