# SPDX-License-Identifier: Apache-2.0
"""Network policy on a real cluster. The tests that count packets come first, because a connection
that was cut goes on sending."""

import collections
import contextlib
import json
import socket
import time

import pytest

from wefttest import NotYet, policies, traffic, wait_until
from wefttest.kube import kubectl, objects, pods, sample, weft
from wefttest.kube.kubernetes import API_ADDRESS, WAIT_S
from wefttest.kube.networks import CNI_BIN, CONFLISTS
from wefttest.kube.pods import HTTP_PORT
from wefttest.kube.sample import NAMESPACE, admits, pod
from wefttest.traffic import Beats

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(900)]

ALLOWED = {"role": "allowed"}
PEER_PORT = 6785
SILENT_S = 1  # for so long a refused packet must get no answer
ENDED_S = 20  # from a change to the end of a flow; the audit would take up to 60 s
# port, protocol, messages a second from the client, and from the server
FLOWS = ((7101, "tcp", 100, 0), (7102, "tcp", 0, 100), (7103, "udp", 100, 100))
UDP_PORT = 7103
# $0 seconds, $1 address, $2 port. The pod's termination message has its counters of TCP.
DIAL = """/bin/busybox nc -w $0 $1 $2 -e /bin/busybox true; code=$?
/bin/busybox grep Tcp: /proc/net/snmp >/dev/termination-log; exit $code"""


@pytest.fixture(scope="module", params=[
    pytest.param("iptables", marks=pytest.mark.shares("kube")),
    *(pytest.param(name, marks=pytest.mark.search("variants"))
      for name in ("nftables", "no_ebpf"))])
def variant(request):
    """The mode of kube-proxy; or iptables without Weft's fast path."""
    return request.param


@pytest.fixture(scope="module")
def kube(request, variant):
    if variant == "iptables":
        yield request.getfixturevalue("shared_kube")
        return
    proxy, fast_path = ("iptables", "off") if variant == "no_ebpf" else (variant, None)
    with weft.installed(3, proxy, fast_path, control_plane_joins=True) as made:
        yield made


def with_volume(pod_object, **source):
    pod_object["spec"]["volumes"] = [{"name": "v", **source}]
    pod_object["spec"]["containers"][0]["volumeMounts"] = [{"name": "v", "mountPath": "/v"}]
    return pod_object


def webhook_server(kube):
    kube.pki.certificate("hook", "/CN=hook", "serverAuth", f"DNS:hook.{NAMESPACE}.svc")
    secret = {"apiVersion": "v1", "kind": "Secret",
              "metadata": {"name": "hook", "namespace": NAMESPACE},
              "data": {part: kube.pki.text(f"hook.{part}") for part in ("crt", "key")}}
    server = pod("hook", "n2", {"app": "hook"}, "/agnhost", "webhook", "--tls-cert-file=/v/crt",
                 "--tls-private-key-file=/v/key")
    return [secret, objects.service(NAMESPACE, "hook", [objects.port(443)]),
            with_volume(server, secret={"secretName": "hook"})]


@pytest.fixture(scope="module")
def app(kube):
    """The pods by name. Their namespace is closed, and db on n1 admits all but hook:

    steady, near  by their label          extra  by a policy of its own
    guest         by its namespace's label
    """
    ports = [objects.port(number, protocol.upper()) for number, protocol, *_ in FLOWS]
    kube.apply(
        *objects.namespace(NAMESPACE), *objects.namespace("guest", welcome="yes"),
        policies.policy("closed", {}, ingress=[], ns=NAMESPACE),
        policies.policy("no-egress", {"egress": "none"}, egress=[], ns=NAMESPACE),
        admits("db-allowed", "db", policies.pods(**ALLOWED)),
        admits("db-guests", "db", {"namespaceSelector": policies.select(welcome="yes")}),
        admits("extra", "db", policies.pods(role="extra")),
        *sample.database("n1", objects.port(traffic.STREAM_PORT, "UDP"), *ports),
        *webhook_server(kube), pod("steady", "n3", ALLOWED), pod("near", "n1", ALLOWED),
        pod("extra", "n2", {"role": "extra"}),
        objects.pod("guest", "guest", "n3", {}, objects.container()))
    found = {**pods.wait_running(kube, NAMESPACE), **pods.wait_running(kube, "guest")}
    for name in ("near", "extra", "steady"):
        sample.wait_served(found[name], sample.service_address(kube))
    assert [kube.proxy_modes(node) for node in kube.nodes] == [[kube.proxy_mode]] * 3
    return found


@pytest.fixture(scope="module")
def service(kube, app):
    """The address of db's Service."""
    return sample.service_address(kube)


@pytest.fixture
def stream(app, service):
    """Allowed traffic, which nothing in this file may disturb."""
    with traffic.Stream(app["steady"], app["db"], service) as running:
        yield running


def wait_reaches(source, address):
    wait_until(lambda: (said := traffic.ping(source, address, 1)) is None or NotYet(said), 60,
               f"{source.name} reaches {address}")


def is_refused(source, address):
    return traffic.ping(source, address, SILENT_S) is not None


def counters(node):
    listed = node.agent.status("policy", "list")
    return collections.Counter({"all": listed["refused_packets"], **{
        (policy["name"], verdict): policy[f"{verdict}_packets"] for policy in listed["policies"]
        for verdict in ("allowed", "refused")}})


def wait_logged(kube, node, *values):
    """Until one line of the agent's log has all these values."""
    wait_until(lambda: any(all(value in line for value in values)
                           for line in weft.logs(kube)[node.name].splitlines()),
               60, f"a line with {values} on {node.name}")


def test_refusal_is_logged_explained_and_counted(kube, app, service):
    def send(source, count):
        with traffic.new_socket(source, False, socket.SOCK_DGRAM) as sock:
            for _ in range(count):
                sock.sendto(b"?", (service, UDP_PORT))
    db, stranger = app["db"], app["hook"]
    flow = (f"{NAMESPACE}/hook", f"{NAMESPACE}/db", f"udp/{UDP_PORT}")
    isolating = ("closed", "db-allowed", "db-guests", "extra")
    wait_until(lambda: not db.run("ss", "-Htn"), 120, "the last packets of earlier connections")
    before = counters(db.node)
    send(stranger, 1)
    wait_logged(kube, db.node, *flow, stranger.address, db.address, f"{NAMESPACE}/closed")
    for node in kube.nodes:
        reason = node.weftctl_json("policy", "explain", *flow, code=3)["ingress"]
        assert reason["policies"] == [f"{NAMESPACE}/{name}" for name in isolating]
    send(stranger, 19)
    for _ in range(7):  # The fast path would carry the later packets of one flow.
        send(app["steady"], 1)
    want = {"all": 20, ("db-allowed", "allowed"): 7,
            **{(name, "refused"): 20 for name in isolating}}
    wait_until(lambda: (gain := counters(db.node) - before) == want or NotYet(f"{gain}"), 60,
               f"the counters gain {want}")


# ---- a pod's first packet

def run_dialling_pods(kube, service, wanted, first_node=0):
    """`wanted`: name -> (labels, seconds). Each pod connects to the Service at once, and ends.
    Returns their objects."""
    def all_ended(found):
        ended = [one for one in found if one["status"]["phase"] in ("Succeeded", "Failed")]
        return ended if len(ended) == len(wanted) else NotYet(f"{len(ended)} have ended")
    kube.apply(*(pod(name, f"n{i % 3 + 1}", {**labels, "batch": "yes"}, "/bin/sh", "-c", DIAL,
                     str(seconds), service, str(HTTP_PORT))
                 for i, (name, (labels, seconds)) in enumerate(wanted.items(), first_node)))
    with kubectl.Watch(kube, "pods", "-n", NAMESPACE, "-l", "batch") as watch:
        return watch.until(all_ended, 2 * WAIT_S, f"{len(wanted)} pods end")


def termination(ended):
    return ended["status"]["containerStatuses"][0]["state"]["terminated"]


def tcp_counters(ended):
    names, values = (line.split()[1:] for line in termination(ended)["message"].splitlines())
    return dict(zip(names, map(int, values)))


def syns_sent(ended):
    return tcp_counters(ended)["ActiveOpens"] + tcp_counters(ended)["RetransSegs"]


def outcome(ended):
    if termination(ended)["exitCode"] == 0:
        return f"SYN {syns_sent(ended)} answered"
    is_silent = syns_sent(ended) and not tcp_counters(ended)["InSegs"]
    return "silence" if is_silent else termination(ended)["message"]


def test_first_syn_of_a_pod_gets_the_right_verdict(kube, app, service):
    db, each = app["db"], 30
    db.nft("""table ip seen { chain in { type filter hook input priority 0;
                                         tcp flags syn counter; }; }""")
    before = counters(db.node)
    groups = {"friend": (ALLOWED, 30), "stranger": ({}, SILENT_S),
              "locked": ({**ALLOWED, "egress": "none"}, SILENT_S)}
    ended = run_dialling_pods(kube, service, {f"{name}-{i}": group for name, group in groups.items()
                                              for i in range(each)})
    kube.kubectl("-n", NAMESPACE, "delete", "pods", "-l", "batch", "--wait=false")
    of = {name: [one for one in ended if one["metadata"]["name"].startswith(name)]
          for name in groups}
    assert {name: collections.Counter(map(outcome, of[name])) for name in groups} == {
        "friend": {"SYN 1 answered": each}, "stranger": {"silence": each},
        "locked": {"silence": each}}
    assert f"counter packets {each} " in db.run("nft", "list", "table", "ip", "seen")
    assert ((counters(db.node) - before)["db-allowed", "refused"] ==
            sum(map(syns_sent, of["stranger"])))
    for name, policy in (("stranger", "closed"), ("locked", "no-egress")):
        wait_logged(kube, db.node, f"{NAMESPACE}/{name}-", db.address, f"{NAMESPACE}/{policy}")


def test_webhook_behind_default_deny(kube, app):
    """The API server dials the pod from its address in the range. A policy names its host."""
    def answer_has(words):
        said = kube.kubectl("-n", "guest", "create", "secret", "generic", "it", "--dry-run=server",
                            check=False).stderr
        return words in said or NotYet(said)
    kube.apply(objects.webhook(
        "hook", "secrets", ["CREATE"], timeoutSeconds=2,
        namespaceSelector=policies.select(**{"kubernetes.io/metadata.name": "guest"}),
        clientConfig={"caBundle": kube.pki.text("ca.crt"), "service": {
            "namespace": NAMESPACE, "name": "hook", "path": "/always-deny"}}))
    kube.apply(admits("hook", "hook", {"ipBlock": {"cidr": f"{API_ADDRESS}/32"}}))
    wait_until(lambda: answer_has("this webhook denies all requests"), 120, "the webhook answers")
    kube.kubectl("-n", NAMESPACE, "delete", "networkpolicy", "hook")
    wait_until(lambda: answer_has("failed calling webhook"), 120, "the closed webhook is silent")


# ---- pods that the test attaches itself

def call_cni(node, command, netns, **arguments):
    """As the runtime does it. Returns the CompletedProcess."""
    conflist = node.json("cat", f"{CONFLISTS}/10-weft.conflist")
    config = {**conflist["plugins"][0], "name": conflist["name"],
              "cniVersion": conflist["cniVersion"]}
    words = ";".join(f"{key}={value}" for key, value in {"IgnoreUnknown": 1, **arguments}.items())
    return node.run(f"{CNI_BIN}/weft", stdin=json.dumps(config), check=False, env={
        "CNI_COMMAND": command, "CNI_CONTAINERID": netns.name, "CNI_NETNS": netns.path,
        "CNI_IFNAME": "eth0", "CNI_PATH": CNI_BIN, "CNI_ARGS": words})


@contextlib.contextmanager
def attached(node, namespace, name, uid, **arguments):
    def add():
        done = call_cni(node, "ADD", netns, K8S_POD_NAMESPACE=namespace, K8S_POD_NAME=name,
                        K8S_POD_UID=uid, **arguments)
        return NotYet(done.stdout) if done.returncode else json.loads(done.stdout)
    netns = node.add_netns(name)
    try:
        result = wait_until(add, WAIT_S, f"ADD of {name}", poll_s=1)
        netns.address = result["ips"][0]["address"].removesuffix("/32")
        yield netns
    finally:
        call_cni(node, "DEL", netns)
        netns.remove()


def test_address_of_a_completed_pod_brings_no_rights(kube, app, service):
    """The completed Pod stays in the API server with its address. Its successor waits for a volume,
    so the test can send the ADD and ask for that address."""
    db = app["db"]
    wait_until(lambda: not kube.get("pods", "-n", NAMESPACE, "-l", "batch")["items"], WAIT_S,
               "earlier pods are gone")
    job, = run_dialling_pods(kube, service, {"job": (ALLOWED, 30)}, first_node=1)
    assert outcome(job) == "SYN 1 answered"
    node, address = kube.node(job["spec"]["nodeName"]), job["status"]["podIP"]
    kube.apply(with_volume(pod("successor", node.name, {}), configMap={"name": "absent"}))
    uid = kube.get("pod", "successor", "-n", NAMESPACE)["metadata"]["uid"]
    with attached(node, NAMESPACE, "successor", uid, IP=address) as successor:
        assert successor.address == address
        assert is_refused(successor, db.address)
        kube.kubectl("-n", NAMESPACE, "label", "pod", "successor", "role=allowed")
        wait_reaches(successor, db.address)
        kube.kubectl("-n", NAMESPACE, "delete", "pod", "job")
        assert traffic.ping(successor, db.address) is None


# ---- running connections

@pytest.mark.parametrize("client, change", [
    pytest.param("extra", "delete networkpolicy extra", id="policy"),
    pytest.param("near", "label pod near role-", id="pod_label"),
    pytest.param("guest", "label namespace guest welcome-", id="namespace_label")])
def test_change_ends_running_connections(kube, app, service, stream, client, change):
    def last_heard():
        return max(end.state()["heard_at"] for end in receivers)
    db, receivers = app["db"], []
    sample.wait_served(app[client], service)
    with contextlib.ExitStack() as stack:
        for port, protocol, up, down in FLOWS:
            there = stack.enter_context(Beats(db, "listen", protocol, db.address, port, down))
            here = stack.enter_context(Beats(app[client], "dial", protocol, service, port, up))
            receivers += [there] * bool(up) + [here] * bool(down)
        wait_until(lambda: all(end.state()["heard"] > 100 for end in receivers), 60, "all flows")
        kube.kubectl("-n", NAMESPACE, *change.split())
        wait_until(lambda: time.monotonic() - SILENT_S > last_heard(), ENDED_S, "the flows end")
        ended_at = last_heard()
        stream.wait_more(1000)
        assert last_heard() == ended_at
    stream.assert_no_loss()


def test_policies_hold_while_agents_die_and_the_api_server_hangs(kube, app, stream):
    db, client, server = app["db"], app["steady"], kube.control.daemons["kube-apiserver"]
    with Beats(db, "listen", "udp", db.address, 7101, 0) as there, \
            Beats(app["hook"], "dial", "udp", db.address, 7101, 1000) as here:
        pods.in_parallel(lambda node: node.agent.crash_in_pod(), [(db.node,), (client.node,)])
        server.pause()
        try:
            db.node.agent.crash_in_pod()
            with attached(db.node, NAMESPACE, "late", "1") as closed, \
                    attached(db.node, "guest", "free", "2") as free:
                wait_reaches(client, free.address)
                wait_reaches(db.node, closed.address)
                assert is_refused(client, closed.address)
        finally:
            server.resume()
        kube.wait_api()
        wait_until(lambda: db.node.agent.status("policy")["enforcement"] == "enforcing", WAIT_S,
                   "the agent has all facts again")
        stream.wait_more(1000)
        assert here.state()["sent"] > 0 == there.state()["heard"]
    stream.assert_no_loss()


def test_no_pod_reaches_the_port_of_the_agents(kube, app):
    def connects(place, address, seconds=SILENT_S):
        return place.run("timeout", seconds, "bash", "-c", f": </dev/tcp/{address}/{PEER_PORT}",
                         check=False).returncode == 0
    kube.apply(policies.policy("free", ALLOWED, egress=[policies.rule()], ns=NAMESPACE))
    addresses = [address for host in kube.hosts
                 for address in (host.address, host.agent.status()["overlay_ip"])]
    for address in addresses:
        wait_reaches(app["steady"], address)
    assert connects(kube.node("n1"), kube.node("n2").address, 30)
    tries = [(app[name], address) for name in ("steady", "guest") for address in addresses]
    assert [(place.name, address) for (place, address), is_open
            in zip(tries, pods.in_parallel(connects, tries)) if is_open] == []


def test_ebpf_runs_by_default(kube, app, variant):
    weft.wait_ebpf(kube, variant != "no_ebpf")
