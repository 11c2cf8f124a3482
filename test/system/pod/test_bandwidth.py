# SPDX-License-Identifier: Apache-2.0
"""The capability `bandwidth`: bytes never pass faster than the limit, the limits come before the
pod's address and are repaired, and no way to end a pod leaves its ifb behind. A busy machine only
makes transfers slower, so a lower bound is asked of `tc`, not of the clock."""

import json
import subprocess

import pytest

from wefttest import NotYet, dual, traffic, wait_until
from wefttest.agent import CONFINE
from wefttest.capabilities import skip_without_shaping
from wefttest.cluster import PROGRAM_SOURCES
from wefttest.layout import TOOLS
from wefttest.pod import CONFIG, CniCall

pytestmark = [pytest.mark.unsanitized, pytest.mark.cores(0.25)]

PORT, WAIT_S = 7300, 30
IN, OUT = 8_000_000, 24_000_000
UNLIMITED = 2**32 - 1  # containerd's burst
BUCKETS = ((IN, IN // 80), (OUT, OUT // 80))
CONF_DIR = "/tmp/cni"
# The kernel reports only changes of the ifb. For the rest, a new default route starts an audit.
AUDIT = "ip route add default dev lo metric 999; ip route del default dev lo metric 999"


def with_limits(**limits):
    return {**CONFIG, "runtimeConfig": {"bandwidth": limits}}


BOTH = with_limits(IngressRate=IN, IngressBurst=UNLIMITED, EgressRate=OUT, EgressBurst=UNLIMITED)


@pytest.fixture(scope="module")
def cluster():
    """n1's agent has kinds.c preloaded, to fake missing modules."""
    with dual.DualCluster(2, start=False) as made:
        node = made.nodes[0]
        skip_without_shaping(node)
        subprocess.run(["cc", "-shared", "-fPIC", "-o", f"{made.tools}/kinds.so",
                        f"{PROGRAM_SOURCES}/kinds.c"], check=True)
        node.agent.prefix = ("env", f"LD_PRELOAD={TOOLS}/kinds.so")
        node.agent.env = {"WEFT_CNI_CONF_DIR": CONF_DIR, "WEFT_CNI_BIN_DIR": CONF_DIR,
                          "WEFT_CNI_SHIM": f"{TOOLS}/weft"}
        made.start_agents(dual.FLAGS)
        made.wait_connected()
        yield made


@pytest.fixture(scope="module")
def limited(node, far):
    pod = node.pod("limited").attach(BOTH)
    servers = [traffic.start_server(place, "bulk", PORT) for place in (pod, far)]
    dual.reach(pod, far.address6)
    yield pod
    for server in servers:
        traffic.stop(server)


@pytest.fixture(scope="module")
def extremes(node):
    return (node.pod("slow").attach(with_limits(ingressRate=8)),
            node.pod("fast").attach(with_limits(egressRate=10**11)),
            node.pod("tight").attach(with_limits(ingressRate=IN, ingressBurst=1,
                                                 egressRate=IN, egressBurst=80000)))


def ifb(pod):
    return "wb" + pod.host_end[2:]


def ifbs(node):
    return [name for name in node.weft_links() if name.startswith("wb")]


def buckets(pod):
    """Bits per second and bytes of burst, for ingress and egress; None: no limit. tc rounds."""
    found = {q["dev"]: (q["options"]["rate"] * 8, round(q["options"]["burst"], -2))
             for q in pod.node.json("tc", "-j", "qdisc", "show") if q["kind"] == "tbf"}
    return found.get(pod.host_end), found.get(ifb(pod))


def assert_limited(source, address, rate):
    """Sends half a second of bytes, of which the burst lets a tenth of a second pass at once."""
    count = rate // 16
    seconds = float(source.run(*traffic.python("bulk"), "send", address, PORT, count))
    assert (count * 8 - rate / 10) / seconds <= rate


def repairs(node):
    return node.agent.count("kernel", "repaired")


def assert_del_removes_ifb(pod):
    assert ifb(pod) in ifbs(pod.node)
    pod.detach()
    assert ifb(pod) not in ifbs(pod.node)


@pytest.mark.parametrize("address", ["address", "address6"])
def test_both_directions_are_limited(limited, far, address):
    assert buckets(limited) == BUCKETS
    assert_limited(far, getattr(limited, address), IN)
    assert_limited(limited, getattr(far, address), OUT)


def test_pod_without_limits_has_none(far):
    assert (buckets(far), ifbs(far.node)) == ((None, None), [])


def test_ifb_does_not_lead_past_the_source_check(node, limited, far):
    assert node.json("ip", "-j", "addr", "show", ifb(limited))[0]["addr_info"] == []
    limited.ip("addr add 10.32.9.9/32 dev eth0")
    traffic.ping(limited, far.address, 1, "-I", "10.32.9.9")
    limited.ip("addr del 10.32.9.9/32 dev eth0")
    assert node.drop_counters()["drop_spoofed_by_pod"] > 0


def test_limits_are_shown(node, limited):
    listed, = (pod for pod in node.agent.status("pods")["pods"] if pod["ip"] == limited.address)
    assert (listed["ingress_bits_per_s"], listed["egress_bits_per_s"]) == (IN, OUT)
    table = node.weftctl("pods")
    assert "ingress 8 Mbit/s" in table and "egress 24 Mbit/s" in table


def test_capability_is_declared(node):
    conflist = json.loads(node.run("cat", f"{CONF_DIR}/10-weft.conflist"))
    assert conflist["plugins"][0]["capabilities"]["bandwidth"]


def test_extreme_limits(node, extremes):
    slow, fast, tight = extremes
    assert buckets(slow)[0][0] == 8 and ifb(slow) not in ifbs(node)
    assert (buckets(fast)[0], buckets(fast)[1][0]) == (None, 10**11)  # more than 32 bits
    assert buckets(tight) == ((IN, 6100), (IN, 10000))
    assert traffic.ping(tight, node.address, WAIT_S, "-s", 1400) is None, "a full frame is lost"


def test_check_misses_the_filter(node, limited):
    config, before = {**BOTH, "prevResult": limited.result}, repairs(node)
    assert limited.cni("CHECK", config) == (0, None)
    node.run("tc", "filter", "del", "dev", limited.host_end, "ingress")
    code, error = limited.cni("CHECK", config)
    if repairs(node) == before:  # or else an audit came first
        assert code and "filter" in error["msg"] and limited.host_end in error["msg"]
    node.run("sh", "-ec", AUDIT)
    wait_until(lambda: repairs(node) > before, WAIT_S, "the repair")
    assert limited.cni("CHECK", config) == (0, None)


@pytest.mark.usefixtures("extremes")  # the audit must find nothing wrong with these
@pytest.mark.parametrize("damage", [
    pytest.param("ip link del {ifb}", id="ifb-deleted"),
    pytest.param("ip link set {ifb} down", id="ifb-down"),
    pytest.param("tc qdisc replace dev {ifb} root pfifo; {audit}", id="ifb-unlimited"),
    pytest.param("tc qdisc del dev {veth} root; {audit}", id="veth-unlimited"),
    pytest.param("tc qdisc change dev {veth} root tbf rate {rate} burst 9m limit {limit}; {audit}",
                 id="other-burst"),
    pytest.param("tc qdisc del dev {veth} clsact; {audit}", id="clsact-deleted")])
def test_limits_are_repaired(node, limited, far, damage):
    before = repairs(node)
    node.run("sh", "-ec", damage.format(ifb=ifb(limited), veth=limited.host_end, audit=AUDIT,
                                        rate=IN, limit=IN // 320 + (80 << 10)))
    wait_until(lambda: repairs(node) > before, WAIT_S, "the repair")
    assert buckets(limited) == BUCKETS
    assert_limited(limited, far.address, OUT)
    assert repairs(node) == before + 1


@pytest.mark.parametrize("kind, module", [
    ("ifb", "ifb"), ("tbf", "sch_tbf"), ("clsact", "sch_ingress"), ("u32", "cls_u32"),
    ("mirred", "act_mirred")])
def test_missing_module_is_named(node, pod, kind, module):
    before = node.weft_links()
    node.run("ln", "-s", kind, "/tmp/unknown")
    code, error = pod.cni("ADD", BOTH)
    node.run("rm", "/tmp/unknown")
    assert code and module in error["msg"].partition("modprobe")[2]
    assert node.weft_links() == before


def test_pod_has_no_address_before_its_limits(node, pod):
    """The agent dies just before the last message of the limits. The CNI program asks again."""
    node.run("ln", "-s", "mirred", "/tmp/fatal")
    add = CniCall(pod, "ADD").send(BOTH).process
    wait_until(lambda: not node.agent.alive, WAIT_S, "the agent's end")
    assert pod.link("eth0")["addr_info"] == []
    node.run("rm", "/tmp/fatal")
    node.agent.restart()
    pod.result = json.loads(add.communicate(timeout=60)[0])
    if add.returncode:  # it did not wait that long
        pod.detach()
        pod.attach(BOTH)
    assert buckets(pod) == BUCKETS
    assert traffic.ping(pod, node.address, WAIT_S) is None
    assert_del_removes_ifb(pod)


def test_del_of_a_dead_namespace_removes_the_ifb(node):
    pod = node.pod("dead").attach(BOTH)
    pod.remove_netns()
    wait_until(lambda: pod.host_end not in node.weft_links(), WAIT_S, "the namespace's end")
    assert_del_removes_ifb(pod)


def test_del_of_a_pod_without_an_ifb(node, pod):
    before = node.weft_links()
    pod.attach(with_limits(ingressRate=IN)).detach()
    assert node.weft_links() == before


def test_del_without_an_agent_removes_the_ifb(node, pod):
    pod.attach(BOTH)
    node.agent.kill()
    assert_del_removes_ifb(pod)
    node.agent.restart()


def test_adopted_pod_keeps_its_limits(node, pod):
    """The records are lost. Ifbs without a host veth go, and other programs' links stay."""
    pod.attach(BOTH)
    node.agent.kill()
    node.run("rm", "/run/weft/pods.log")
    strays = {f"wb{number:012x}" for number in range(41)}  # an audit removes 8
    node.ip("\n".join(f"link add {name} type ifb" for name in (*strays, "wbeef")))
    node.agent.restart()
    wait_until(lambda: not strays & set(ifbs(node)) or NotYet(ifbs(node)), WAIT_S, "stray ifbs")
    node.ip("link del wbeef")
    assert buckets(pod) == BUCKETS
    assert_del_removes_ifb(pod)


@pytest.mark.usefixtures("limited")
def test_reset_removes_the_ifbs(node):
    count = len(ifbs(node))
    node.agent.stop()
    said = node.run(*CONFINE, f"{TOOLS}/weftd", "--reset=force", check=False).stderr
    assert f" {count} ifb" in said
    assert node.weft_links() == []
