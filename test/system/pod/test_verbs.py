# SPDX-License-Identifier: Apache-2.0
"""CHECK and GC where Weft goes beyond the specification, and what an ADD may ask for: a MAC, DNS,
no default route. The rules that hold for every plugin are in test/tools/cni-contract."""

import json
import signal
from subprocess import PIPE

import pytest

from wefttest import Cluster, step, traffic
from wefttest.layout import OUTSIDE, TOOLS
from wefttest.pod import CONFIG
from wefttest.shared.pod_second import address_of, be_strict, must_reach, rules, way_to

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

MAC = "02:11:22:33:44:55"
ANNOTATIONS = "io.kubernetes.cri.pod-annotations"
HOLD_PACKET_SOCKET = ("import socket, sys; s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW); "
                      "print('ready', flush=True); sys.stdin.read()")


def must_fail(answer, code, words):
    _, error = answer
    assert error and error.get("code") == code and words in error["msg"], (
        f"expected {code} and {words!r}: {answer}")


def check_from_the_node(node, pod):
    """The agent would repair a changed route at once, but leaves rules alone."""
    node.ip("route add default dev eth0 table 100")
    for action in ("prohibit", "table 100"):
        node.ip(f"rule add to {pod.address} {action}")
        must_fail(pod.check(), 100, f"the node does not route {pod.address}")
        node.ip(f"rule del to {pod.address} {action}")
    robbed = node.pod("robbed").attach()
    robbed.ip(f"link set eth0 down\nlink set eth0 name robbed\n"
              f"link set robbed netns {node.holder.pid}")
    must_fail(robbed.check(CNI_NETNS=node.pod("empty").path), 100, "another network namespace")


def check_check(node):
    for number, (damage, words) in enumerate((
            ("link set eth0 down", "has its link down"),
            ("addr flush dev eth0", "has lost its IPv4 address"),
            ("addr flush dev eth0\naddr add {} dev lo\naddr add 192.0.2.9 dev eth0",
             "has lost its IPv4 address"),
            ("route del default", "has no IPv4 route"),
            ("route del default\nlink add other up type veth\nlink set veth0 up\n"
             "route add 192.0.2.0/24 via 192.0.2.1 dev other onlink", "has no IPv4 route"),
            (f"link set eth0 address {MAC}", f"has the MAC {MAC}"),
            ("link set eth0 down\nlink set eth0 name eth7", "was renamed to eth7"))):
        pod = node.pod(f"sick{number}").attach()
        assert pod.check() == (0, None), "CHECK of a new pod"
        pod.ip(damage.format(pod.address))
        must_fail(pod.check(), 100, words)
    pod, other = node.pod("sound").attach(), node.pod("other").attach()
    must_fail(pod.check(CNI_NETNS=other.path), 100, "another network namespace")
    must_fail(pod.cni("CHECK", {**CONFIG, "prevResult": other.result}), 100, "does not list")
    check_from_the_node(node, pod)
    guest = other.popen("python3", "-c", HOLD_PACKET_SOCKET, stdin=PIPE, stdout=PIPE)
    guest.stdout.readline()
    other.ip("route del default")
    must_fail(other.check(), 100, "has no IPv4 route")  # tcpdump is no guest
    other.ip("addr flush dev eth0")
    assert other.check() == (0, None), "CHECK of a pod that serves a guest"
    other.ip("link set eth0 down")
    must_fail(other.check(), 100, "has its link down")
    guest.communicate()
    other = node.pod("kubevirt").attach()
    other.ip(f"""link set eth0 down
                 link set eth0 name eth0-nic
                 addr flush dev eth0-nic
                 link add eth0 type bridge
                 addr add {other.address} dev eth0
                 link set eth0-nic master eth0 up""")
    assert other.check() == (0, None), "CHECK of a pod whose address is on another link"
    other = node.pod("sbr").attach()
    other.ip("route del default\nroute add default via 169.254.1.1 dev eth0 table 100")
    assert other.check() == (0, None), "CHECK of a pod whose routes are in another table"
    other.ip("route flush table 100\nroute add default dev eth0")
    for interface in other.result["interfaces"]:
        del interface["mac"]
    assert other.check() == (0, None), "CHECK without a gateway, and without a MAC in prevResult"
    step("CHECK looks into the pod")

    node.agent.process.send_signal(signal.SIGSTOP)
    assert pod.check() == (0, None), "CHECK with a hung agent"
    node.agent.kill()
    assert pod.check() == (0, None), "CHECK without an agent"
    must_fail(node.pods["sick0"].check(), 100, "its link is down")
    restart(node)
    step("CHECK without an agent")


def restart(node):
    node.agent.start(*node.agent.options)
    node.agent.wait_ready()


def collect(pod, valid):
    config = {**CONFIG, "cniVersion": "1.1.0", "name": "tidy", "cni.dev/valid-attachments": valid}
    return pod.cni("GC", config, CNI_CONTAINERID="", CNI_NETNS="", CNI_IFNAME="")


def check_gc(node):
    config = {**CONFIG, "name": "tidy"}
    kept, stale = (node.pod(name).attach(config) for name in ("kept", "stale"))
    before = set(node.weft_links())
    node.agent.kill()
    must_fail(collect(kept, []), 11, "not running")
    restart(node)
    valid = {"containerID": kept.container_id, "ifname": "eth0"}
    must_fail(collect(kept, [valid, {"containerID": 7}]), 7, "entry 2")
    assert (collect(kept, None), set(node.weft_links())) == ((0, None), before), "after null"
    assert collect(kept, [valid]) == (0, None), "GC"
    assert set(node.weft_links()) == before - {stale.host_end}, "links after GC"
    listed = [pod["ip"] for pod in node.agent.status("pods")["pods"]]
    assert kept.address in listed and stale.address not in listed, f"records after GC: {listed}"
    step("GC knows its network's pods after a restart")


def check_wishes(node, far):
    dns = {"Servers": ["10.96.0.10"], "Searches": ["svc"], "Options": None}
    pod = node.pod("wishes").attach(
        {**CONFIG, "runtimeConfig": {ANNOTATIONS: {"weft/mac": MAC}, "dns": dns}})
    assert pod.result["dns"] == {"nameservers": ["10.96.0.10"], "search": ["svc"]}, "dns"
    assert pod.link("eth0")["address"] == MAC, "the MAC"
    node.agent.kill()
    restart(node)
    assert ([p["mac"] for p in node.agent.status("pods")["pods"] if p["ip"] == pod.address] ==
            [MAC]), "the MAC after a restart"
    traffic.assert_all_answer([(far, pod.address, pod.name)])
    for more, code, words in (({"runtimeConfig": {"aliases": ["db"]}}, 2, "runtimeConfig.aliases"),
                              ({"ipam": {"subnet": "10.9.0.0/16"}}, 2, "ipam.subnet"),
                              ({"mtu": 1200}, 2, "mtu cannot"),
                              ({"ipam": {"addresses": [{"address": "a"}]}}, 2, "ipam.addresses"),
                              ({"dns": {"nameservers": ["dns.example"]}}, 7, "not an address")):
        must_fail(pod.cni("ADD", {**CONFIG, **more}, CNI_IFNAME="net1"), code, words)
    step("a MAC, DNS, and what is refused")

    for name, value in (("nul", "\0"), ("long", "<" * (2 << 20))):
        pod = node.pod(name).attach()
        config = {**CONFIG, "runtimeConfig": {ANNOTATIONS: {"a": value}}}
        done = node.run(f"{TOOLS}/weft", stdin=json.dumps(config), env=pod.cni_env("DEL"),
                        check=False)
        assert done.returncode == 0 and pod.host_end not in node.weft_links(), (
            f"DEL with a {name} annotation: {done.stdout}")
    step("no annotation keeps a pod from being deleted")


def check_secondary(cluster, far):
    pod = cluster.nodes[0].pod("secondary")
    be_strict(pod)
    config = {**CONFIG, "name": "storage", "defaultRoute": False}
    for name in ("net1", "net2"):
        code, result = pod.cni("ADD", config, CNI_IFNAME=name)
        assert ((code, [route["dst"] for route in result.get("routes", [])]) ==
                (0, ["10.32.0.0/12"])), f"the routes of {result}"
        assert pod.cni("CHECK", {**config, "prevResult": result}, CNI_IFNAME=name) == (0, None), (
            "CHECK")
    assert pod.run("ip", "route", "show", "default").strip() == "", "default routes"
    assert traffic.ping(pod, far.address) is None, "no answer over net1"
    pod.attach()
    assert [way_to(pod, to) for to in (OUTSIDE, far.address)] == ["eth0"] * 2, "the ways out"
    for name in ("net1", "net2"):
        assert traffic.ping(far, address_of(pod, name)) is None, f"{name} does not answer"
    must_reach(cluster, far, pod, "eth0")
    pod = cluster.nodes[0].pod("primary").attach()
    assert pod.cni("ADD", config, CNI_IFNAME="net1")[0] == 0, "ADD beside Weft's eth0"
    for name in ("eth0", "net1"):
        must_reach(cluster, far, pod, name)
    ports = {"portMappings": [{"hostPort": 9091, "containerPort": 53, "protocol": "udp"}]}
    code, error = pod.cni("ADD", {**CONFIG, "runtimeConfig": ports}, CNI_IFNAME="net2")
    assert code and "9091/udp needs the default route" in error["msg"], f"UDP on net2: {error}"
    before = rules(pod)
    assert pod.cni("DEL", config, CNI_IFNAME="net1")[0] == 0, "DEL"
    code, result = pod.cni("ADD", config, CNI_IFNAME="net1")
    assert code == 0, "ADD again"
    assert (len(rules(pod)), way_to(pod, far.address)) == (len(before), "eth0"), "rules and way"
    pod.detach()
    assert traffic.ping(pod, far.address) is None, "no answer without eth0"
    pod.attach()
    pod.ip("route flush table all dev net1 proto 87")
    code, error = pod.cni("CHECK", {**config, "prevResult": result}, CNI_IFNAME="net1")
    assert code and "no IPv4 route" in error["msg"], f"CHECK of net1 without routes: {error}"
    step("second networks without a default route")


def test_verbs():
    with Cluster(2) as cluster:
        node, far = cluster.nodes[0], cluster.nodes[1].pod("far").attach()
        cluster.wait_connected()
        check_secondary(cluster, far)
        check_check(node)
        check_gc(node)
        check_wishes(node, far)
