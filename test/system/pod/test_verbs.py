# SPDX-License-Identifier: Apache-2.0
"""CHECK and GC where Weft goes beyond the specification, and what an ADD may ask for. The rules
that hold for every plugin are in test/system/cni."""

import socket

import pytest

from wefttest import traffic
from wefttest.agent import stopped
from wefttest.pod import CONFIG, NEWEST
from wefttest.screens import masked_pods

pytestmark = pytest.mark.cores(0.25)

UNSUPPORTED, INVALID, TRY_LATER, BROKEN = 2, 7, 11, 100
MAC = "02:11:22:33:44:55"
ANNOTATIONS = "io.kubernetes.cri.pod-annotations"
DAMAGES = {
    "link-down": "link set eth0 down",
    "no-address": "addr flush dev eth0",
    "address-on-lo": "addr flush dev eth0\naddr add {} dev lo\naddr add 192.0.2.9 dev eth0",
    "no-route": "route del default",
    "route-elsewhere": """route del default
                          link add other up type veth
                          link set veth0 up
                          route add 192.0.2.0/24 via 192.0.2.1 dev other onlink""",
    "other-mac": f"link set eth0 address {MAC}",
    "renamed": "link set eth0 down\nlink set eth0 name eth7",
}
# What other plugins and KubeVirt do to a pod on purpose.
REARRANGEMENTS = {
    "address-on-a-bridge": """link set eth0 down
                              link set eth0 name eth0-nic
                              addr flush dev eth0-nic
                              link add eth0 type bridge
                              addr add {} dev eth0
                              link set eth0-nic master eth0 up""",
    "another-table": "route del default\nroute add default via 169.254.1.1 dev eth0 table 100",
    "no-gateway": "route del default\nroute add default dev eth0",
}


def check_error(pod, result=None, **changed):
    config = {**CONFIG, "prevResult": result or pod.result}
    return masked_pods(pod.cni_refusal("CHECK", BROKEN, config, **changed))


@pytest.mark.parametrize("damage", DAMAGES)
def test_check_names_the_damage(pod, screen, damage):
    assert pod.attach().check() == (0, None)
    pod.ip(DAMAGES[damage].format(pod.address))
    screen(check_error(pod))


@pytest.mark.parametrize("change", REARRANGEMENTS)
def test_check_accepts_a_rearranged_pod(pod, change):
    pod.attach().ip(REARRANGEMENTS[change].format(pod.address))
    assert pod.check() == (0, None)


def test_check_needs_no_mac_in_the_result(pod):
    for interface in pod.attach().result["interfaces"]:
        del interface["mac"]
    assert pod.check() == (0, None)


def test_check_notices_a_mix_up_of_pods(node, pod, screen):
    other = node.pod("other").attach()
    screen(check_error(pod.attach(), CNI_NETNS=other.path), "namespace")
    screen(check_error(pod, other.result), "result")


def test_check_notices_a_link_that_was_taken_out(node, pod, screen):
    pod.attach().ip(f"""link set eth0 down
                        link set eth0 name robbed
                        link set robbed netns {node.holder.pid}""")
    screen(check_error(pod, CNI_NETNS=node.pod("empty").path))


@pytest.mark.parametrize("action", ["prohibit", "table 100"])
def test_check_asks_the_node_for_its_route(node, pod, screen, action):
    """The agent would repair a changed route at once, but leaves rules alone."""
    node.ip(f"""route replace default dev eth0 table 100
                rule add to {pod.attach().address} {action}""")
    screen(check_error(pod))
    node.ip(f"rule del to {pod.address} {action}")


def test_check_accepts_a_pod_that_serves_a_guest(pod, screen):
    """Such a pod has a packet socket and no address. tcpdump has only the socket."""
    with traffic.inside(pod.attach()):
        guest = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    with guest:
        pod.ip("route del default")
        screen(check_error(pod), "no route")
        pod.ip("addr flush dev eth0")
        assert pod.check() == (0, None)
        pod.ip("link set eth0 down")
        screen(check_error(pod), "link down")


def test_check_needs_no_agent(node, pod, screen):
    pod.attach()
    with stopped(node.agent):
        assert pod.check() == (0, None)
    node.agent.kill()
    assert pod.check() == (0, None)
    pod.ip("link set eth0 down")
    screen(check_error(pod))
    node.agent.restart()


def test_gc_knows_the_pods_of_its_network_after_a_restart(node, pod, screen):
    def gc(valid):
        return {**NEWEST, "name": "tidy", "cni.dev/valid-attachments": valid}
    no_pod = {"CNI_CONTAINERID": "", "CNI_NETNS": "", "CNI_IFNAME": ""}
    pod.attach()  # of another network
    alive, stale = (node.pod(name).attach({**CONFIG, "name": "tidy"}) for name in ("a", "b"))
    valid = {"containerID": alive.container_id, "ifname": "eth0"}
    before = set(node.weft_links())
    node.agent.kill()
    pod.cni_refusal("GC", TRY_LATER, gc([]), **no_pod)
    node.agent.restart()

    screen(pod.cni_refusal("GC", INVALID, gc([valid, {"containerID": 7}]), **no_pod))
    assert pod.cni("GC", gc(None), **no_pod) == (0, None)
    assert set(node.weft_links()) == before
    assert pod.cni("GC", gc([valid]), **no_pod) == (0, None)
    assert set(node.weft_links()) == before - {stale.host_end}
    listed = [one["ip"] for one in node.agent.status("pods")["pods"]]
    assert alive.address in listed and stale.address not in listed


def test_add_takes_a_mac_and_dns(node, pod, far):
    dns = {"Servers": ["10.96.0.10"], "Searches": ["svc"], "Options": None}
    pod.attach({**CONFIG, "runtimeConfig": {ANNOTATIONS: {"weft/mac": MAC}, "dns": dns}})
    assert pod.result["dns"] == {"nameservers": ["10.96.0.10"], "search": ["svc"]}
    assert pod.link("eth0")["address"] == MAC
    node.agent.restart(kill=True)
    assert [one["mac"] for one in node.agent.status("pods")["pods"]
            if one["ip"] == pod.address] == [MAC]
    assert traffic.ping(far, pod.address) is None


@pytest.mark.parametrize("named, more, code", [
    ("runtimeConfig.aliases", {"runtimeConfig": {"aliases": ["db"]}}, UNSUPPORTED),
    ("ipam.subnet", {"ipam": {"subnet": "10.9.0.0/16"}}, UNSUPPORTED),
    ("ipam.addresses", {"ipam": {"addresses": [{"address": "a"}]}}, UNSUPPORTED),
    ("mtu", {"mtu": 1200}, UNSUPPORTED),
    ("dns.example", {"dns": {"nameservers": ["dns.example"]}}, INVALID)])
def test_add_names_what_it_cannot_do(pod, named, more, code):
    assert named in pod.cni_refusal("ADD", code, {**CONFIG, **more})


@pytest.mark.parametrize("value", ["\0", "<" * (2 << 20)], ids=["nul", "long"])
def test_no_annotation_prevents_del(node, pod, value):
    config = {**CONFIG, "runtimeConfig": {ANNOTATIONS: {"a": value}}}
    assert pod.attach().cni("DEL", config) == (0, None)
    assert pod.host_end not in node.weft_links()
