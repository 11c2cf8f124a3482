# SPDX-License-Identifier: Apache-2.0
"""Weft on a cluster as a user has it: the image, the manifest, and what its agents say."""

import base64
import json
import os
import re
import subprocess

from wefttest import SOURCE, NotYet, RigError, build_directory, step
from wefttest.agent import ask_weftctl
from wefttest.kube import chart, kubectl, networks
from wefttest.layout import TOOLS

NAMESPACE = "weft"  # A test of another namespace sets this first.
MANIFESTS = os.path.join(SOURCE, "deploy", "kubernetes")
MANIFEST = os.path.join(MANIFESTS, "weft.yaml")
RESET = os.path.join(MANIFESTS, "reset.yaml")
CLEAN_WEAVE = os.path.join(MANIFESTS, "clean-weave.yaml")
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
LABEL = "app.kubernetes.io/name=weft"
READY_S = 120
IMAGE = re.compile(r"^( *image: )(\S+)$", re.M)


def build_image(out, build=None):
    done = subprocess.run([os.path.join(SOURCE, "deploy", "image", "build"), "--out",
                           out], capture_output=True, text=True, check=False,
                          env={**os.environ, "WEFT_BUILD": build or build_directory()})
    if done.returncode:
        raise RigError(f"deploy/image/build: {done.stderr.strip()}")
    name = done.stdout.strip().splitlines()[-2].split()[0]
    for path in (MANIFEST, RESET, CLEAN_WEAVE):
        with open(path, encoding="utf-8") as f:
            named = {found[2] for found in IMAGE.finditer(f.read())}
        assert named == {name}, f"images that {os.path.basename(path)} names"


def load_image(cluster, build=None):
    """Into every node, as a user without a registry does."""
    archive = cluster.path("weft.tar")
    build_image(archive, build)
    networks.load(cluster, archive)
    step("Weft's image is on every node")


def manifest_for_plain_nodes(cluster, with_ebpf=False):
    """A copy with the one change that the manual names for hosts outside Kubernetes."""
    with open(MANIFEST, encoding="ascii") as f, open(cluster.path("weft.yaml"), "w",
                                                     encoding="ascii") as copy:
        text = (chart.render("--set", "fastPath=ebpf,createNamespace=true") if with_ebpf
                else f.read())
        copy.write(text.replace('PLAIN_NODES, value: "off"', 'PLAIN_NODES, value: "on"'))
    return copy.name


def install(cluster, manifest=MANIFEST):
    """kubectl apply, and nothing else."""
    seconds = networks.apply(cluster, manifest, READY_S)
    step(f"nodes Ready {seconds:.1f} s after kubectl apply of Weft")


def join_control_plane(cluster):
    """The control plane's machine has no kubelet: there weftd runs as on any Linux host, so that
    the API server reaches pods."""
    secret = base64.b64decode(cluster.get("secret", "weft", "-n", NAMESPACE)["data"]["secret"])
    cluster.control.run("sh", "-c", "umask 077; cat >/run/secret", stdin=secret.decode())
    networks.start_weftd(cluster.control, cluster.nodes, "--secret-file", "/run/secret")
    networks.wait_weftd(cluster.control)


def wait_rolled_out(cluster, seconds=READY_S):
    cluster.kubectl("-n", NAMESPACE, "rollout", "status", "ds/weft", f"--timeout={seconds}s",
                    seconds=seconds)


def agent_pods(cluster):
    """Node's name -> the pod of Weft there."""
    return {pod["spec"]["nodeName"]: pod
            for pod in cluster.get("pods", "-n", NAMESPACE, "-l", LABEL)["items"]}


def logs(cluster, container="weftd"):
    """Node's name -> its log."""
    return {node: cluster.kubectl("-n", NAMESPACE, "logs", pod["metadata"]["name"], "-c",
                                  container)
            for node, pod in agent_pods(cluster).items()}


def ask(machine, *argv):
    done = ask_weftctl(machine, *argv, program=f"{TOOLS}/weftctl")
    if (argv[0], done.returncode) != ("status", 3):  # also while another node is down
        assert done.returncode == 0, f"exit code of weftctl on {machine.name} ({done.stderr})"
    return json.loads(done.stdout)


def head(cluster):
    """The words of the stored ledger's head."""
    said = cluster.kubectl("-n", NAMESPACE, "get", "configmap", "weft-ledger", "--ignore-not-found",
                           "-o", "jsonpath={.metadata.annotations.weft/head}")
    return dict(word.split("=") for word in said.split()) or NotYet("no ledger is stored")


def leader(cluster):
    return cluster.node(head(cluster)["node"])


def name_leaders(cluster, *names):
    """These Nodes become the control plane."""
    if names:
        cluster.kubectl("label", "--overwrite", "nodes", *names, f"{CONTROL_PLANE}=")
    for node in cluster.get("nodes", "-l", CONTROL_PLANE)["items"]:
        if node["metadata"]["name"] not in names:
            cluster.kubectl("label", "node", node["metadata"]["name"], f"{CONTROL_PLANE}-")


def show(cluster):
    """For a test that failed."""
    for container in ("weftd", "weft-kube"):
        done = kubectl.run(cluster, ("-n", NAMESPACE, "logs", "ds/weft", "-c", container,
                                     "--all-pods", "--prefix", "--tail=40"), check=False)
        print(f"--- {container}\n{done.stdout}{done.stderr}", flush=True)
