# SPDX-License-Identifier: Apache-2.0
"""The capability `bandwidth`: bytes never pass faster than the limit, the limits come before the
pod's address and are repaired, and no way to end a pod leaves its ifb behind. A busy machine only
makes transfers slower, so a lower bound is asked of `tc`, not of the clock."""

import json
import subprocess

import pytest

from wefttest import NotYet, dual, step, traffic, wait_until
from wefttest.agent import CONFINE
from wefttest.cluster import PROGRAM_SOURCES
from wefttest.layout import TOOLS
from wefttest.pod import CONFIG
from wefttest.shared.pod_bandwidth import skip_without_shaping

pytestmark = [pytest.mark.root, pytest.mark.release, pytest.mark.cores(0.25)]

PORT, WAIT_S = 7300, 30
IN, OUT = 8_000_000, 24_000_000
UNLIMITED = 2**32 - 1  # containerd's burst
BOTH = {"IngressRate": IN, "IngressBurst": UNLIMITED, "EgressRate": OUT, "EgressBurst": UNLIMITED}
CONF_DIR = "/tmp/cni"


def config(limits):
    return {**CONFIG, "runtimeConfig": {"bandwidth": limits}}


def ifb(pod):
    return "wb" + pod.host_end[2:]


def ifbs(node):
    return [name for name in node.weft_links() if name.startswith("wb")]


def buckets(pod):
    """Bits per second and bytes of burst, for ingress and egress; None: no limit. tc rounds."""
    found = {q["dev"]: (q["options"]["rate"] * 8, round(q["options"]["burst"], -2))
             for q in pod.node.json("tc", "-j", "qdisc", "show") if q["kind"] == "tbf"}
    return found.get(pod.host_end), found.get(ifb(pod))


def must_be_limited(source, address, rate, what):
    """Half a second of bytes, of which the burst lets a tenth of a second pass at once."""
    count = rate // 16
    seconds = float(source.run(*traffic.python("bulk"), "send", address, PORT, count))
    sustained = (count * 8 - rate / 10) / seconds
    step(f"{what}: {sustained / 1e6:.2f} of {rate / 1e6:g} Mbit/s after the burst")
    assert sustained <= rate, f"{what}: {count} bytes took only {seconds:.3f} s"


def check_rates(pod, far):
    assert buckets(pod) == ((IN, IN // 80), (OUT, OUT // 80)), "the buckets"
    for near, other in ((pod.address, far.address), (pod.address6, far.address6)):
        must_be_limited(far, near, IN, f"to {near}")
        must_be_limited(pod, other, OUT, f"from {near}")
    assert pod.node.json("ip", "-j", "addr", "show", ifb(pod))[0]["addr_info"] == [], (
        "addresses of the ifb")
    pod.ip("addr add 10.32.9.9/32 dev eth0")
    traffic.ping(pod, far.address, 1, "-I", "10.32.9.9")
    assert pod.node.drop_counters()["drop_spoofed_by_pod"] > 0, (
        "the ifb leads past the source check")


def check_shown(node, far):
    assert "bandwidth: ingress 8 Mbit/s, egress 24 Mbit/s" in node.run("weftctl", "pods"), (
        "the list")
    assert [(p["ingress_bits_per_s"], p["egress_bits_per_s"])
            for p in node.agent.status("pods")["pods"]] == [(IN, OUT)], "the JSON"
    conflist = json.loads(node.run("cat", f"{CONF_DIR}/10-weft.conflist"))
    assert conflist["plugins"][0]["capabilities"]["bandwidth"], "the capability is not declared"
    assert (buckets(far), ifbs(far.node)) == ((None, None), []), "a pod without limits"


def check_extremes(node):
    """Returns the pods: an audit must find their limits as they should be."""
    slow = node.pod("slow").attach(config({"ingressRate": 8}))
    assert (buckets(slow)[0][0], ifb(slow) in ifbs(node)) == (8, False), "ingress alone"
    fast = node.pod("fast").attach(config({"egressRate": 10**11}))
    assert (buckets(fast)[0], buckets(fast)[1][0]) == (None, 10**11), "a rate above 32 bits"
    tight = node.pod("tight").attach(config({"ingressRate": IN, "ingressBurst": 1,
                                             "egressRate": IN, "egressBurst": 80000}))
    assert buckets(tight) == ((IN, 6100), (IN, 10000)), "bursts that are named"
    assert traffic.ping(tight, node.address, 10, "-s", 1400) is None, "a full frame"
    return slow, fast, tight


def check_verb(pod):
    """Leaves the pod without its filter."""
    asked = {**config(BOTH), "prevResult": pod.result}
    assert pod.cni("CHECK", asked) == (0, None), "CHECK"
    end = pod.host_end
    pod.node.run("tc", "filter", "del", "dev", end, "ingress")
    code, error = pod.cni("CHECK", asked)
    assert ("limit restored" in pod.node.agent.log_text() or  # an audit came first
            (code and f"the filter from {end}" in error["msg"])), (
        f"CHECK without the filter: {error}")


def wait_repairs(node, count):
    wait_until(lambda: node.agent.log_text().count("bandwidth limit restored") >= count or
               NotYet("not logged"), WAIT_S, f"repair {count}", [node.agent.process])


def check_repair(pod, far):
    """The kernel reports a change of the ifb. A new default route starts an audit for the rest."""
    node, wanted, end = pod.node, buckets(pod), pod.host_end
    audit = "; ip route add default dev lo metric 999; ip route del default dev lo metric 999"
    limit = IN // 320 + (80 << 10)
    for count, damage in enumerate((
            f"true{audit}",  # for the filter that check_verb has removed
            f"ip link del {ifb(pod)}",
            f"ip link set {ifb(pod)} down",
            f"tc qdisc del dev {end} root{audit}",
            f"tc qdisc change dev {end} root tbf rate {IN} burst 9m limit {limit}{audit}",
            f"tc qdisc replace dev {ifb(pod)} root pfifo{audit}",
            f"tc qdisc del dev {end} clsact{audit}"), 1):
        node.run("sh", "-ec", damage)
        wait_repairs(node, count)
        assert (buckets(pod), traffic.ping(pod, far.address, 10)) == (wanted, None), damage
    must_be_limited(pod, far.address, OUT, "after the repairs")
    assert node.agent.count("kernel", "repaired") == count, "repairs"


def restart(node):
    node.agent.start()
    node.agent.wait_ready()


def check_refusals(node):
    pod, before = node.pod("refused"), node.weft_links()
    for kind, module in (("ifb", "ifb"), ("tbf", "sch_tbf"), ("clsact", "sch_ingress"),
                         ("u32", "cls_u32"), ("mirred", "act_mirred")):
        node.run("ln", "-sfn", kind, "/tmp/unknown")
        code, error = pod.cni("ADD", config(BOTH))
        assert code and module in error["msg"].partition("modprobe")[2], f"without {kind}: {error}"
        assert node.weft_links() == before, f"links after an ADD without {kind}"
    node.run("rm", "/tmp/unknown")
    step(error["msg"])


def check_killed_in_add(node):
    """The agent dies just before the last message of the limits. The CNI program asks again."""
    pod = node.pod("cut")
    node.run("ln", "-s", "mirred", "/tmp/fatal")
    with node.popen(f"{TOOLS}/weft", env=pod.cni_env("ADD"), stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE, text=True) as shim:
        shim.stdin.write(json.dumps(config(BOTH)))
        shim.stdin.close()
        wait_until(lambda: not node.agent.alive, WAIT_S, "the agent's end")
        assert pod.link("eth0")["addr_info"] == [], "addresses of a pod without its limits"
        node.run("rm", "/tmp/fatal")
        restart(node)
        pod.result = json.load(shim.stdout)
    if shim.returncode:  # it did not wait that long
        pod.detach()
        pod.attach(config(BOTH))
    assert buckets(pod) == ((IN, IN // 80), (OUT, OUT // 80)), "the buckets after the retry"
    assert traffic.ping(pod, node.address, 10) is None, "the pod after the retry"
    return pod


def must_take_its_ifb(pod, what):
    assert ifb(pod) in ifbs(pod.node), f"no ifb before {what}"
    pod.detach()
    assert ifb(pod) not in ifbs(pod.node), f"{what} left the ifb"


def check_lost_records(node, kept, deleted):
    """An adopted pod keeps its limits; ifbs without a host veth go, and other links stay."""
    wanted = buckets(kept)
    node.agent.kill()
    must_take_its_ifb(deleted, "a DEL without the agent")
    node.run("rm", "/run/weft/pods.log")
    strays = {f"wb{number:012x}" for number in range(41)}  # an audit removes 8
    node.ip("\n".join(f"link add {name} type ifb" for name in (*strays, "wbeef")))
    restart(node)
    wait_until(lambda: not strays & set(ifbs(node)) or NotYet(ifbs(node)), WAIT_S, "stray ifbs")
    node.ip("link del wbeef")
    assert buckets(kept) == wanted, "the buckets of an adopted pod"
    must_take_its_ifb(kept, "the DEL of an adopted pod")


def check_reset(node):
    node.agent.stop()
    said = node.run(*CONFINE, f"{TOOLS}/weftd", "--reset=force", check=False).stderr
    assert "1 ifb link" in said, f"the reset says: {said}"
    assert node.weft_links() == [], "links after the reset"


class Nodes(dual.DualCluster):
    def start_agents(self, extra=()):
        node = self.nodes[0]
        skip_without_shaping(node)
        subprocess.run(["cc", "-shared", "-fPIC", "-o", f"{self.tools}/kinds.so",
                        f"{PROGRAM_SOURCES}/kinds.c"], check=True)
        node.agent.prefix = ("env", f"LD_PRELOAD={TOOLS}/kinds.so")
        node.agent.env = {"WEFT_CNI_CONF_DIR": CONF_DIR, "WEFT_CNI_BIN_DIR": CONF_DIR,
                          "WEFT_CNI_SHIM": f"{TOOLS}/weft"}
        super().start_agents(extra)


def test_bandwidth():
    with Nodes(2) as cluster:
        node, other = cluster.nodes
        pod, far = node.pod("limited").attach(config(BOTH)), other.pod("far").attach()
        servers = [traffic.start_server(place, "bulk", PORT) for place in (pod, far)]
        cluster.wait_connected()
        dual.reach(pod, far.address6)
        check_rates(pod, far)
        check_shown(node, far)
        slow, fast, tight = check_extremes(node)
        check_verb(pod)
        check_repair(pod, far)
        for server in servers:
            traffic.stop(server)
        check_refusals(node)
        cut = check_killed_in_add(node)
        must_take_its_ifb(cut, "a DEL")
        fast.remove_netns()
        wait_until(lambda: fast.host_end not in node.weft_links(), WAIT_S, "the namespace's end")
        must_take_its_ifb(fast, "the DEL of a dead namespace")
        slow.detach()
        check_lost_records(node, pod, tight)
        cut.attach(config(BOTH))
        check_reset(node)
