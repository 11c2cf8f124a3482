#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=overlays time=120 tier=long
"""Each overlay renders as the manifest with exactly the changes that its distribution needs.
Neither k3s nor MicroK8s nor kind is run, here or in any other test.

It takes the kubectl of test/kube/build, or else the one in PATH. Debian 12's is too old: 1.20 has
kustomize 2, which knows no components."""

import copy
import ipaddress
import json
import os
import shutil
import subprocess
import sys
import tempfile

import rigpath  # noqa: F401 - test/rig's modules
import cache
import overlays
from check import SKIP, must, must_equal, step
from overlays import DEPLOY, DISTRIBUTIONS

KUBECTL = shutil.which(cache.program("kubectl")) or shutil.which("kubectl")
AS_JSON = ("patch", "--local", "--type=merge", "-p", "{}", "-o", "json", "-f")


def kubectl(*argv, stdin=None):
    done = subprocess.run([KUBECTL, *argv], input=stdin, capture_output=True, text=True,
                          env={**os.environ, "KUBECONFIG": os.devnull}, check=False)
    must_equal((done.returncode, done.stderr), (0, ""), f"kubectl {' '.join(argv)}")
    return done.stdout


def has_kustomize():
    return KUBECTL and "kustomizeVersion" in subprocess.run(
        [KUBECTL, "version", "--client", "-o", "json"], capture_output=True, text=True,
        env={**os.environ, "KUBECONFIG": os.devnull}, check=False).stdout


def pod_of(objects):
    (found,) = [thing for (kind, _), thing in objects.items() if kind == "DaemonSet"]
    return found["spec"]["template"]["spec"]


def parse(text):
    """(kind, name) -> object. Variables and volumes are by name too: a patch reorders them."""
    lines = kubectl(*AS_JSON, "-", stdin=text).replace("\n}\n{", "\n},{")
    objects = {(thing["kind"], thing["metadata"]["name"]): thing
               for thing in json.loads(f"[{lines}]")}
    pod = pod_of(objects)
    for holder, key in ((pod, "volumes"), (pod["containers"][0], "env")):
        holder[key] = {item.pop("name"): item for item in holder[key]}
    return objects


def read(*names):
    with open(os.path.join(DEPLOY, *names), encoding="utf-8") as f:
        return f.read()


def with_directories(objects, name):
    objects, facts = copy.deepcopy(objects), DISTRIBUTIONS[name]
    volumes = pod_of(objects)["volumes"]
    for volume, path in (("cni-conf", facts.conf), ("cni-bin", facts.bin)):
        if volumes[volume]["hostPath"]["path"] != path:
            volumes[volume]["hostPath"] = {"path": path, "type": "Directory"}
    return objects


def with_variable(objects, name, value):
    objects = copy.deepcopy(objects)
    pod_of(objects)["containers"][0]["env"][name] = {"value": value}
    return objects


def with_monitoring(objects):
    objects = with_variable(objects, "WEFT_METRICS_ADDRESS", "0.0.0.0:6786")
    pod_of(objects)["containers"][0]["ports"] = [{"name": "metrics", "containerPort": 6786}]
    objects["ConfigMap", "weft-dashboard"] = {
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": "weft-dashboard", "namespace": "weft",
                     "labels": {"grafana_dashboard": "1"}},
        "data": {"weft.json": read("monitoring", "dashboard.json")}}
    return objects


def must_render(wanted, *argv):
    found = parse(kubectl(*argv))
    must_equal(sorted(found), sorted(wanted), f"the objects of {argv[-1]}")
    for key, thing in wanted.items():
        must_equal(found[key], thing, f"{key} of {argv[-1]}")


def check_distribution(base, name, checkout):
    facts = DISTRIBUTIONS[name]
    must(not ipaddress.ip_network(facts.pods).overlaps(ipaddress.ip_network(facts.services)),
         f"{name} has Services among its pods")
    must(f"| `{name}` | {facts.pods} | {facts.services} |" in overlays.manual(),
         f"docs/install/overlays.md has other ranges for {name}")
    wanted = with_variable(with_directories(base, name), "WEFT_RANGE", facts.pods)
    must_render(wanted, "kustomize", overlays.path(name))
    if os.environ.get("WEFT_TIER") == "long":  # check_example() always has one combination
        must_render(with_monitoring(wanted), "kustomize", overlays.monitored(checkout, name))
    step(f"{name}: rendered; {name} itself was not run")


def check_example(base, checkout):
    wanted = with_monitoring(with_variable(base, "WEFT_RANGE", "10.64.0.0/12"))
    for container in pod_of(wanted)["containers"]:
        container["image"] = "registry.example.org/weft:0.2.1"
    must_render(wanted, "kustomize", overlays.site(checkout, overlays.block("resources:")))
    step("the manual's own overlay adds monitoring, and sets the image and the range")


def check_ebpf(base):
    """One more container, of the same image; only that one has more rights."""
    found = parse(kubectl("kustomize", overlays.path("ebpf")))
    containers = pod_of(found)["containers"]
    (fast,) = [container for container in containers if container["name"] == "weft-fast"]
    containers.remove(fast)
    must_equal(found, with_variable(base, "WEFT_FAST_PATH", "ebpf"), "the rest of overlay ebpf")
    must_equal((fast["image"], fast["securityContext"]["capabilities"]),
               (containers[0]["image"],
                {"drop": ["ALL"], "add": ["BPF", "PERFMON", "NET_ADMIN", "DAC_OVERRIDE"]}),
               "weft-fast's image and capabilities")


def test():
    base = parse(read("kubernetes", "weft.yaml"))
    must_equal(sorted(os.listdir(overlays.OVERLAYS)),
               sorted([*DISTRIBUTIONS, "ebpf", "encryption", "monitoring"]), "the overlays")
    must_render(base, "kustomize", os.path.join(DEPLOY, "kubernetes"))
    must_render(with_monitoring(base), "kustomize", overlays.path("monitoring"))
    must_render(with_variable(base, "WEFT_ENCRYPT", "all"), "kustomize",
                overlays.path("encryption"))
    check_ebpf(base)
    must_render(with_directories(parse(read("kubernetes", "reset.yaml")), "microk8s"),
                *overlays.RENDER_RESET)
    with tempfile.TemporaryDirectory() as checkout:
        for name in DISTRIBUTIONS:
            check_distribution(base, name, checkout)
        check_example(base, checkout)


if __name__ == "__main__":
    if not has_kustomize():
        print(f"no kubectl 1.24 or later: install one, or run {cache.COMMAND} once")
        sys.exit(SKIP)
    test()
