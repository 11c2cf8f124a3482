# SPDX-License-Identifier: Apache-2.0
"""Weft on a cluster as a user has it: the image, the manifest, and weftctl in the agents' pods."""

import base64
import contextlib
import json
import os
import pathlib
import re

from wefttest import SOURCE, NotYet, ebpf, image, keys, step, wait_until
from wefttest.agent import CONFINE
from wefttest.kube import chart, networks
from wefttest.kube.kubernetes import WAIT_S, Kubernetes

MANIFESTS = os.path.join(SOURCE, "deploy", "kubernetes")
MANIFEST = os.path.join(MANIFESTS, "weft.yaml")
RESET = os.path.join(MANIFESTS, "reset.yaml")
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


# ---- installing

def load_image(kube):
    networks.load_image(kube, image.build(kube.path("weft.tar")).path)
    step("Weft's image is on every node")


def manifest(fast_path=None, **settings):
    """The text of weft.yaml, with other values for variables that it has: FAMILIES="v6"."""
    text = (chart.render("--set", f"fastPath={fast_path},createNamespace=true") if fast_path else
            pathlib.Path(MANIFEST).read_text("ascii"))
    for name, value in settings.items():
        text, count = re.subn(rf'(WEFT_{name}, value: )"\w*"', rf'\1"{value}"', text)
        assert count, f"the manifest does not set WEFT_{name}"
    return text


def install(kube, text=None, seconds=WAIT_S):
    """kubectl apply, and nothing else."""
    kube.kubectl("apply", "-f", "-", stdin=text or manifest())
    kube.wait_nodes_ready(seconds)
    wait_rolled_out(kube, seconds)
    step("Weft is installed")


def secret(kube):
    return base64.b64decode(
        kube.get("secret", "weft", "-n", kube.weft_namespace)["data"]["secret"]).decode()


def join_control_plane(kube, *options):
    """The control plane's host has no kubelet. weftd runs there as on any Linux host, so that the
    API server reaches pods."""
    host = kube.control
    keys.provide(host.root("/var/lib/weft"), token=wait_answer(kube, ["token"])["token"])
    host.agent.start(host.write_secret(secret(kube)), *options,
                     *(f"--peer={node.address}" for node in kube.nodes), prefix=CONFINE)
    host.agent.wait_ready()


@contextlib.contextmanager
def installed(nodes=3, proxy="iptables", fast_path=None, control_plane_joins=False):
    """A Kubernetes whose nodes are Ready with Weft's manifest."""
    text = manifest(fast_path, **{"PLAIN_NODES": "on"} if control_plane_joins else {})
    with Kubernetes(nodes, proxy) as kube:
        load_image(kube)
        install(kube, text)
        if control_plane_joins:
            join_control_plane(kube)
        yield kube


def wait_rolled_out(kube, seconds=WAIT_S):
    kube.wait_rolled_out(kube.weft_namespace, "ds/weft", seconds)


def name_leaders(kube, *names):
    """Exactly these Nodes get the label of the control plane."""
    kube.kubectl("label", "--overwrite", "nodes", *names, f"{CONTROL_PLANE}=")
    for node in kube.get("nodes", "-l", CONTROL_PLANE)["items"]:
        if node["metadata"]["name"] not in names:
            kube.kubectl("label", "node", node["metadata"]["name"], f"{CONTROL_PLANE}-")


def footprint(kube, node):
    """All of a node and of its Node that Weft changes, and that a reset must restore."""
    found = kube.get("node", node.name)
    files = node.run("find", "/opt/cni", "/etc/cni", "/var/lib/weft", "/run/weft", check=False)
    sysctls = node.run("sh", "-c", "grep -H . /proc/sys/net/ipv4/conf/*/forwarding "
                       "/proc/sys/net/ipv4/conf/*/rp_filter")
    return {**node.state(),
            "conditions": sorted(one["type"] for one in found["status"]["conditions"]),
            "annotations": [key for key in found["metadata"].get("annotations", ())
                            if "weft" in key],
            "tables": sorted(node.run("nft", "list", "tables").splitlines()),
            "files": sorted(files.stdout.splitlines()), "sysctls": sorted(sysctls.splitlines())}


# ---- its pods

def agent_pods(kube):
    """The name of Weft's pod on each node, by the node's name."""
    found = kube.get("pods", "-n", kube.weft_namespace, "-l", "app.kubernetes.io/name=weft")
    return {pod["spec"]["nodeName"]: pod["metadata"]["name"] for pod in found["items"]}


def logs(kube, container="weftd"):
    """The log of each node's container, by the node's name."""
    return {node: kube.kubectl("-n", kube.weft_namespace, "logs", pod, "-c", container)
            for node, pod in agent_pods(kube).items()}


def wait_logs(kube, namespace, name, container, words):
    """Until the container of a DaemonSet has said them as often as there are nodes."""
    def all_have_said():
        said = kube.kubectl("-n", namespace, "logs", name, "-c", container, "--all-pods",
                            "--tail=-1", check=False).stdout
        return said.count(words) >= len(kube.nodes) or NotYet(said[-400:])
    wait_until(all_have_said, WAIT_S, f"{container} of {name} to say '{words}'", poll_s=2)


def weftctl(kube, *argv, pod="ds/weft"):
    """By kubectl exec. Returns the CompletedProcess."""
    return kube.kubectl("-n", kube.weft_namespace, "exec", pod, "-c", "weftd", "--", "weftctl",
                        *argv, check=False)


def wait_answer(kube, argv, condition=bool, code=0, pod="ds/weft"):
    """Until weftctl, by kubectl exec, has this exit code and its JSON meets the condition. Returns
    the JSON."""
    def answers():
        done = weftctl(kube, *argv, "-o", "json", pod=pod)
        if done.returncode == code and condition(answer := json.loads(done.stdout)):
            return answer
        return NotYet(f"exit code {done.returncode}\n{done.stdout}{done.stderr}")
    return wait_until(answers, WAIT_S, f"weftctl {' '.join(argv)} in {pod}", poll_s=2)


def is_well(status, nodes):
    """No fault and no warning, and the first line counts so many nodes."""
    return status["code"] == "well" and str(nodes) in status["verdict"].split()


def wait_well(kube):
    pods = agent_pods(kube).values()
    for pod in pods:
        wait_answer(kube, ["status"], lambda status: is_well(status, len(pods)), pod=pod)


def wait_ebpf(kube, is_attached):
    def all_agree():
        found = [len(ebpf.programs(node, "eth0")) for node in kube.nodes]
        return set(found) == {2 if is_attached else 0} or NotYet(f"programs: {found}")
    wait_until(all_agree, WAIT_S, f"eBPF on each underlay: {is_attached}")


def run_pod_test(kube):
    """`weftctl test --pods` may make no namespace in the agent's container, and prints a command
    for kubectl instead. This runs that command, and returns its JSON."""
    def printed_command():
        done = weftctl(kube, "test", "--pods")
        found = re.search(f"kubectl -n {kube.weft_namespace} run.*?(?=</dev/null)", done.stdout,
                          re.S)
        return found[0] if found and done.returncode == 3 else NotYet(str(done))
    command = wait_until(printed_command, WAIT_S, "a command for the test of pods", poll_s=2)
    said = kube.shell(f"{command} -o json </dev/null")
    return json.JSONDecoder().raw_decode(said[said.index("{"):])[0]


def assert_pod_test_is_complete(kube, families):
    """On a cluster of two nodes with CoreDNS."""
    node = kube.nodes[0]
    result = run_pod_test(kube)
    assert result["not_tested"] == 0
    # The other node and a pod there, in each family and two sizes; a Service; DNS.
    assert result["passed"] - node.weftctl_json("test")["passed"] == 4 * families + 2
    assert len(kube.get("pods", "-n", kube.weft_namespace)["items"]) == 2, "a pod is left"
    # By itself, a node can test neither a Service nor DNS.
    assert node.weftctl_json("test", "--pods")["not_tested"] == 2


# ---- its ledger

def head(kube):
    """The fields of the stored ledger's head."""
    said = kube.kubectl("-n", kube.weft_namespace, "get", "configmap", "weft-ledger",
                        "--ignore-not-found", "-o", "jsonpath={.metadata.annotations.weft/head}")
    return dict(word.split("=") for word in said.split()) or NotYet("no ledger is stored")


def leader(kube):
    return kube.node(head(kube)["node"])


def wait_leader(kube, name):
    wait_until(lambda: (found := head(kube))["node"] == name or NotYet(str(found)), WAIT_S,
               f"{name} leads", poll_s=1)
