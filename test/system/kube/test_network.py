# SPDX-License-Identifier: Apache-2.0
"""All that Kubernetes wants of a network. The variant `static` has no agent: a test that fails
there too shows a fault of the cluster, and not of Weft."""

import itertools
import json
import time

import pytest

from wefttest import traffic, wait_until
from wefttest.kube import admission, chart, components, kubectl, networks, pods, weft
from wefttest.kube.kubernetes import OUTSIDE, Kubernetes
from wefttest.kube.pods import HOST_PORT, http, in_parallel, source_seen, try_http
from wefttest.kube.workloads import NAMESPACE, Workloads

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(600)]

CURL_REFUSED = 7


@pytest.fixture(scope="module", params=[
    pytest.param("weft", marks=pytest.mark.shares("kube")),
    *(pytest.param(name, marks=pytest.mark.search("variants")) for name in ("no_ebpf", "static"))])
def network(request):
    return request.param


@pytest.fixture(scope="module")
def kube(request, network):
    if network == "weft":
        yield request.getfixturevalue("shared_kube")
    elif network == "static":
        with Kubernetes(3, pod_range=components.POD_RANGE) as made:
            networks.install_static(made)
            yield made
    else:
        with weft.installed(3, fast_path="off", control_plane_joins=True) as made:
            yield made


@pytest.fixture(scope="module")
def workloads(kube):
    return Workloads(kube)


@pytest.fixture
def clients(workloads):
    return list(workloads.clients.values())


@pytest.fixture(scope="module")
def shell(kube, network):
    if network == "static":
        pytest.skip("this network has no agent")
    return chart.HelmShell(kube)


def guide(words):
    return (chart.block(words, "guides/publish.md").replace("via cloud", "via n1")
            .replace("games", NAMESPACE))


def ask_api_server(kube, workloads, path):
    """From a pod's network, by the API server's Service, with the pod's own token."""
    token = workloads.exec(workloads.one, "cat", admission.TOKEN)
    return workloads.one.json("curl", "-sS", "-m", "30", "--cacert", "/mnt/pki/ca.crt", "-H",
                              f"Authorization: Bearer {token}",
                              f"https://{kube.api_service}/{path}")


def test_all_nodes_are_ready_and_have_pods(kube, workloads):
    assert {kube.conditions(node)["Ready"]["status"] for node in kube.nodes} == {"True"}
    assert {pod.node for pod in workloads.web} == set(kube.nodes)


def test_pods_connect_and_keep_their_addresses(workloads):
    workloads.assert_clients_connect()


def test_pods_ping_each_other(workloads):
    traffic.assert_all_answer([(a, b.address, b.name) for a, b in workloads.client_pairs()])


def test_published_port_leads_to_labels(kube, workloads, shell):
    """The pod is on n2, and both nodes have kube-proxy's rules."""
    said = shell.type(guide("kubectl weft publish").replace("25565", "8443:8080")
                      .replace("app=minecraft", "app=one"))
    assert workloads.one.name in said
    front, public = kube.nodes[0], "198.51.100.7"
    kube.outside.ip(f"addr add {public} dev lo")
    front.ip(f"route add {public} via {OUTSIDE}")
    assert public == pods.client_of(kube.outside.run(
        "curl", "-sS", "-m", 30, "--interface", public, f"http://{front.address}:8443/clientip"))
    shell.type("kubectl weft publish remove 8443:8080")


def test_exit_is_removed_for_one_namespace(shell):
    """The guide is for Docker here, and says that a namespace may take the network's place."""
    def type_for(namespace, words):
        command = guide(words).splitlines()[-1]
        shell.type(command.replace("weftctl", "kubectl weft")
                   .replace("--network shop", f"--namespace {namespace}"))
    for namespace in "mail", "blog":
        type_for(namespace, "weftctl route add default")
    type_for("blog", "weftctl publish remove")
    left = shell.type("kubectl weft route list")
    assert "namespace/mail" in left and "namespace/blog" not in left
    type_for("mail", "weftctl publish remove")


def test_published_port_awaits_readiness(kube, workloads, shell):
    """The pod serves all the time, but is ready only while it has a file."""
    front = kube.nodes[0]
    probe = {"exec": {"command": ["sh", "-c", "test -e /dev/shm/ready"]}, "periodSeconds": 1}
    workloads.kubectl("run", "late", "--image=weft.test/agnhost:1", "--overrides", json.dumps(
        {"spec": {"nodeName": "n2", "terminationGracePeriodSeconds": 1, "containers": [
            {"name": "it", "image": "weft.test/agnhost:1", "imagePullPolicy": "Never",
             "args": ["netexec", "--http-port=8080"], "readinessProbe": probe}]}}))
    workloads.kubectl("wait", "pod/late", "--for=jsonpath={.status.phase}=Running", "--timeout=5m")
    shell.type(f"kubectl weft publish 8444:8080 run=late -n {NAMESPACE} via n1")

    def wait_leads_to(words, curl_exit):
        wait_until(lambda: words in shell.type("kubectl weft publish list --node n1"), 90, words)
        wait_until(lambda: curl_exit == kube.outside.run(
            "curl", "-sm", 5, f"http://{front.address}:8444/", check=False).returncode, 90,
            f"curl's exit code {curl_exit}")
    wait_leads_to("late on n2: not ready", CURL_REFUSED)
    workloads.kubectl("exec", "late", "--", "sh", "-c", ": >/dev/shm/ready")
    wait_leads_to("late on n2\n", 0)
    shell.type("kubectl weft publish remove 8444:8080")
    workloads.kubectl("delete", "pod", "late")


def test_large_answers_arrive(workloads):
    in_parallel(pods.assert_large_answer, [(a, b.address) for a, b in workloads.client_pairs()])


def test_nodes_reach_pods(kube, clients):
    in_parallel(http, [(node, pod.address) for node in kube.nodes for pod in clients])


def test_pods_reach_nodes(kube, clients):
    traffic.assert_all_answer([(pod, node.address, node.name)
                               for pod in clients for node in kube.nodes])


def test_rbac_refuses_a_pod(kube, workloads):
    assert ask_api_server(kube, workloads, "api/v1/nodes")["code"] == 403


def test_node_authorizer_refuses_a_kubelet(kube):
    assert "Forbidden" in kube.kubectl("get", "secrets", "-A", check=False, user="n1").stderr


def test_api_server_dials_pods(kube, clients):
    """As it does for webhooks. Its host is no Node."""
    for pod in clients:
        assert pods.client_of(kube.kubectl(
            "get", "--raw", f"/api/v1/namespaces/{NAMESPACE}/pods/{pod.name}:8080/proxy/clientip"))


def test_kubectl_logs(workloads, clients):
    for pod in clients:
        assert workloads.kubectl("logs", pod.name, "--tail=1").strip()


def test_kubectl_exec(workloads, clients):
    for pod in clients:
        assert workloads.exec(pod, "sh", "-c", "echo $((6*7))").strip() == "42"


def test_kubectl_port_forward(kube, workloads):
    forward = kubectl.popen(kube, "-n", NAMESPACE, "port-forward", workloads.one.name, "18080:8080")
    try:
        traffic.wait_line(forward, 60, "kubectl port-forward")
        assert http(kube.control, "127.0.0.1", 18080) == workloads.one.name
    finally:
        traffic.stop(forward)


def test_rolling_update(kube, workloads):
    workloads.kubectl("set", "env", "ds/client", f"ROLLED={time.monotonic()}")
    kube.wait_rolled_out(NAMESPACE, "ds/client")
    workloads.find_pods()
    workloads.assert_clients_connect()


class TestServices:
    @pytest.fixture(scope="class", params=["iptables", "nftables"], autouse=True)
    def proxy(self, request, workloads):
        """In nftables mode, kube-proxy also has a pod range that is not Weft's, as on a cluster
        that was made for another network."""
        workloads.use_proxy(request.param,
                            components.POD_RANGE if request.param == "nftables" else "")

    def test_cluster_ip_leads_to_every_pod(self, workloads, clients):
        def reach_all(client):
            missing = {pod.name for pod in workloads.web}

            def none_is_missing():
                missing.discard(http(client, address, 80))
                return not missing
            wait_until(none_is_missing, 120, f"{client.name} reaches all of web", poll_s=0.01)
        address = workloads.cluster_ip("web")
        in_parallel(reach_all, zip(clients))

    def test_cluster_ip_from_nodes(self, kube, workloads):
        address = workloads.cluster_ip("web")
        in_parallel(http, [(node, address, 80) for node in kube.nodes] * 5)

    def test_node_port_from_outside(self, kube, workloads):
        port = workloads.node_port("web")
        in_parallel(http, [(kube.outside, node.address, port) for node in kube.nodes] * 4)

    def test_local_node_port_from_outside(self, kube, workloads):
        """With externalTrafficPolicy Local only the pod's node answers, and the source is kept."""
        port, home = workloads.node_port("one"), workloads.one.node
        assert source_seen(kube.outside, home.address, port) == OUTSIDE
        others = [(kube.outside, node.address, port) for node in kube.nodes if node is not home]
        assert not any(in_parallel(try_http, others))

    def test_local_node_port_from_nodes(self, kube, workloads):
        port, home = workloads.node_port("one"), workloads.one.node
        for node in set(kube.nodes) - {home}:
            assert source_seen(node, home.address, port) == node.address

    def test_hairpin(self, workloads):
        request = (workloads.one, workloads.cluster_ip("one"), 80)
        assert set(itertools.starmap(http, [request] * 5)) == {workloads.one.name}

    def test_session_affinity(self, workloads):
        request = (workloads.clients["n1"], workloads.cluster_ip("sticky"), 80)
        assert len(set(itertools.starmap(http, [request] * 10))) == 1

    def test_udp(self, workloads, clients):
        dial = f"dial?request=hostname&protocol=udp&host={workloads.cluster_ip('web')}&port=90"
        for client in clients:
            assert '"web-' in http(client, "127.0.0.1", path=f"{dial}&tries=1")

    def test_host_port(self, kube, workloads):
        pod, = workloads.pods_of("hostport")
        assert http(kube.outside, pod.node.address, HOST_PORT) == pod.name

    def test_dns(self, kube, workloads, clients):
        for client in clients:
            assert kube.api_service in workloads.exec(
                client, "nslookup", f"kubernetes.default.svc.{components.DOMAIN}")

    def test_dns_search_list(self, workloads, clients):
        for client in clients:
            assert workloads.exec(client, "wget", "-qO-", "http://web/hostname").startswith("web-")

    def test_ingress(self, kube, workloads):
        """From outside to a NodePort, whose pod asks a Service by name for the answer."""
        assert '"web-' in http(kube.outside, workloads.one.node.address, workloads.node_port("one"),
                               "dial?request=hostname&protocol=http&host=web&port=80&tries=1")

    def test_pod_reaches_the_api_server(self, kube, workloads):
        assert "gitVersion" in ask_api_server(kube, workloads, "version")


def test_ebpf_runs_by_default(kube, workloads, network):
    weft.wait_ebpf(kube, network == "weft")
