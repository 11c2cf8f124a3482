#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-policy time=1200 needs=root tier=long build=gcc
"""Network policy on a real cluster: a pod's first packet, running connections through a Service
with kube-proxy in both modes, dead agents and a hanging API server, a webhook, an address that is
given again, and the peers' port."""

import collections
import contextlib
import json
import time

import faults
import kubectl
import kubetest
import probe
import shop
import weft
from check import must, must_equal, step
from cluster import API_ADDRESS
from shop import BEAT_PORTS, SHOP, End, admits, pod, policy, selects
from space import NotYet, wait_until
from suite import Suite

EACH = 30
PEER_PORT = 6785
SILENT_S = 1  # for so long a refused packet must get no answer
MAY = {"role": "may"}
EXTRA = admits("extra", "db", podSelector=selects(role="extra"))
SERVICE = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db", "namespace": SHOP},
           "spec": {"selector": {"app": "db"}, "ports": [
               {"name": f"p{port}", "port": port, "protocol": protocol}
               for port, protocol in zip((*BEAT_PORTS, 8080), ("TCP", "TCP", "UDP", "TCP"))]}}
SERVER = ("/agnhost", "netexec", "--http-port=8080", "--udp-port=-1")


def open_shop(cluster):
    shop.apply(
        cluster, *shop.namespace(SHOP), *shop.namespace("guest"), SERVICE, policy("closed", {}),
        policy("mute", {"egress": "none"}, policyTypes=["Egress"]),
        admits("db-may", "db", podSelector=selects(**MAY)),
        admits("db-guests", "db", namespaceSelector=selects(welcome="yes")),
        pod("db", "n1", {"app": "db"}, *SERVER), pod("hook", "n2", {"app": "hook"}, *SERVER),
        pod("steady", "n3", MAY), pod("near", "n1", {}), pod("extra", "n2", {"role": "extra"}),
        pod("guest", "n3", {}, ns="guest"))
    return {**shop.places(cluster), **shop.places(cluster, "guest")}


def wait_reaches(source, address):
    wait_until(lambda: (said := probe.ping(source, address, 1)) is None or NotYet(said), 30,
               f"{source.name} reaches {address}")


def must_not_reach(source, address):
    must(probe.ping(source, address, SILENT_S), f"{source.name} reaches {address}")


# ---- the first packet

def run_pings(cluster, target, wanted, first=0):
    """`wanted`: name -> labels. The first process of each pod sends one packet, and never a second.
    Returns the pods when all have ended."""
    shop.apply(cluster, *(pod(name, f"n{i % 3 + 1}", {**labels, "batch": "yes"}, "/bin/busybox",
                              "ping", "-c", "1", "-W", "5", target.address)
                          for i, (name, labels) in enumerate(wanted.items(), first)))

    def ended(found):
        over = [p for p in found if p["status"]["phase"] in ("Succeeded", "Failed")]
        return over if len(over) == len(wanted) else NotYet(f"{len(over)} have ended")
    with kubectl.Watch(cluster, "pods", "-n", SHOP, "-l", "batch") as watch:
        return watch.until(ended, shop.READY_S, f"{len(wanted)} pods end")


def end_pings(cluster):
    cluster.kubectl("-n", SHOP, "delete", "pods", "-l", "batch", "--wait=false")


def outcome(ended):
    said = ended["status"]["containerStatuses"][0]["state"]["terminated"]
    lost = "1 packets transmitted, 0 packets received" in said.get("message", "")
    return "through" if said["exitCode"] == 0 else "lost" if lost else json.dumps(said)


def first_packets(cluster, at):
    db = at["db"]
    db.nft("""table ip seen { chain in { type filter hook input priority 0;
                                         icmp type echo-request counter; }; }""")
    groups = {"may": MAY, "not": {}, "mute": {**MAY, "egress": "none"}}
    ended = run_pings(cluster, db, {f"{group}-{i}": labels for i in range(EACH)
                                    for group, labels in groups.items()})
    end_pings(cluster)
    must_equal(collections.Counter((p["metadata"]["name"].split("-")[0], outcome(p))
                                   for p in ended),
               {("may", "through"): EACH, ("not", "lost"): EACH, ("mute", "lost"): EACH},
               "first packets")
    seen = db.run("nft", "list", "table", "ip", "seen")
    must(f"counter packets {EACH} " in seen, f"db has not got exactly {EACH} packets: {seen}")
    words = (f"{SHOP}/not-", f"{SHOP}/db", "refused", f"{SHOP}/closed")
    must(any(all(word in line for word in words) for line in weft.logs(cluster)["n1"].splitlines()),
         f"no line of n1 has {words}")


# ---- running connections

def connect(stack, client, db, service):
    """TCP on which the client sends, TCP on which the server sends, UDP on which both do. Returns
    the ends that receive."""
    wait_until(lambda: client.run("curl", "-sf", "-m", "1", f"http://{service}:8080/hostname",
                                  check=False).stdout == "db", 30, f"{client.name} reaches db")
    receivers = []
    for port, protocol, up, down in zip(BEAT_PORTS, ("tcp", "tcp", "udp"), (100, 0, 100),
                                        (0, 100, 100)):
        there = stack.enter_context(End(db, "listen", protocol, db.address, port, down))
        here = stack.enter_context(End(client, "dial", protocol, service, port, up))
        receivers += [there] * bool(up) + [here] * bool(down)
    wait_until(lambda: all(end.state()["heard"] > 100 for end in receivers), 30, "all flows run")
    return receivers


def revoke(cluster, at, client, stream, *change):
    service = cluster.get("service", "db", "-n", SHOP)["spec"]["clusterIP"]
    with contextlib.ExitStack() as stack:
        receivers = connect(stack, at[client], at["db"], service)

        def last():
            return max(end.state()["heard_at"] for end in receivers)
        cluster.kubectl(*change)
        changed_at = time.monotonic()
        wait_until(lambda: time.monotonic() - last() > SILENT_S, 2 + SILENT_S,
                   f"the flows of {client} end")
        ended_at = last()
        stream.wait_more(1500)
        must_equal(last(), ended_at, f"when the flows of {client} were last heard")
    step(f"{' '.join(change)}: the last packet came {(ended_at - changed_at) * 1000:.0f} ms after "
         "kubectl returned")


def changes_end_flows(cluster, at):
    shop.apply(cluster, EXTRA)
    cluster.kubectl("-n", SHOP, "label", "--overwrite", "pod", "near", "role=may")
    cluster.kubectl("label", "--overwrite", "namespace", "guest", "welcome=yes")
    with probe.Stream(at["steady"], at["db"]) as stream:
        revoke(cluster, at, "extra", stream, "-n", SHOP, "delete", "networkpolicy", "extra")
        revoke(cluster, at, "near", stream, "-n", SHOP, "label", "pod", "near", "role-")
        revoke(cluster, at, "guest", stream, "label", "namespace", "guest", "welcome-")
        faults.must_lose_nothing(stream, "others lost their rights")


# ---- faults

@contextlib.contextmanager
def by_hand(node, name, **arguments):
    """A pod's network without kubelet."""
    netns = node.add_netns(name)

    def added():
        done = shop.call_cni(node, "ADD", netns, K8S_POD_NAME=name, **arguments)
        return NotYet(done.stdout) if done.returncode else json.loads(done.stdout)
    netns.address = wait_until(added, 90, f"ADD of {name}", poll_s=1)["ips"][0]["address"].split(
        "/")[0]
    try:
        yield netns
    finally:
        shop.call_cni(node, "DEL", netns)
        netns.remove()


def new_pods_without_api(node, client):
    with by_hand(node, "late", K8S_POD_NAMESPACE=SHOP, K8S_POD_UID="1") as closed, \
            by_hand(node, "free", K8S_POD_NAMESPACE="guest", K8S_POD_UID="2") as free:
        wait_reaches(client, free.address)
        wait_reaches(node, closed.address)
        must_not_reach(client, closed.address)


def agents_die(cluster, at):
    db, api = at["db"], cluster.control.daemons["kube-apiserver"]
    with probe.Stream(at["steady"], db) as stream, \
            End(db, "listen", "udp", db.address, BEAT_PORTS[0], 0) as there, \
            End(at["hook"], "dial", "udp", db.address, BEAT_PORTS[0], 1000) as here:
        faults.kill_agent(db.machine)
        faults.kill_agent(at["steady"].machine)
        api.pause()
        try:
            faults.kill_agent(db.machine)
            new_pods_without_api(db.machine, at["steady"])
        finally:
            api.resume()
        cluster.wait_api()
        wait_until(lambda: weft.ask(db.machine, "policy")["enforcement"] == "enforcing", 120,
                   "the agent has all facts again", poll_s=0.5)
        stream.wait_more(1000)
        must_equal(there.state()["heard"], 0, f"bytes of {here.state()['sent']} refused packets")
        step(f"0 of {here.state()['sent']} refused packets got through")
        faults.must_lose_nothing(stream, "agents were killed, and the API server hung")


# ---- single cases

def webhook(cluster, _):
    """The API server dials the pod, as it does for a webhook, from its address in the range."""
    def asked():
        return cluster.kubectl("get", "--request-timeout=2s", "--raw",
                               f"/api/v1/namespaces/{SHOP}/pods/hook:8080/proxy/hostname",
                               check=False).stdout
    must(asked() != "hook", "the closed pod answers the API server")
    shop.apply(cluster, admits("hook", "hook", ipBlock={"cidr": f"{API_ADDRESS}/32"}))
    wait_until(lambda: asked() == "hook", 30, "the pod answers the API server")


def address_given_again(cluster, at):
    """The completed Pod stays in the API server with its address. The heir waits for a volume, so
    its ADD is ours and can name that address."""
    db = at["db"]
    wait_until(lambda: not cluster.get("pods", "-n", SHOP, "-l", "batch")["items"], 60, "no batch")
    done, = run_pings(cluster, db, {"job": MAY}, first=1)
    must_equal(outcome(done), "through", "the packet of the job")
    node = cluster.node(done["spec"]["nodeName"])
    heir = pod("heir", node.name, {}, volumes=[{"name": "v", "configMap": {"name": "absent"}}])
    heir["spec"]["containers"][0]["volumeMounts"] = [{"name": "v", "mountPath": "/v"}]
    shop.apply(cluster, heir)
    uid = cluster.get("pod", "heir", "-n", SHOP)["metadata"]["uid"]
    with by_hand(node, "heir", K8S_POD_NAMESPACE=SHOP, K8S_POD_UID=uid,
                 IP=done["status"]["podIP"]) as place:
        must_equal(place.address, done["status"]["podIP"], "the heir's address")
        must_not_reach(place, db.address)
        cluster.kubectl("-n", SHOP, "label", "pod", "heir", "role=may")
        wait_reaches(place, db.address)
        cluster.kubectl("-n", SHOP, "delete", "pod", "job")
        must(probe.ping(place, db.address) is None, "the deletion of the job shuts its heir out")


def peers_port(cluster, at):
    def connects(place, address, seconds):
        return place.run("timeout", seconds, "bash", "-c", f": </dev/tcp/{address}/{PEER_PORT}",
                         check=False).returncode == 0
    shop.apply(cluster, policy("free", MAY, policyTypes=["Egress"], egress=[{}]))
    addresses = [address for machine in cluster.machines
                 for address in (machine.address, weft.ask(machine, "status")["node_ip"])]
    for address in addresses:
        wait_reaches(at["steady"], address)
    must(connects(cluster.node("n1"), cluster.node("n2").address, 30), "no agent listens")
    Suite.all_of(lambda place, address: must(not connects(place, address, SILENT_S),
                                             f"{place.name} connects to {address}:{PEER_PORT}"),
                 [(at[name], address) for name in ("steady", "guest") for address in addresses])


def test():
    with kubetest.weft_cluster() as cluster:
        suite, at = Suite(cluster), open_shop(cluster)
        wait_reaches(at["steady"], at["db"].address)
        suite.check("changes end running connections", changes_end_flows, cluster, at)
        suite.check("a webhook behind default deny", webhook, cluster, at)
        suite.check(f"the first packets of {3 * EACH} pods", first_packets, cluster, at)
        suite.check("a completed pod's address is given again", address_given_again, cluster, at)
        cluster.switch_proxy("nftables")
        wait_until(lambda: all(cluster.proxy_rules(n) == ["nftables"] for n in cluster.nodes), 60,
                   "kube-proxy in nftables mode", poll_s=0.5)
        suite.check("nftables: changes end running connections", changes_end_flows, cluster, at)
        suite.check("agents die, the API server hangs", agents_die, cluster, at)
        suite.check("no pod reaches the peers' port", peers_port, cluster, at)
        suite.end()


if __name__ == "__main__":
    kubetest.main(test)
