# SPDX-License-Identifier: Apache-2.0
"""The sections "Kubernetes" of docs/guides/homes.md and clients.md, with the default settings, on
Kubernetes and on k3s. n1 is the control plane's node, behind a cloud's one-to-one NAT. n2 and n3
are in two homes whose routers forward no port, and the laptop is in a third.

The API server would be too slow in the guest. It runs outside, and a pod on n1 dials in its place.
"""

import re
import shutil
from types import SimpleNamespace

import pytest

from weftbuild import archive
from wefttest import NotYet, policies, wait_until
from wefttest.access import start_client
from wefttest.journey.images import files_for
from wefttest.kube import chart, emulated, k3s, objects, sample, weft, workloads
from wefttest.kube.emulated import WAIT_S
from wefttest.kube.kubernetes import UNDERLAY, Kubernetes, gateway
from wefttest.kube.pods import HTTP_PORT
from wefttest.kube.sample import NAMESPACE
from wefttest.vm.encrypted import Tcpdump

# The guest runs in real time, and needs a core to itself for a quarter of an hour. The release
# check has lines/test_kube_nodes.py and test_kube_client.py instead.
pytestmark = [pytest.mark.search("variants"), pytest.mark.exclusive, pytest.mark.story,
              pytest.mark.time_limit(3000)]

NODES = {"n1": "172.31.0.5", "n2": "192.168.1.10", "n3": "192.168.2.10"}
INNER = {**NODES, "pc": "192.168.3.10"}
OUTER = {name: f"{UNDERLAY}.{number}" for number, name in enumerate(INNER, 1)}
KUBELET_PORT, REDIS_PORT, HOST_PORT = 10250, 6379, 8081
FORWARDERS = {"n2": 10262, "n3": 10263}
TOOLS_IMAGE = "weft.test/tools:1"
ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
# All that may cross the internet: WireGuard, the agents, and TLS to the API server and to n1.
NOT_ENCRYPTED = ("ip and not (udp port 6786 or udp port 6788 or tcp port 6785 or tcp port 6443 or "
                 f"icmp or (host {UNDERLAY}.100 and tcp))")


def add_router(kube, name, chain):
    router = kube.underlay.add_netns(f"router-{name}")
    kube.underlay.ip(f"""link add lan-{name} up type bridge
        link add in-{name} up master lan-{name} type veth peer name inner netns {router.name}
        link add out-{name} up master lan type veth peer name outer netns {router.name}""")
    router.ip(f"""addr add {gateway(INNER[name])}/24 dev inner
                  addr add {OUTER[name]}/24 dev outer
                  link set inner up
                  link set outer up""")
    router.sysctl("net/ipv4/ip_forward", 1)
    router.nft(f"""table ip router {{
        chain out {{ type nat hook postrouting priority srcnat; oifname "outer" masquerade; }}
        chain in {{ {chain}; }}
    }}""")


def add_sites(kube):
    add_router(kube, "n1", "type nat hook prerouting priority dstnat; "
               f"ip daddr {OUTER['n1']} dnat to {INNER['n1']}")
    for name in "n2", "n3", "pc":
        add_router(kube, name, 'type filter hook prerouting priority 0; '
                   'iifname "outer" ct state new drop')
    kube.control.ip(f"route add {INNER['n1']} via {OUTER['n1']}")


def write_archives(kube):
    """By node. k3s's agents start without the images that the other nodes have in their cache."""
    tools = kube.path("tools.tar")
    archive.write_image(tools, TOOLS_IMAGE, {"/bin/busybox": shutil.which("busybox"), **files_for(
        {"/bin/redis-server": "redis-check-rdb", "/bin/curl": "curl"})}, {"/bin/sh": "busybox"})
    if not isinstance(kube, k3s.K3s):
        return {"n3": [tools]}
    pause, agnhost, dns = map(kube.write_archives().get, ("pause", "agnhost", "coredns"))
    return {"n1": [pause, agnhost, dns], "n2": [pause, agnhost], "n3": [pause, tools]}


@pytest.fixture(scope="module", params=["kubernetes", "k3s"])
def kube(request):
    with k3s.Server() if request.param == "k3s" else Kubernetes(0) as made:
        made.elsewhere = NODES
        add_sites(made)
        with emulated.nodes(made, len(NODES), "lan-{}".format, write_archives(made)):
            yield made


@pytest.fixture(scope="module")
def shell(kube):
    return chart.HelmShell(kube)


@pytest.fixture(scope="module")
def laptop(kube):
    """This kernel may lack WireGuard. wg-quick then uses wireguard-go, as the apps do."""
    place = kube.underlay.add_netns("pc")
    kube.underlay.ip("link add pc up master lan-pc type veth peer name eth0 netns pc")
    place.ip(f"""addr add {INNER['pc']}/24 dev eth0
                 link set eth0 up
                 route add default via {gateway(INNER['pc'])}""")
    return SimpleNamespace(place=place, resolver="")


def wait_prints(kube, text, *argv):
    def prints():
        done = kube.kubectl("-n", NAMESPACE, *argv, check=False)
        return text in done.stdout or NotYet((done.stdout + done.stderr)[-400:])
    wait_until(prints, WAIT_S, f"kubectl {' '.join(argv)} to print {text}", poll_s=3)


def start_host_pod(kube):
    """It serves a file on n1's own address, and dials the homes' kubelets for the API server. k3s's
    server needs no help, because its agents dial it."""
    script = "".join(f"busybox nc -ll -p {port} -e busybox nc {NODES[name]} {KUBELET_PORT} & "
                     for name, port in FORWARDERS.items())
    emulated.start_pod(kube, sample.pod(
        "on-host", "n1", {"app": "on-host"}, "sh", "-c",
        f"{script} exec busybox httpd -f -p {HOST_PORT} -h /etc", hostNetwork=True,
        restartPolicy="Always"))
    kube.apply(objects.service(NAMESPACE, "on-host", [objects.port(HOST_PORT)]))
    for name, port in () if isinstance(kube, k3s.K3s) else FORWARDERS.items():
        kube.control.nft(f"""table ip forwarder {{ chain out {{
            type nat hook output priority -100
            ip daddr {NODES[name]} tcp dport {KUBELET_PORT} dnat to {NODES['n1']}:{port}
        }}; }}""")


def start_database(kube):
    """On n3. Its account may read the kubelets' metrics."""
    redis = sample.pod("redis", "n3", {"app": "redis"}, "redis-server", "--protected-mode", "no",
                       restartPolicy="Always", automountServiceAccountToken=True)
    redis["spec"]["containers"][0]["image"] = TOOLS_IMAGE
    kube.kubectl("create", "clusterrolebinding", "scraper",
                 "--clusterrole=system:kubelet-api-admin", f"--serviceaccount={NAMESPACE}:default")
    kube.apply(objects.service(NAMESPACE, "redis", [objects.port(REDIS_PORT)]))
    emulated.start_pod(kube, redis)


def start_dns(kube):
    """One on n1, with probes that leave the guest some time for other work."""
    text = re.sub(r" *livenessProbe.*\n", "", workloads.dns_manifest(kube))
    for old, new in (("replicas: 2", "replicas: 1"), ("periodSeconds: 1}", "periodSeconds: 10}"),
                     ("dnsPolicy: Default", "dnsPolicy: Default\n      nodeName: n1")):
        assert old in text
        text = text.replace(old, new)
    kube.kubectl("apply", "-f", "-", stdin=text)
    kube.wait_rolled_out("kube-system", "deploy/coredns", WAIT_S)


def assert_logs_and_exec_work(kube):
    for client, target in (("n1", "n2"), ("n2", "n1")):
        wait_prints(kube, target, "exec", client, "--", "busybox", "timeout", "20", "wget", "-qO-",
                    f"http://{target}-only:{HTTP_PORT}/hostname")
        wait_prints(kube, "GET /hostname", "logs", target)
    wait_prints(kube, "Ready to accept connections", "logs", "redis")


def assert_pods_reach_nodes(kube):
    """As metrics-server and Prometheus do, and through a Service."""
    for address in NODES.values():
        wait_prints(kube, "node_cpu_usage_seconds_total", "exec", "redis", "--", "sh", "-c",
                    f'curl -sS -m 60 --cacert {ACCOUNT}/ca.crt -H "Authorization: Bearer '
                    f'$(busybox cat {ACCOUNT}/token)" '
                    f'https://{address}:{KUBELET_PORT}/metrics/resource')
    wait_prints(kube, "n1", "exec", "redis", "--", "curl", "-sS", "-m", "20",
                f"http://on-host:{HOST_PORT}/hostname")


def assert_homes_reach_each_other(kube):
    wait_prints(kube, "n2", "exec", "redis", "--", "curl", "-sS", "-m", "20",
                f"http://n2-only:{HTTP_PORT}/hostname")


def ask_database(laptop, *words):
    """With the DNS line of the laptop's file, which wg-quick would have put into resolv.conf."""
    done = laptop.place.run(
        "unshare", "--mount", "sh", "-ec", 'cat >/run/pc.conf; mount --bind /run/pc.conf '
        '/etc/resolv.conf; timeout 20 redis-cli -h redis "$@"', "-", *words,
        stdin=laptop.resolver, check=False)
    return done.stdout.strip() or NotYet(done.stderr)


def wait_laptop_queries(laptop):
    wait_until(lambda: ask_database(laptop, "set", "from", "the laptop"), WAIT_S,
               "the laptop reaches the database", poll_s=2)
    assert ask_database(laptop, "get", "from") == "the laptop"


def test_nodes_connect(kube):
    def homes_in(answer):
        return {peer["name"] for peer in answer["peers"] if peer["behind_nat"]
                and (peer["path"], peer["encryption"]) == ("reachable", "encrypted")}
    weft.name_leaders(kube, "n1")
    kube.kubectl("annotate", "node", "n1", f"weft/advertise={OUTER['n1']}")
    emulated.install(kube, weft.manifest())
    weft.wait_answer(kube, ["peers"], lambda answer: homes_in(answer) == {"n2", "n3"},
                     pod=weft.agent_pods(kube)["n1"])


def test_pods_start(kube):
    emulated.start_servers(kube)
    for name, app in (("n1", "other"), ("n2", "db")):
        kube.apply(objects.service(NAMESPACE, f"{name}-only", [objects.port(HTTP_PORT)], app))
    start_host_pod(kube)
    start_database(kube)
    start_dns(kube)


def test_laptop_joins_the_namespace(shell, laptop):
    assert shell.type(chart.block("kubectl weft client add", "guides/clients.md").replace(
        " dev ", f" {NAMESPACE} ") + "stat -c %a weft.conf") == "600\n"
    file = shell.type("cat weft.conf")
    server, *domains = re.search("DNS = (.*)", file)[1].split(", ")
    laptop.resolver = f"nameserver {server}\nsearch {' '.join(domains)}\n"
    start_client(laptop.place, file)
    wait_laptop_queries(laptop)


def assert_all_works(kube, laptop):
    with Tcpdump(kube.underlay, NOT_ENCRYPTED, "lan") as readable:
        assert_logs_and_exec_work(kube)
        assert_pods_reach_nodes(kube)
        assert_homes_reach_each_other(kube)
        wait_laptop_queries(laptop)
        readable.assert_empty()
    weft.wait_well(kube)


def test_all_works_and_the_routers_see_no_payload(kube, laptop):
    assert_all_works(kube, laptop)


def test_file_survives_a_new_pod_of_weft(kube, laptop):
    kube.kubectl("-n", "weft", "delete", "pod", weft.agent_pods(kube)["n1"], seconds=WAIT_S)
    wait_laptop_queries(laptop)
    weft.wait_rolled_out(kube, WAIT_S)
    wait_laptop_queries(laptop)


def test_all_works_after_a_reboot_of_all(kube, laptop):
    emulated.reboot_all(kube, NODES["n1"])
    assert_all_works(kube, laptop)


def test_policy_keeps_the_laptop_out(kube, laptop):
    kube.apply(sample.admits("redis", "redis", policies.pods(app="web")))
    wait_until(lambda: not ask_database(laptop, "ping"), WAIT_S, "the laptop is refused")
    kube.apply(sample.admits("redis", "redis",
                             {"podSelector": {"matchLabels": {"name.weft/laptop": ""}}}))
    wait_laptop_queries(laptop)


def test_service_is_encrypted_and_filtered(kube):
    emulated.assert_service_is_encrypted_and_filtered(kube)
