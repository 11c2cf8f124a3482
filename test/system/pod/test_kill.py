# SPDX-License-Identifier: Apache-2.0
"""kill -9 of any agent at any time: no packet is lost, addresses, links and routes stay as they
were; also in the middle of ADD and DEL. Pods end while there is no agent, and an agent that comes
back knows. Without the creator pods keep their addresses and new pods start in blocks that are
owned."""

import concurrent.futures
import ipaddress
import json
import random
import signal
import subprocess
import threading

import pytest

from wefttest import Cluster, NotYet, random_seed, step, traffic, wait_until
from wefttest.layout import TOOLS
from wefttest.place import fail_on_difference, waits_in_poll
from wefttest.pod import CONFIG, CniRefused
from wefttest.shared.pod_kill import check_books, everything

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

ROUNDS = 6
ADDS_UNDER_FIRE = 25
KILLS_UNDER_FIRE = 4
KEPT_UNDER_FIRE = 10
ENDING = 50


def check_kills_under_streams(cluster, pods, dice):
    """One agent after another in an order of the dice, now and then two, at odd moments."""
    before = everything(cluster, pods)
    streams = [(pods[0], pods[-1]), (pods[2], pods[1]), (pods[0], pods[1])]
    running = [traffic.Stream(a, b, port=7000 + i) for i, (a, b) in enumerate(streams)]
    try:
        for stream in running:
            stream.wait_more(100)
        for _ in range(ROUNDS):
            victims = dice.sample(cluster.nodes, dice.choice((1, 1, 2)))
            for node in victims:
                node.agent.kill()
            running[0].wait_more(100 * dice.randint(1, 4))
            for node in victims:
                cluster.start_agent(node)
            if dice.random() < 0.5:
                for node in victims:
                    node.agent.wait_ready()
        for node in cluster.nodes:
            node.agent.wait_ready()
        for stream in running:
            stream.wait_more(100)
            result = stream.end()
            assert result["lost"] == 0, f"lost by {stream.name}: {result}"
    finally:
        for stream in running:
            stream.close()
    fail_on_difference(before, everything(cluster, pods), "after the kills")
    traffic.assert_all_answer(traffic.matrix(cluster, pods))


def retry_as_kubelet(pod, seconds=60):
    """A failed ADD is followed by DEL, until that succeeds, and another ADD, until it works."""
    return wait_until(lambda: tried(pod), seconds, f"{pod.name} attached")


def tried(pod):
    try:
        return pod.attach()
    except CniRefused as error:
        wait_until(lambda: deleted(pod), 30, f"DEL of {pod.name} after a failed ADD")
        return NotYet(str(error))


def deleted(pod):
    """DEL may find no agent (11: try again); any other failure is one."""
    code, answer = pod.cni("DEL")
    assert code == 0 or answer["code"] == 11, f"{pod.name}: DEL ended with {code}: {answer}"
    return code == 0 or NotYet(answer["msg"])


def removed(pod):
    wait_until(lambda: deleted(pod), 30, f"DEL of {pod.name}")
    pod.remove_netns()


def check_kills_during_adds(cluster, dice):
    """Pods come and go on n2 while its agent is killed at moments that have nothing to do with
    what it is doing. In the end it has exactly the pods that the runtime has."""
    node = cluster.nodes[1]
    over = threading.Event()
    kills, number = [], -1  # for each kill, the number of the pod at that time

    def assassin():
        # On a slow machine the agent must live longer, or no ADD would ever succeed.
        while not over.wait(dice.uniform(0.02, 0.25) * (1 + kills.count(number) / 2)):
            node.agent.kill()
            cluster.start_agent(node)
            kills.append(number)
    killer = threading.Thread(target=assassin)
    killer.start()
    kept = []
    try:
        # However fast ADDs are: until the agent has died often enough among them.
        while number + 1 < ADDS_UNDER_FIRE or len(kills) < KILLS_UNDER_FIRE:
            number += 1
            assert number < 50 * ADDS_UNDER_FIRE, f"the agent was killed {len(kills)} times only"
            pod = retry_as_kubelet(node.pod(f"fire-{number}"))
            if number % 3 or len(kept) == KEPT_UNDER_FIRE:
                removed(pod)
            else:
                kept.append(pod)
    finally:
        over.set()
        killer.join()
    node.agent.wait_ready()
    check_books(node)
    traffic.assert_all_answer([(pod, node.address, node.name) for pod in kept] +
                          [(cluster.nodes[2], pod.address, pod.name) for pod in kept])
    step(f"{number + 1} pods came and {number + 1 - len(kept)} went under "
         f"{len(kills)} kills, books are right")
    for pod in kept:
        pod.remove()


def check_hung_agent(node):
    """The runtime is dead when the agent goes on: a DEL is carried out, an ADD is not."""
    ends, begins = node.pod("hung-del").attach(), node.pod("hung-add")
    node.agent.process.send_signal(signal.SIGSTOP)
    for pod, command in ((ends, "DEL"), (begins, "ADD")):
        process = node.popen(f"{TOOLS}/weft", env=pod.cni_env(command), stdin=subprocess.PIPE)
        process.stdin.write(json.dumps(CONFIG).encode())
        process.stdin.close()
        wait_until(lambda: waits_in_poll(process), 20, f"{command} is sent", [process])
        process.kill()
        process.wait()
    node.agent.process.send_signal(signal.SIGCONT)
    ends.address = None
    check_books(node)
    ends.remove_netns()
    begins.remove_netns()


def killed_in_del(pod, seconds):
    process = pod.node.popen(f"{TOOLS}/weft", env=pod.cni_env("DEL"), stdin=subprocess.DEVNULL)
    try:
        process.wait(seconds)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def what_pods_leave(node):
    """Kernel state and rules, the books, and the addresses in use. So many pods bring a block,
    which stays, and its route with it. What ARP finds comes and goes."""
    state = node.state()
    return {**state, "routes": [route for route in state["routes"] if '"dev": "wf' in route],
            "neighbours": [neigh for neigh in state["neighbours"] if "PERMANENT" in neigh],
            "allowed sources": node.run("nft", "list", "set", "inet", "weft", "pods"),
            "pods": sorted(pod["ip"] for pod in node.agent.status("pods")["pods"]),
            "used": sum(block["used"] for block in node.agent.status("ipam")["blocks"]
                        if block["own"])}


def without_ended_pods(node):
    """An allowed source outlives its pod's DEL for a moment."""
    state = what_pods_leave(node)
    if state["allowed sources"].count('"wf') != len(state["pods"]):
        return NotYet(state["allowed sources"])
    return state


def rename(node, link):
    """Kernels before 6.2 give no name to a link that is up."""
    node.ip(f"link set {link} down\nlink set {link} name other\nlink set other up")


def check_pods_end_without_agent(cluster, dice):
    """Most plugins are killed once before they come to an end, and every other namespace goes only
    after the agent is back. The pods that stay do so under any name of their host veths."""
    node = cluster.nodes[1]
    stays = next(iter(node.pods.values()))
    renamed = stays.host_end
    node.pod("just-ended").attach().remove()
    before = wait_until(lambda: without_ended_pods(node), 30, "sources of living pods only")
    pods = [node.pod(f"ending-{i}").attach() for i in range(ENDING)]
    moments = [dice.uniform(0, 0.03) for _ in pods]
    node.agent.kill()
    with concurrent.futures.ThreadPoolExecutor(10) as at_once:
        list(at_once.map(killed_in_del, pods, moments))
        list(at_once.map(lambda pod: pod.detach(), pods))
    assert node.state()["links"] == before["links"], "links while the agent is away"
    rename(node, renamed)
    for pod in pods[::2]:
        pod.remove_netns()
    cluster.start_agent(node)
    node.agent.wait_ready()
    pods[1].attach().detach()  # the same container once more, as podman does

    def forgotten():
        after = what_pods_leave(node)
        different = [part for part in before if after[part] != before[part]]
        return not different or NotYet(f"{different} of {after}")
    wait_until(forgotten, 30, f"nothing of {ENDING} pods is left on {node.name}")
    rename(node, renamed)  # now the agent hears of it
    wait_until(forgotten, 30, f"{renamed} has its name again")
    assert traffic.ping(node, stays.address) is None, f"{node.name} -> {stays.name}"
    for pod in pods[1::2]:
        assert pod.link("lo")["ifindex"] == 1, "its namespace lives"
        assert not any(link["ifname"] == "eth0" for link in pod.json("ip", "-j", "link")), (
            f"{pod.name} has its eth0 still")
        pod.remove_netns()


def check_without_init(cluster, pods):
    first, second, third = cluster.nodes
    before = everything(cluster, pods)
    owned = {n.name: n.agent.status("ipam")["blocks"] for n in (second, third)}
    first.agent.kill()
    fresh = []
    for node in (second, third):
        node.agent.kill()
        cluster.start_agent(node)
        pod = retry_as_kubelet(node.pod(f"{node.name}-new"))
        blocks = [b["prefix"] for b in owned[node.name] if b["own"]]
        assert any(inside(pod.address, prefix) for prefix in blocks), (
            f"{pod.name} has {pod.address}, {node.name} owns {blocks}")
        fresh.append(pod)
    traffic.assert_all_answer(traffic.matrix(cluster, pods + fresh))
    for pod in fresh:
        pod.remove()
    fail_on_difference(before, everything(cluster, pods), "while the creator's agent was away")
    cluster.start_agent(first)
    first.agent.wait_ready()


def inside(address, prefix):
    return ipaddress.ip_address(address) in ipaddress.ip_network(prefix)


def test_kill():
    dice = random.Random(random_seed())
    with Cluster(3) as cluster:
        pods = cluster.attach_pods(2)
        cluster.wait_connected()
        traffic.assert_all_answer(traffic.matrix(cluster, pods))
        check_kills_under_streams(cluster, pods, dice)
        step(f"{ROUNDS} rounds of kills under three streams, nothing lost, nothing moved")
        check_kills_during_adds(cluster, dice)
        check_hung_agent(cluster.nodes[1])
        step("a hung agent carries out what still counts")
        check_without_init(cluster, pods)
        step("without the creator: addresses stay, new pods start")
        check_pods_end_without_agent(cluster, dice)
        step(f"{ENDING} pods ended without an agent, nothing of them is left")
