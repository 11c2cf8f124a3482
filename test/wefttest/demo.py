# SPDX-License-Identifier: Apache-2.0
"""Builds Weft and shows it at work: three nodes on this machine, two pods on each, an outside host.

Everything runs in namespaces made for this run and is removed at the end. The
host's links, rules and routes are not changed; one port of its 127.0.0.1 leads to n1's page.
"""

import argparse
import json
import os
import signal
import sys
import time

from weftbuild import building
from wefttest import (
    Cluster,
    NotYet,
    flows,
    policies,
    port_forward,
    relays,
    traffic,
    wait_until,
)
from wefttest.pod import cni_config

PACKETS_AROUND_KILL = 500
CAP_NET_ADMIN = f"{1 << 12:016x}"
NOTICE_S = 30  # an agent closes a connection after 12 s of silence
HEAL_S = 60
SHOWN_S = 5  # the page asks every 2 s


# ---- the steps

def show_nodes(screen, rig):
    screen.step(f"{len(rig.nodes)} nodes, each with its own network, mounts and hostname "
                f"(run {rig.id})")
    for node in rig.nodes:
        screen.detail(f"{node.name}   eth0 {node.address}   eth1 10.0.2.15, as on every node")
    screen.detail("outside 198.51.100.10, behind a router")


def start_agents(screen, rig):
    first, *others = rig.nodes
    for node in rig.nodes:
        node.install()
    first.enrol("init", first.address)
    join = first.invitation()
    for node in others:
        node.enrol(*join)
    held = rig.nodes[0].agent.confinement()
    alone = held["CapEff"] == held["CapBnd"] == CAP_NET_ADMIN
    screen.step(f"agents ready, with {'CAP_NET_ADMIN alone' if alone else held['CapEff']}, "
                f"no_new_privs {held['NoNewPrivs']} and a read-only /proc/sys")
    screen.detail(f"n1 ran 'weftctl init', the others 'weftctl join {join[1]} TOKEN'")


def open_page(screen, rig):
    url = port_forward.open_to(rig.nodes[0])
    screen.step(f"watch the rest in a browser on this machine: {url}")
    return url


def attach_pods(screen, rig):
    begun = time.monotonic()
    pods = rig.attach_pods(2)
    each_ms = (time.monotonic() - begun) * 1000 / len(pods)
    screen.step(f"{len(pods)} pods, attached by the CNI binary as a runtime does "
                f"({each_ms:.0f} ms each)")
    for node in rig.nodes:
        screen.detail(f"{node.name}   " + "   ".join(
            f"{pod.name} {pod.address}" for pod in node.pods.values()))
    rig.wait_connected()
    return pods


class Pings:
    def __init__(self, screen):
        self.screen = screen
        self.ok = self.failed = 0

    def run(self, pairs, what):
        ok, failures = traffic.ping_all(pairs)
        self.ok += ok
        self.failed += len(failures)
        if not failures:
            self.screen.step(f"{ok} of {ok} pings answered: {what}")
            return
        self.screen.failed(f"{len(failures)} of {len(pairs)} pings not answered: {what}")
        self.screen.detail("\n".join(failures[:12]))


def show_status(screen, rig):
    screen.step("weftctl status on n1 says:")
    screen.say()
    screen.detail(rig.nodes[0].run("weftctl", "status"), 4)
    screen.say()
    screen.detail(rig.nodes[0].run("weftctl", "peers"), 4)
    screen.say()


def kill_under_stream(screen, rig, pods):
    """Returns the packets lost; None when there was no stream to lose any."""
    source, target = pods[0], pods[-1]
    node = target.node
    with traffic.Stream(source, target) as stream:
        node.agent.kill()
        screen.step(f"kill -9 of the agent on {node.name}, while {source.name} sends "
                    f"{target.name} {traffic.RATE_HZ} packets a second ...")
        stream.wait_more(PACKETS_AROUND_KILL)
        node.agent.start()
        node.agent.wait_ready()
        stream.wait_more(PACKETS_AROUND_KILL)
        result = stream.end()
    text = (f"{result['lost']} of {result['sent']} packets lost, longest silence "
            f"{result['longest_gap_ms']} ms; the agent is back and ready")
    if result["lost"]:
        screen.failed(text)
    else:
        screen.step(text)
    return result["lost"]


def cut_under_stream(screen, rig, pods):
    source, target = pods[0], pods[2]
    a, b = source.node, target.node
    with traffic.Stream(source, target) as stream:
        relays.cut(rig, *relays.both(a, b))
        screen.step(f"the cable between {a.name} and {b.name} is cut, while {source.name} sends "
                    f"to {target.name} ...")
        relay = relays.wait_relays(a, b, True, NOTICE_S)
        stream.wait_more(PACKETS_AROUND_KILL)
        verdict = a.agent.status()["verdict"]
        result = stream.end()
    screen.step(f"after {result['longest_gap_ms'] / 1000:.1f} s the stream goes on through {relay}")
    screen.detail(f"weftctl status: {verdict}")
    relays.cut(rig)
    relays.wait_relays(a, b, False, HEAL_S)
    screen.step("the cable is back, and so is the direct path")


def links_of(node):
    status = node.agent.status()
    return status["connections_up"] if status else 0


def wait_links(node, some, seconds, what):
    """Until the agent has no connection to any other, or at least one. Returns the seconds it
    took."""
    begun = time.monotonic()
    wait_until(lambda: (links_of(node) > 0) == some or NotYet(f"{links_of(node)} connections"),
               seconds, what)
    return time.monotonic() - begun


def show_verdict(screen, node, lone):
    """Waits until the verdict has named the node long enough for a page to show it."""
    unnamed_at = time.monotonic()

    def shown():
        nonlocal unnamed_at
        verdict = (node.agent.status() or {}).get("verdict", "")
        if lone.name not in verdict:
            unnamed_at = time.monotonic()
        return verdict if time.monotonic() - unnamed_at > SHOWN_S else NotYet(verdict)
    verdict = wait_until(shown, HEAL_S, f"{node.name} names {lone.name}", poll_s=0.5)
    screen.step(f"weftctl status and the page on {node.name} say: {verdict}")


def partition(screen, rig, pods, pings, watched):
    lone, rest = rig.nodes[-1], rig.nodes[:-1]
    far, near = pods[-1], pods[0]
    rig.cut([lone])
    if traffic.ping(near, far.address, 1):
        screen.step(f"partition: {lone.name} is cut off, {near.name} does not reach {far.name}; "
                    "agents notice later ...")
    else:
        screen.failed(f"{lone.name} was cut off and {near.name} still reaches {far.name}")
    notice_s = wait_links(lone, False, NOTICE_S, f"{lone.name} notices that it is cut off")
    screen.step(f"{lone.name} has closed its connections, {notice_s:.1f} s later")
    inside = [(near, p.address, p.name) for p in pods if p.node in rest and p is not near]
    inside += [(far, p.address, p.name) for p in pods if p.node is lone and p is not far]
    pings.run(inside, "inside each side of the partition")
    late = lone.pod(f"{lone.name}-late").attach()
    screen.step(f"a new pod on {lone.name}, still cut off: {late.address}, from a block it owns")
    if watched:
        show_verdict(screen, near.node, lone)
    rig.heal()
    begun = time.monotonic()
    wait_until(lambda: not traffic.ping(near, far.address, 1), HEAL_S, "traffic after healing")
    traffic_s = time.monotonic() - begun
    screen.step(f"healed: traffic after {traffic_s:.1f} s, before the agents reconnect ...")
    wait_links(lone, True, HEAL_S, f"{lone.name} has a connection again")
    screen.step(f"connections after {time.monotonic() - begun:.1f} s")
    pods.append(late)


def learn_policy(screen, rig):
    n1 = rig.nodes[0]
    flows.start_recording(rig.nodes)
    web, db, intruder = (
        node.pod(app).attach(cni_config("shop", app=app), CNI_ARGS=f"K8S_POD_NAME={app}")
        for node, app in zip(rig.nodes, ("web", "db", "intruder")))
    query, attack = (traffic.Dial(client, db, "tcp/5432") for client in (web, intruder))
    traffic.wait_open(query)
    flows.wait_for(n1, "shop/web shop/db tcp/5432 allowed")
    screen.step("after 'weftctl set flows on', a new pod web has queried a new pod db")
    applied = n1.weftctl("policy", "apply", "-", stdin=n1.weftctl("policy", "learn", "shop"))
    screen.step("weftctl policy learn shop | weftctl policy apply -")
    screen.detail(applied)
    for node in rig.nodes:
        policies.wait_enforcement(node)
    traffic.assert_verdicts([query], [attack])
    flows.wait_for(n1, "shop/intruder shop/db tcp/5432 refused shop/deny-learned")
    screen.step("web still reaches db, and an intruder does not; weftctl flows says:")
    screen.say()
    screen.detail(n1.weftctl("flows", "--namespace=shop"), 4)
    screen.say()


def show_commands(screen, rig, pods, url):
    pid = rig.nodes[0].holder.pid
    enter = f"nsenter -t {pid} -n -m -u"
    screen.say("\nIt keeps running. Three commands to copy into another terminal, as root:\n")
    if any(map(os.path.exists, ("/run/.containerenv", "/.dockerenv"))):
        screen.say(f"  podman exec -it {os.uname().nodename} bash     # first; or docker exec")
    screen.say(f"  {enter} weftctl status")
    screen.say(f"  {enter} ip netns exec {pods[0].name} ping {pods[-1].address}")
    screen.say(f"  {enter} bash          # a shell on n1: weftctl peers, ipam, pods; ip route")
    screen.say("\nEach agent's log is a file here; a real machine has `journalctl -u weftd`:\n")
    screen.say(f"  tail -f {rig.nodes[0].agent.log}")
    screen.say("\nThe page of n1, for a browser on this machine:\n")
    screen.say(f"  {url}")
    screen.say("\nCtrl-C removes everything.")


def wait_for_the_end():
    try:
        signal.pause()
    except KeyboardInterrupt:
        pass


# ---- the run

def tour(screen, rig, outcome, watched):
    pings = outcome["pings"]
    show_nodes(screen, rig)
    start_agents(screen, rig)
    outcome["url"] = open_page(screen, rig)
    pods = attach_pods(screen, rig)
    pings.run(traffic.matrix(rig, pods), "each pod to each pod, to all nodes and to "
              "the outside; each node to each pod")
    show_status(screen, rig)
    outcome["lost"] = kill_under_stream(screen, rig, pods)
    cut_under_stream(screen, rig, pods)
    partition(screen, rig, pods, pings, watched)
    pings.run(traffic.matrix(rig, pods), "all of it again, the new pod included")
    learn_policy(screen, rig)
    return pods


def show_agent_logs(screen, rig):
    for node in rig.nodes:
        lines = node.agent.log_text().splitlines()
        screen.say(f"--- the agent of {node.name} "
                   f"{'runs' if node.agent.alive else 'does not run'}; its last lines:")
        screen.say("\n".join(lines[-15:]))


def go(screen, options, outcome):
    directory = building.build(screen)
    screen.restart()
    rig = Cluster(3, start=False, build=directory)
    try:
        with rig:
            try:
                pods = tour(screen, rig, outcome, watched=not options.once)
                if not options.once:
                    show_commands(screen, rig, pods, outcome["url"])
                    wait_for_the_end()
            except AssertionError:
                show_agent_logs(screen, rig)
                raise
    finally:
        outcome["seconds"] = round(screen.seconds, 1)
    screen.step("everything removed")


def main():
    parser = argparse.ArgumentParser(prog="deploy/try", description=__doc__.split("\n\n")[0])
    parser.add_argument("--once", action="store_true",
                        help="end after the tour; the exit status is 0 if nothing failed")
    parser.add_argument("--json", action="store_true",
                        help="with --once: print only one line of JSON")
    options = parser.parse_args()
    if options.json and not options.once:
        parser.error("--json needs --once")
    screen = building.Screen(sys.stderr if options.json else sys.stdout)
    outcome = {"pings": Pings(screen), "lost": None, "seconds": 0.0}
    try:
        go(screen, options, outcome)
    except (AssertionError, building.BuildError) as error:
        screen.failed(str(error))
    except KeyboardInterrupt:
        screen.say("\nstopped; everything removed")
        return 130
    if options.json:
        print(json.dumps({"pings_ok": outcome["pings"].ok,
                          "pings_failed": outcome["pings"].failed,
                          "lost_on_kill": outcome["lost"], "seconds": outcome["seconds"]}))
    if screen.failures:
        screen.say(f"{len(screen.failures)} failed: " + "; ".join(screen.failures))
    return 1 if screen.failures else 0


if __name__ == "__main__":
    sys.exit(main())
