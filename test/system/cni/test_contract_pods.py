# SPDX-License-Identifier: Apache-2.0
"""The CNI contract about a pod's life: ADD, CHECK, DEL and GC. conftest.py explains the marks."""

import copy
import json
import os
import select
import signal
import subprocess
import time

import pytest

from wefttest import wait_until
from wefttest.cni.lab import SETTLE_S, ip, link_names

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

VALID = "cni.dev/valid-attachments"
COLLECTED = "contract-gc"  # a network of our own, so that GC removes nobody else's pods
OTHER_MAC = "02:00:5e:10:00:09"


def assert_reaches(sender, receiver):
    """With one datagram, which nobody repeats."""
    with sender.socket() as out, receiver.socket() as into:
        into.bind((receiver.address, 0))
        out.sendto(b"first", into.getsockname())
        assert select.select([into], [], [], SETTLE_S)[0], (
            f"a datagram from {sender.address} does not reach {receiver.address}")


def host_veth(pod):
    """The other end of a veth."""
    peer = pod.link().get("link_index")
    listed = [entry["name"] for entry in pod.result["interfaces"] if not entry.get("sandbox")]
    for link in ip("link show type veth"):
        if link["ifindex"] == peer and link["ifname"] in listed:
            return link["ifname"]
    pytest.fail("the pod's interface is no veth with its other end in the result")


# ---- ADD

@pytest.mark.spec("PREV1")
@pytest.mark.deviates("bridge", "are dropped", "it writes a result of its own")
def test_previous_result_of_add(lab):
    """ADD does not drop a prevResult: its interfaces and addresses are in the result. The
    specification asks for that; a refusal with code 7 passes too, because it loses nothing."""
    pod = lab.pod()
    pod.ip("link add net0 type veth peer name other", "addr add 192.0.2.9/24 dev net0")
    interface, address = {"name": "net0", "sandbox": pod.path}, "192.0.2.9/24"
    answer = lab.call("ADD", pod, prevResult={
        "cniVersion": lab.version, "interfaces": [interface],
        "ips": [{"version": "4", "address": address, "interface": 0}]})
    if answer.status != 0:
        answer.fails(7)
        return
    result = answer.object()
    kept = [result["interfaces"][e["interface"]] for e in result["ips"] if e["address"] == address]
    assert kept == [interface], f"net0 and its address are dropped; {answer}"


@pytest.mark.spec("ADD2")
def test_name_is_taken(lab):
    """ADD fails if the pod has an interface of that name, and leaves the interface as it is."""
    pod = lab.pod()
    pod.ip("link add eth0 type veth peer name other", "addr add 192.0.2.9/24 dev eth0")
    before = pod.state()
    lab.call("ADD", pod).fails()
    assert pod.state() == before, "ADD fails, and changes the other eth0"
    assert not lab.new_links(), f"ADD fails, and leaves {lab.new_links()}"
    pod.ip("link del eth0")
    lab.call("DEL", pod).succeeds()
    lab.attach(pod)


def add_twice(lab):
    first, second = lab.attach(), lab.pod()
    second.id, before = first.id, (first.state(), link_names())
    lab.call("ADD", first).fails()
    lab.call("ADD", second).fails()
    return first, second, before


@pytest.mark.convention("ADD3")
def test_second_add(lab):
    """A second ADD for one container id and interface name fails, in the same namespace or in
    another. The first attachment stays as it is."""
    first, _, before = add_twice(lab)
    assert first.state() == before[0], "the second ADD fails, and changes the first eth0"


@pytest.mark.convention("ADD5")
@pytest.mark.deviates("bridge", "leaves its interface", "it leaves the veth to the runtime's DEL")
def test_failed_add_is_undone(lab):
    """An ADD that fails late, here as a duplicate, leaves no interface."""
    _, second, before = add_twice(lab)
    assert not second.has() and link_names() == before[1], "ADD fails, and leaves its interface"


@pytest.mark.convention("ADD4 ADD9")
def test_first_packet(lab):
    """When ADD returns, the link has a carrier, no address is tentative, and the first packet
    arrives in both directions."""
    old, new = lab.attach(), lab.attach()
    assert_reaches(new, old)
    assert_reaches(old, lab.attach())
    link = lab.attach().link()
    assert "LOWER_UP" in link["flags"]
    assert not [a for a in link["addr_info"] if a.get("tentative") and a["scope"] == "global"], (
        f"eth0 has {link['addr_info']}")


@pytest.mark.convention("ADD7")
def test_two_interfaces_at_once(lab):
    """containerd adds all networks of a pod at once. Two interfaces of one container are two
    attachments, and DEL of one leaves the other."""
    pod = lab.pod()
    first, second = (answer.succeeds().object() for answer in lab.at_once(
        "ADD", [(pod, {"CNI_IFNAME": name}) for name in ("eth0", "eth1")]))
    assert first["ips"][0]["address"] != second["ips"][0]["address"], "both have one address"
    before = pod.state()
    lab.call("DEL", pod, {"CNI_IFNAME": "eth1"}).succeeds()
    assert not pod.has("eth1") and pod.state() == before, "DEL of eth1 does not remove just eth1"


@pytest.mark.spec("ADD8 ORD2")
def test_many_pods_at_once(lab):
    """Calls for different containers may run at once. No address is given twice."""
    calls = [(lab.pod(), None) for _ in range(12)]
    given = [entry["address"] for answer in lab.at_once("ADD", calls)
             for entry in answer.succeeds().object()["ips"]]
    assert len(set(given)) == len(given)
    for answer in lab.at_once("DEL", calls):
        answer.succeeds()
    assert not any(pod.has() for pod, _ in calls), "a pod has eth0 after DEL"


@pytest.mark.convention("ADD10")
def test_loopback_is_the_runtimes(lab):
    """ADD works with the loopback down, as in all other tests, and with it up. It stays up."""
    pod = lab.pod()
    pod.ip("link set lo up")
    assert "UP" in lab.attach(pod).link("lo")["flags"], "lo is down after ADD"


@pytest.mark.convention("ORD4")
def test_cache_is_the_runtimes(lab):
    """The plugin does not write to libcni's cache, /var/lib/cni/results."""
    pod, cache = lab.attach(), "/var/lib/cni/results"
    found = [name for name in os.listdir(cache) if pod.id in name] if os.path.isdir(cache) else []
    assert not found, f"the cache has {found}"


@pytest.mark.convention("ORD5")
def test_user_namespace(lab):
    """The pod's network namespace may belong to another user namespace."""
    with subprocess.Popen(["unshare", "--user", "--net", "sh", "-c", "echo; exec cat"],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        if not holder.stdout.readline():
            pytest.skip("this kernel makes no user namespace")
        pod = lab.pod(f"/proc/{holder.pid}/ns/net")
    assert_reaches(lab.attach(pod), lab.attach())


# ---- DEL

@pytest.mark.spec("DEL1 DEL6")
def test_del_and_again(lab):
    """DEL removes the interface, releases the attachment and prints nothing. It may be repeated:
    containerd does so twice, without namespace and prevResult."""
    pod = lab.attach()
    lab.call("DEL", pod, prevResult=pod.result).is_silent()
    assert not pod.has(), "the pod has eth0 after DEL"
    for env in ({}, {"CNI_NETNS": ""}, {"CNI_NETNS": None}):
        lab.call("DEL", pod, env).is_silent()
    lab.assert_released(pod)


@pytest.mark.spec("PREV4 DEL7")
@pytest.mark.parametrize("keys", [{}, {"prevResult": None}, {"prevResult": {}}])
def test_del_without_previous_result(lab, keys):
    """DEL works if prevResult is absent, null or empty, as after a chain that broke off."""
    pod = lab.attach()
    lab.call("DEL", pod, stdin=json.dumps({**lab.config(), **keys}).encode()).succeeds()
    assert not pod.has(), f"DEL with {keys} leaves eth0"


@pytest.mark.convention("PREV6")
def test_previous_result_is_a_hint(lab):
    """Container id and interface name say what DEL removes, whatever prevResult says."""
    pod, other = lab.attach(), lab.attach()
    before = other.state()
    lab.call("DEL", pod, prevResult=other.result).succeeds()
    assert not pod.has() and other.state() == before, "DEL goes by another pod's prevResult"
    lab.call("ADD", lab.pod(), {"CNI_CONTAINERID": other.id}).fails()


@pytest.mark.spec("DEL2 DEL10")
@pytest.mark.parametrize("env", [{}, {"CNI_NETNS": ""}])
def test_namespace_is_gone(lab, env):
    """DEL succeeds and releases the attachment if the namespace is gone, as after a reboot. Its
    path is then empty or leads nowhere."""
    pod = lab.attach()
    pod.remove()
    lab.call("DEL", pod, env, prevResult=pod.result).succeeds()
    lab.assert_released(pod)


@pytest.mark.convention("DEL2 ENV8")
@pytest.mark.deviates("bridge", "unknown FS magic", "only a missing path counts as gone")
def test_namespace_is_a_file(lab):
    """For DEL a plain file, which is what an unmounted namespace leaves, is a namespace that is
    gone."""
    pod = lab.attach()
    pod.remove()
    lab.call("DEL", pod, {"CNI_NETNS": lab.plugin}).succeeds()
    lab.assert_released(pod)


@pytest.mark.convention("DEL2")
@pytest.mark.deviates("bridge", "has eth0 after DEL", "it finds the veth only from inside the pod")
def test_namespace_is_not_named(lab):
    """DEL without CNI_NETNS removes the interface of a namespace that still lives. Else the pod
    would keep an address that is free."""
    pod = lab.attach()
    lab.call("DEL", pod, {"CNI_NETNS": ""}).succeeds()
    assert not pod.has(), "the pod has eth0 after DEL"


@pytest.mark.spec("DEL1")
def test_interface_is_gone(lab):
    """DEL succeeds and releases the attachment if somebody has deleted the interface."""
    pod = lab.attach()
    pod.ip("link del eth0")
    lab.call("DEL", pod, prevResult=pod.result).succeeds()
    lab.assert_released(pod)


@pytest.mark.convention("DEL2")
@pytest.mark.deviates("bridge", "has the interface after DEL", "it finds the veth only by its name")
def test_interface_is_renamed(lab):
    """DEL removes the interface also if the pod has renamed it."""
    pod = lab.attach()
    pod.ip("link set eth0 down", "link set eth0 name other")
    lab.call("DEL", pod, prevResult=pod.result).succeeds()
    assert not pod.has("other"), "the pod has the interface after DEL"


@pytest.mark.convention("DEL3")
@pytest.mark.deviates("bridge", "another container's eth0", "it finds the veth only by its name")
def test_namespace_is_anothers(lab):
    """A late DEL may name a path that is now another container's. That one keeps its eth0."""
    pod = lab.attach()
    before = pod.state()
    lab.call("DEL", pod, {"CNI_CONTAINERID": "long-gone"}).succeeds()
    assert pod.has() and pod.state() == before, "DEL removes another container's eth0"


@pytest.mark.spec("DEL3 DEL4 ADD5")
def test_del_without_add(lab):
    """DEL succeeds for a container that the plugin has never seen, and after an ADD that failed."""
    pod = lab.pod()
    lab.call("DEL", pod).succeeds()
    lab.call("ADD", pod, {"CNI_NETNS": pod.path + "-none"}).fails()
    lab.call("DEL", pod).succeeds()


@pytest.mark.convention("DEL4 DEL5 ENV18")
def test_del_after_killed_add(lab):
    """Runtimes end a slow ADD with SIGKILL, and send DEL at once. Nothing of that ADD remains, or
    comes true later. The kills are spread over the time that an ADD takes."""
    pod, begun = lab.pod(), time.monotonic()
    lab.attach(pod)
    took = time.monotonic() - begun
    lab.call("DEL", pod).succeeds()
    for eighths in range(8):
        process = lab.feed(lab.start("ADD", pod))
        select.select([process.stdout], [], [], took * eighths / 8)
        os.killpg(process.pid, signal.SIGKILL)
        lab.finish(process, "ADD")
        lab.call("DEL", pod).succeeds()
        assert not pod.has(), "the pod has eth0 after a killed ADD and its DEL"
    lab.assert_released(pod)


@pytest.mark.convention("DEL8")
def test_add_right_after_del(lab):
    """When DEL returns, the same interface can be made again, as 'podman network reload' does."""
    pod, other = lab.attach(), lab.attach()
    for _ in range(3):
        lab.call("DEL", pod).succeeds()
        lab.attach(pod)
    assert_reaches(pod, other)


@pytest.mark.convention("ORD3")
@pytest.mark.deviates("bridge", "not released", "host-local files addresses by network name")
def test_configuration_has_changed(lab):
    """containerd sends DEL with today's configuration. The attachment is released also if the
    network has another name by then."""
    pod = lab.attach()
    lab.call("DEL", pod, name="contract-renamed", prevResult=pod.result).succeeds()
    assert not pod.has(), "the pod has eth0 after DEL"
    lab.assert_released(pod)


# ---- CHECK

@pytest.mark.spec("CHK1 CHK4 PREV5")
def test_check_right_after_add(lab):
    """CHECK succeeds and prints nothing right after ADD, which is when CRI-O sends it. CHECK and
    DEL read prevResult in the configuration's version."""
    for version in lab.since("0.4.0"):
        pod = lab.attach(cniVersion=version)
        lab.check(pod, cniVersion=version).is_silent()
        lab.call("DEL", pod, cniVersion=version, prevResult=pod.result).succeeds()


@pytest.mark.convention("PREV5")
def test_previous_result_without_version(lab):
    """A prevResult without a cniVersion is in the configuration's."""
    pod = lab.attach()
    pod.result.pop("cniVersion")
    lab.check(pod).succeeds()


@pytest.mark.convention("PREV3")
@pytest.mark.deviates("bridge", "Required prevResult missing", "it says so with code 999")
def test_check_needs_previous_result(lab):
    """CHECK without prevResult gets code 7."""
    lab.check(lab.attach(), prevResult=None).fails(7)


def assert_check_notices(lab, what, damage):
    pod = lab.attach()
    lab.check(pod).succeeds()
    damage(pod)
    answer = lab.check(pod)
    assert answer.status != 0, f"CHECK succeeds after {what}"
    answer.fails()


def assert_check_notices_in_pod(lab, *commands):
    assert_check_notices(lab, f"'ip {commands[-1]}' in the pod", lambda pod: pod.ip(*commands))


@pytest.mark.spec("CHK2")
def test_check_finds_no_interface(lab):
    """CHECK fails if the interface is deleted or renamed, and after DEL."""
    assert_check_notices_in_pod(lab, "link del eth0")
    assert_check_notices_in_pod(lab, "link set eth0 down", "link set eth0 name other")
    assert_check_notices(lab, "DEL", lambda pod: lab.call("DEL", pod).succeeds())


@pytest.mark.spec("CHK2")
def test_check_finds_interface_down(lab):
    """CHECK fails if the interface is down."""
    assert_check_notices_in_pod(lab, "link set eth0 down")


@pytest.mark.spec("CHK2")
def test_check_finds_no_address(lab):
    """CHECK fails if the interface has another address in place of the result's."""
    def replace(pod):
        pod.ip("addr add 192.0.2.9/32 dev eth0",
               f"addr del {pod.result['ips'][0]['address']} dev eth0")
    assert_check_notices(lab, "the address is replaced", replace)


@pytest.mark.spec("CHK2")
def test_check_finds_no_routes(lab):
    """CHECK fails if the result's routes are gone."""
    def flush(pod):
        assert pod.result["routes"]
        pod.ip("route flush dev eth0", *(f"route del {route['dst']}" for route in
                                         pod.result["routes"] if ":" in route["dst"]))
    assert_check_notices(lab, "the routes are deleted", flush)


@pytest.mark.spec("CHK2")
def test_check_finds_another_mac(lab):
    """CHECK fails if the interface's MAC is not the one in prevResult."""
    assert_check_notices_in_pod(lab, f"link set eth0 address {OTHER_MAC}")


@pytest.mark.spec("CHK2")
@pytest.mark.deviates("bridge", "succeeds", "it does not look at the state of the host veth")
def test_check_finds_host_veth_down(lab):
    """CHECK does not succeed while the veth's end on the node is down. A plugin may repair it."""
    pod = lab.attach()
    name = host_veth(pod)
    ip(f"link set {name} down")
    assert lab.check(pod).status != 0 or "UP" in ip(f"link show {name}")[0]["flags"], (
        "CHECK succeeds while the host veth is down")


@pytest.mark.spec("CHK3 PREV3")
def test_check_allows_a_chain(lab):
    """Later plugins may change MAC and MTU, and add routes and interfaces. prevResult is then the
    last plugin's, and CHECK succeeds."""
    pod = lab.attach()
    pod.ip(f"link set eth0 address {OTHER_MAC} mtu 1300", "route add 198.51.100.0/24 dev eth0",
           "link add net1 up type veth peer name other")
    result = copy.deepcopy(pod.result)
    for entry in result["interfaces"]:
        if entry.get("sandbox"):
            entry.update(mac=OTHER_MAC, **({"mtu": 1300} if "mtu" in entry else {}))
    result["interfaces"].append({"name": "net1", "sandbox": pod.path})
    result["routes"] = [*(result.get("routes") or []), {"dst": "198.51.100.0/24"}]
    lab.check(pod, prevResult=result).succeeds()


# ---- GC

def collectable(lab, count):
    return [lab.attach(name=COLLECTED) for _ in range(count)]


def listed(pod, ifname="eth0"):
    return {"containerID": pod.id, "ifname": ifname}


def collect(lab, keys):
    return lab.call("GC", stdin=json.dumps({**lab.config(name=COLLECTED), **keys}).encode())


@pytest.mark.spec("GC1 GC2")
@pytest.mark.needs("1.1.0")
def test_gc_releases_what_is_not_listed(lab):
    """GC prints nothing, and releases its network's attachments that are not listed, by container
    id and interface name. Listed ones stay, and so do those of other networks."""
    valid, stale, misnamed = collectable(lab, 3)
    foreign = lab.attach()
    before = valid.state(), foreign.state()
    stale.remove()
    misnamed.remove()
    collect(lab, {VALID: [listed(valid), listed(misnamed, "eth1")]}).is_silent()
    assert (valid.state(), foreign.state()) == before, "GC changes a pod that is to stay"
    lab.check(valid, name=COLLECTED).succeeds()
    lab.check(foreign).succeeds()
    for pod in (stale, misnamed):
        lab.assert_released(pod, name=COLLECTED)


@pytest.mark.convention("GC3 GC4")
@pytest.mark.needs("1.1.0")
def test_gc_with_an_empty_list(lab):
    """With an empty list no attachment is valid. GC removes an interface as DEL does, also from a
    namespace that lives."""
    pods = collectable(lab, 2)
    collect(lab, {VALID: []}).is_silent()
    assert not any(pod.has() for pod in pods), "a pod has eth0 after GC"


@pytest.mark.convention("GC3")
@pytest.mark.needs("1.1.0")
@pytest.mark.deviates("weft", "has eth0 after GC", "`null` frees only")
def test_gc_with_null(lab):
    """null is an empty list: Go writes one so."""
    pod, = collectable(lab, 1)
    collect(lab, {VALID: None}).is_silent()
    assert not pod.has(), "the pod has eth0 after GC"


@pytest.mark.convention("GC3")
@pytest.mark.needs("1.1.0")
def test_gc_with_null_and_dead_pods(lab):
    """GC with null releases at least the attachments whose namespace is gone, once the plugin has
    noticed that."""
    pod, = collectable(lab, 1)
    pod.remove()
    lab.wait_no_new_links()
    wait_until(lambda: collect(lab, {VALID: None}).succeeds() and not lab.recorded([pod]),
               SETTLE_S, "the end of the record")
    lab.assert_released(pod, name=COLLECTED)


@pytest.mark.convention("GC3")
@pytest.mark.needs("1.1.0")
def test_gc_without_a_list(lab):
    """GC removes nothing if the list is absent, as from cnitool, or cannot be read."""
    pod, = collectable(lab, 1)
    for keys in ({}, {VALID: "all"}, {VALID: [{"containerID": 1, "ifname": "eth0"}]}):
        collect(lab, keys)
        assert pod.has(), f"GC with {keys} removes the pod"


@pytest.mark.convention("GC1")
@pytest.mark.needs("1.1.0")
def test_gc_with_the_older_key(lab):
    """libcni also sends the list as cni.dev/attachments. That key counts if the other is absent."""
    valid, stale = collectable(lab, 2)
    collect(lab, {VALID: [listed(valid), listed(stale)], "cni.dev/attachments": []}).is_silent()
    assert valid.has() and stale.has(), "the older key wins over the newer"
    collect(lab, {"cni.dev/attachments": [listed(valid)]}).is_silent()
    assert valid.has() and not stale.has(), "GC does not go by the older key"
