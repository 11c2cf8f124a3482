# SPDX-License-Identifier: Apache-2.0
"""Status names the likely mistakes of an install. The cluster is dual-stack, and gets the plain
manifest. On n1, containerd looks for plugins where Debian's package does. On n2 it looks for
configurations elsewhere, as that of MicroK8s does."""

import re

import pytest

from wefttest import NotYet, wait_until
from wefttest.agent import warnings_of
from wefttest.kube import containerd, networks, objects, pods, sample, weft
from wefttest.kube.kubernetes import PLUGINS, WAIT_S, Kubernetes
from wefttest.kube.sample import NAMESPACE

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(600)]


def configure_runtime(node, text):
    node.write(containerd.CONFIG, text)
    node.daemons["containerd"].restart()


@pytest.fixture(scope="module")
def kube():
    with Kubernetes(2, dual=True) as made:
        weft.load_image(made)
        n1, n2 = made.nodes
        configure_runtime(n1, containerd.config().replace(networks.CNI_BIN, PLUGINS))
        configure_runtime(n2, containerd.config().replace(networks.CONFLISTS, "/etc/cni/other.d"))
        made.kubectl("apply", "-f", weft.MANIFEST)
        weft.wait_rolled_out(made)
        made.apply(*objects.namespace(NAMESPACE), sample.pod("web", "n1", {}, "/agnhost", "pause"))
        yield made


def wait_status(node, *parts):
    def says():
        text = " ".join(node.run("weftctl", "status", check=False).stdout.split())
        return text if all(part in text for part in parts) else NotYet(text)
    return wait_until(says, WAIT_S, f"the status of {node.name} to say {parts}", poll_s=1)


def wait_no_warning(node, part):
    wait_until(lambda: part not in str(warnings_of(node.agent.status())), WAIT_S,
               f"no warning on {node.name} about {part}", poll_s=1)


def set_variable(kube, container, assignment):
    """Replaces all pods at once, because a rollout stops at one that is not ready."""
    kube.kubectl("-n", "weft", "set", "env", "ds/weft", "-c", container, assignment)
    kube.kubectl("-n", "weft", "delete", "pods", "--all")


def count_restarts(kube):
    return sum(status["restartCount"] for pod in kube.get("pods", "-n", "weft")["items"]
               for status in pod["status"]["containerStatuses"])


def test_runtime_that_does_not_call_weft_is_named(kube):
    n1, n2 = kube.nodes
    wait_status(n1, "the container runtime on n1 does not call Weft", f"{NAMESPACE}/web is waiting",
                networks.CNI_BIN, networks.CONFLISTS)
    wait_status(n2, "the container runtime on n2 does not call Weft", "has no CNI configuration")
    assert n1.agent.status()["code"] == n2.agent.status()["code"] == "not-called"


def test_value_in_the_status_is_the_cure(kube):
    n1, n2 = kube.nodes
    line = re.search('bin_dir = ".*?"', wait_status(n1, containerd.CONFIG))[0]
    configure_runtime(n1, re.sub('bin_dir = ".*"', line, n1.run("cat", containerd.CONFIG)))
    configure_runtime(n2, containerd.config())
    pods.wait_running(kube, NAMESPACE)
    for node in kube.nodes:
        node.agent.wait_status(lambda status: status["code"] != "not-called", "no fault")


def test_pods_that_wait_for_something_else_raise_no_alarm(kube):
    n1 = kube.nodes[0]
    kube.apply({"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "handler": "nvidia",
                "metadata": {"name": "nvidia"}})
    kube.apply(sample.pod("gpu", "n1", {}, runtimeClassName="nvidia"),
               sample.pod("disk", "n1", {}, volumes=[{"name": "a", "secret": {"secretName": "a"}}]))
    begun_ms = n1.agent.status()["uptime_ms"]
    later = n1.agent.wait_status(lambda status: status["uptime_ms"] > begun_ms + 35_000, "35 s")
    assert later["code"] != "not-called"


def test_dual_stack_cluster_learns_that_it_gets_ipv4_alone(kube):
    wait_status(kube.nodes[0], "its pods get only IPv4", "WEFT_FAMILIES=v4,v6")


@pytest.mark.parametrize("target, annotation, words", [
    ("node/n1", "weft/advertize=ExternalIP", "weft/advertize has no effect"),
    ("node/n1", "weft/advertise=ExternalIP", "weft/advertise must be an IPv4 address"),
    ("pod/web", "weft/address=10.32.0.9", f"the pod {NAMESPACE}/web has no effect"),
    ("pod/web", "weft/ip=10.32.0.9", "without WEFT_POD_ANNOTATIONS=on"),
])
def test_annotation_without_effect_is_named(kube, target, annotation, words):
    kube.kubectl("-n", NAMESPACE, "annotate", target, annotation)
    wait_status(kube.nodes[0], words)
    kube.kubectl("-n", NAMESPACE, "annotate", target, annotation.partition("=")[0] + "-")
    wait_no_warning(kube.nodes[0], words)


@pytest.mark.parametrize("container, name, value", [
    ("weftd", "WEFT_MTU", "big"),
    ("weftd", "WEFT_ENCRIPT", "all"),
    ("weft-kube", "WEFT_LEADER_LABEL", "no label"),
])
def test_bad_setting_is_named_and_restarts_nothing(kube, container, name, value):
    def is_named():
        done = weft.weftctl(kube, "status", pod=weft.agent_pods(kube).get("n1", "ds/weft"))
        return name in done.stdout + done.stderr or NotYet(done.stdout + done.stderr)
    set_variable(kube, container, f"{name}={value}")
    wait_until(is_named, WAIT_S, f"status names {name}", poll_s=1)
    assert count_restarts(kube) == 0
    set_variable(kube, container, f"{name}-")
    weft.wait_rolled_out(kube)


def test_pods_work_despite_a_bad_setting_of_weft_fast(kube):
    set_variable(kube, "weft-fast", "WEFT_LOG_LEVEL=loud")
    weft.wait_rolled_out(kube)
    weft.wait_logs(kube, "weft", "ds/weft", "weft-fast", "WEFT_LOG_LEVEL")
    assert count_restarts(kube) == 0
