# SPDX-License-Identifier: Apache-2.0
"""Network policy on a real cluster: a pod's first SYN and running connections through a Service,
the explanation of a refusal, dead agents and a hanging API server, a webhook, an address that is
given again, and the peers' port."""

import collections
import contextlib
import datetime
import json
import socket
import time

from wefttest import NotYet, step, traffic, wait_until
from wefttest.kube import faults, kubectl, kubetest, shop, weft
from wefttest.kube.kubernetes import API_ADDRESS
from wefttest.kube.shop import BEAT_PORTS, HTTP_PORT, SHOP, End, admits, pod, policy, selects
from wefttest.kube.suite import Suite
from wefttest.layout import TOOLS

EACH = 30
PEER_PORT = 6785
SILENT_S = 1  # for so long a refused packet must get no answer
MAY = {"role": "may"}
PROMISED_S = 1  # from a change to the end of a flow, and from a refusal to its line
# $0 seconds, $1 address, $2 port. The pod's last words are its counters of TCP.
DIAL = """/bin/busybox nc -w $0 $1 $2 -e /bin/busybox true; code=$?
/bin/busybox grep Tcp: /proc/net/snmp >/dev/termination-log; exit $code"""


def must(condition, what):
    assert condition, what


def webhook_objects(cluster):
    cluster.pki.certificate("hook", "/CN=hook", "serverAuth", f"DNS:hook.{SHOP}.svc")
    hook = pod("hook", "n2", {"app": "hook"}, "/agnhost", "webhook", "--tls-cert-file=/v/crt",
               "--tls-private-key-file=/v/key")
    return [{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "hook", "namespace": SHOP},
             "data": {part: cluster.pki.text(f"hook.{part}") for part in ("crt", "key")}},
            shop.service("hook", (443, "TCP")), with_volume(hook, secret={"secretName": "hook"})]


def with_volume(wanted, **source):
    wanted["spec"]["volumes"] = [{"name": "v", **source}]
    wanted["spec"]["containers"][0]["volumeMounts"] = [{"name": "v", "mountPath": "/v"}]
    return wanted


def open_shop(cluster):
    shop.apply(
        cluster, *shop.namespace(SHOP), *shop.namespace("guest", welcome="yes"),
        policy("closed", {}), policy("mute", {"egress": "none"}, policyTypes=["Egress"]),
        admits("db-may", "db", podSelector=selects(**MAY)),
        admits("db-guests", "db", namespaceSelector=selects(welcome="yes")),
        admits("extra", "db", podSelector=selects(role="extra")),
        *shop.database("n1"), *webhook_objects(cluster), pod("steady", "n3", MAY),
        pod("near", "n1", MAY), pod("extra", "n2", {"role": "extra"}),
        pod("guest", "n3", {}, ns="guest"))
    at = {**shop.places(cluster), **shop.places(cluster, "guest")}
    for client in (at["near"], at["extra"], at["steady"]):
        shop.wait_served(client, shop.service_address(cluster))
    return at


def wait_reaches(source, address):
    wait_until(lambda: (said := traffic.ping(source, address, 1)) is None or NotYet(said), 30,
               f"{source.name} reaches {address}")


def must_not_reach(source, address):
    assert traffic.ping(source, address, SILENT_S), f"{source.name} reaches {address}"


# ---- the first packet

def dial_once(cluster, wanted, first=0):
    """`wanted`: name -> (labels, seconds). Each pod begins by connecting to the Service. Returns
    the pods when all have ended."""
    service = shop.service_address(cluster)
    shop.apply(cluster, *(pod(name, f"n{i % 3 + 1}", {**labels, "batch": "yes"}, "/bin/sh", "-c",
                              DIAL, str(seconds), service, str(HTTP_PORT))
                          for i, (name, (labels, seconds)) in enumerate(wanted.items(), first)))

    def ended(found):
        over = [p for p in found if p["status"]["phase"] in ("Succeeded", "Failed")]
        return over if len(over) == len(wanted) else NotYet(f"{len(over)} have ended")
    with kubectl.Watch(cluster, "pods", "-n", SHOP, "-l", "batch") as watch:
        return watch.until(ended, shop.READY_S, f"{len(wanted)} pods end")


def last_words(ended):
    return ended["status"]["containerStatuses"][0]["state"]["terminated"]


def tcp_counters(ended):
    lines = [line.split()[1:] for line in last_words(ended).get("message", "").splitlines()]
    assert len(lines) == 2, f"lines in {last_words(ended)}"
    return dict(zip(lines[0], map(int, lines[1])))


def syns(ended):
    return tcp_counters(ended)["ActiveOpens"] + tcp_counters(ended)["RetransSegs"]


def outcome(ended):
    if last_words(ended)["exitCode"] == 0:
        return f"SYN {syns(ended)} answered"
    silent = syns(ended) and not tcp_counters(ended)["InSegs"]
    return "silence" if silent else last_words(ended)["message"]


def first_packets(cluster, at):
    db = at["db"]
    db.nft("""table ip seen { chain in { type filter hook input priority 0;
                                         tcp flags syn counter; }; }""")
    before = counters(db.machine)
    groups = {"may": (MAY, 30), "not": ({}, SILENT_S),
              "mute": ({**MAY, "egress": "none"}, SILENT_S)}
    ended = dial_once(cluster, {f"{name}-{i}": group for name, group in groups.items()
                                for i in range(EACH)})
    cluster.kubectl("-n", SHOP, "delete", "pods", "-l", "batch", "--wait=false")
    of = {name: [p for p in ended if p["metadata"]["name"].startswith(name)] for name in groups}
    found = {name: dict(collections.Counter(map(outcome, of[name]))) for name in groups}
    step(f"first connections: {found}")
    assert found == {"may": {"SYN 1 answered": EACH}, "not": {"silence": EACH},
                     "mute": {"silence": EACH}}, "first connections"
    seen = db.run("nft", "list", "table", "ip", "seen")
    assert f"counter packets {EACH} " in seen, f"db has not got exactly {EACH} SYNs: {seen}"
    assert (counters(db.machine)["db-may", "refused"] - before["db-may", "refused"] ==
            sum(map(syns, of["not"]))), "refused SYNs"
    for name, reason in (("not", f"ingress isolated by {SHOP}/closed"),
                         ("mute", f"egress isolated by {SHOP}/mute")):
        assert refusal(cluster, db.machine, f"{SHOP}/{name}-", f"to {SHOP}/db (", reason), (
            f"n1 has logged no refusal of a pod {name}-*")


# ---- the explanation

def counters(node):
    listed = weft.ask(node, "policy", "list")
    return collections.Counter({"all": listed["refused_packets"], **{
        (p["name"], verdict): p[f"{verdict}_packets"] for p in listed["policies"]
        for verdict in ("allowed", "refused")}})


def refusal(cluster, node, *words):
    """The first such line of the node's log."""
    return next((line for line in weft.logs(cluster)[node.name].splitlines()
                 if all(word in line for word in (*words, "-> refused"))), None)


def send(source, address, count):
    with traffic.new_socket(source, False, socket.SOCK_DGRAM) as sock:
        for _ in range(count):
            sock.sendto(b"?", (address, BEAT_PORTS[2]))


def explained(cluster, at):
    db, stranger, service = at["db"], at["hook"], shop.service_address(cluster)
    port, isolating = f"udp/{BEAT_PORTS[2]}", ("closed", "db-guests", "db-may", "extra")
    wait_until(lambda: not db.run("ss", "-Htn"), 60, "the last packets of earlier connections")
    before = counters(db.machine)
    send(stranger, service, 1)
    sent_at = time.time()
    line = wait_until(lambda: refusal(
        cluster, db.machine, f"{SHOP}/hook ({stranger.address}) to {SHOP}/db ({db.address}), "
        f"{port}: ingress isolated by {SHOP}/closed, {SHOP}/db-guests and 2 more"), 30, "the line")
    delay_s = datetime.datetime.strptime(line.split()[0],
                                         "%Y-%m-%dT%H:%M:%S.%f%z").timestamp() - sent_at
    step(f"{delay_s * 1000:.0f} ms after the packet: {line}")
    assert delay_s < PROMISED_S, f"the line came {delay_s:.3f} s after the packet"
    for node in cluster.nodes:
        done = node.run(f"{TOOLS}/weftctl", "policy", "explain", f"{SHOP}/hook", f"{SHOP}/db", port,
                        "-o", "json", check=False)
        assert done.returncode == 3, f"exit code of explain on {node.name} ({done.stderr})"
        assert (json.loads(done.stdout)["ingress"]["policies"] ==
                [f"{SHOP}/{name}" for name in isolating]), f"the reason on {node.name}"
    send(stranger, service, 19)
    send(at["steady"], service, 7)
    want = {"all": 20, ("db-may", "allowed"): 7, **{(name, "refused"): 20 for name in isolating}}
    wait_until(lambda: (gain := counters(db.machine) - before) == want or NotYet(f"{gain}"), 20,
               f"the counters gain {want}")


# ---- running connections

def connect(stack, client, db, service):
    """TCP on which the client sends, TCP on which the server sends, UDP on which both do. Returns
    the ends that receive."""
    shop.wait_served(client, service)
    receivers = []
    for port, protocol, up, down in zip(BEAT_PORTS, ("tcp", "tcp", "udp"), (100, 0, 100),
                                        (0, 100, 100)):
        there = stack.enter_context(End(db, "listen", protocol, db.address, port, down))
        here = stack.enter_context(End(client, "dial", protocol, service, port, up))
        receivers += [there] * bool(up) + [here] * bool(down)
    wait_until(lambda: all(end.state()["heard"] > 100 for end in receivers), 30, "all flows run")
    return receivers


def revoke(cluster, at, client, stream, *change):
    with contextlib.ExitStack() as stack:
        receivers = connect(stack, at[client], at["db"], shop.service_address(cluster))

        def last():
            return max(end.state()["heard_at"] for end in receivers)
        cluster.kubectl(*change)
        changed_at = time.monotonic()
        wait_until(lambda: time.monotonic() - SILENT_S > last(), PROMISED_S + SILENT_S,
                   f"the flows of {client} end")
        ended_at = last()
        stream.wait_more(1000)
        assert last() == ended_at, f"when the flows of {client} were last heard"
    step(f"{' '.join(change)}: the last packet came {(ended_at - changed_at) * 1000:.0f} ms after "
         "kubectl returned")


def changes_end_flows(cluster, at):
    with traffic.Stream(at["steady"], at["db"], shop.service_address(cluster)) as stream:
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
    with traffic.Stream(at["steady"], db, shop.service_address(cluster)) as stream, \
            End(db, "listen", "udp", db.address, BEAT_PORTS[0], 0) as there, \
            End(at["hook"], "dial", "udp", db.address, BEAT_PORTS[0], 1000) as here:
        Suite.all_of(faults.kill_agent, [(db.machine,), (at["steady"].machine,)])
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
        assert there.state()["heard"] == 0, f"bytes of {here.state()['sent']} refused packets"
        step(f"0 of {here.state()['sent']} refused packets got through")
        faults.must_lose_nothing(stream, "agents were killed, and the API server hung")


# ---- single cases

def webhook(cluster, _):
    """The API server dials the pod from its address in the range."""
    def says(words):
        said = cluster.kubectl("-n", "guest", "create", "secret", "generic", "it",
                               "--dry-run=server", check=False).stderr
        return words in said or NotYet(said)
    shop.apply(cluster, {
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "hook"}, "webhooks": [{
            "name": "hook.weft.test", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "timeoutSeconds": 2, "namespaceSelector": selects(welcome="yes"),
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
                       "resources": ["secrets"]}],
            "clientConfig": {"caBundle": cluster.pki.text("ca.crt"), "service": {
                "namespace": SHOP, "name": "hook", "path": "/always-deny"}}}]})
    shop.apply(cluster, admits("hook", "hook", ipBlock={"cidr": f"{API_ADDRESS}/32"}))
    wait_until(lambda: says("this webhook denies all requests"), 60, "the webhook answers")
    cluster.kubectl("-n", SHOP, "delete", "networkpolicy", "hook")
    wait_until(lambda: says("failed calling webhook"), 30, "the closed webhook is silent")


def address_given_again(cluster, at):
    """The completed Pod stays in the API server with its address. The successor waits for a volume,
    so its ADD is ours and can name that address."""
    db = at["db"]
    wait_until(lambda: not cluster.get("pods", "-n", SHOP, "-l", "batch")["items"], 60, "no batch")
    done, = dial_once(cluster, {"job": (MAY, 30)}, first=1)
    assert outcome(done) == "SYN 1 answered", "the connection of the job"
    node = cluster.node(done["spec"]["nodeName"])
    shop.apply(cluster, with_volume(pod("successor", node.name, {}), configMap={"name": "absent"}))
    uid = cluster.get("pod", "successor", "-n", SHOP)["metadata"]["uid"]
    with by_hand(node, "successor", K8S_POD_NAMESPACE=SHOP, K8S_POD_UID=uid,
                 IP=done["status"]["podIP"]) as place:
        assert place.address == done["status"]["podIP"], "the successor's address"
        must_not_reach(place, db.address)
        cluster.kubectl("-n", SHOP, "label", "pod", "successor", "role=may")
        wait_reaches(place, db.address)
        cluster.kubectl("-n", SHOP, "delete", "pod", "job")
        assert traffic.ping(place, db.address) is None, (
            "the deletion of the job shuts its successor out")


def peers_port(cluster, at):
    def connects(place, address, seconds):
        return place.run("timeout", seconds, "bash", "-c", f": </dev/tcp/{address}/{PEER_PORT}",
                         check=False).returncode == 0
    shop.apply(cluster, policy("free", MAY, policyTypes=["Egress"], egress=[{}]))
    addresses = [address for machine in cluster.machines
                 for address in (machine.address, weft.ask(machine, "status")["node_ip"])]
    for address in addresses:
        wait_reaches(at["steady"], address)
    assert connects(cluster.node("n1"), cluster.node("n2").address, 30), "no agent listens"
    Suite.all_of(lambda place, address: must(not connects(place, address, SILENT_S),
                                             f"{place.name} connects to {address}:{PEER_PORT}"),
                 [(at[name], address) for name in ("steady", "guest") for address in addresses])


def run(mode, with_ebpf=False):
    """The checks that count packets come first: a connection that was cut goes on sending."""
    with kubetest.weft_cluster(proxy=mode, with_ebpf=with_ebpf) as cluster:
        suite, at = Suite(cluster), open_shop(cluster)
        assert [cluster.proxy_rules(node) for node in cluster.nodes] == [[mode]] * 3, "modes"
        suite.check("a refusal is explained", explained, cluster, at)
        suite.check(f"the first packets of {3 * EACH} pods", first_packets, cluster, at)
        suite.check("a webhook behind default deny", webhook, cluster, at)
        suite.check("a completed pod's address is given again", address_given_again, cluster, at)
        suite.check("changes end running connections", changes_end_flows, cluster, at)
        suite.check("agents die, the API server hangs", agents_die, cluster, at)
        suite.check("no pod reaches the peers' port", peers_port, cluster, at)
        suite.end()
