# SPDX-License-Identifier: Apache-2.0
"""deploy/overlays for two tests: what the distributions are like, and what their users type."""

import collections
import os
import re
import shutil

import rigpath

DEPLOY = os.path.join(rigpath.SOURCE, "deploy")
OVERLAYS = os.path.join(DEPLOY, "overlays")
SNAP = "/var/snap/microk8s/current"
# As each is installed by default, without its own network. The overlays cite the sources.
Distribution = collections.namedtuple("Distribution", "pods services conf bin")
DISTRIBUTIONS = {
    "k3s": Distribution("10.42.0.0/16", "10.43.0.0/16", "/etc/cni/net.d", "/opt/cni/bin"),
    "kind": Distribution("10.244.0.0/16", "10.96.0.0/16", "/etc/cni/net.d", "/opt/cni/bin"),
    "microk8s": Distribution("10.1.0.0/16", "10.152.183.0/24", f"{SNAP}/args/cni-network",
                             f"{SNAP}/opt/cni/bin"),
}
# Arguments of kubectl.
RENDER_RESET = ("kustomize", "--load-restrictor", "LoadRestrictionsNone",
                os.path.join(OVERLAYS, "microk8s", "reset"))


def path(name):
    return os.path.join(OVERLAYS, name)


def manual():
    with open(os.path.join(rigpath.SOURCE, "docs/install/overlays.md"), encoding="utf-8") as f:
        return f.read()


def block(beginning):
    """The manual's fenced block that begins so."""
    (found,) = [text for text in re.findall(r"^```\w*\n(.*?)^```$", manual(), re.M | re.S)
                if text.startswith(beginning)]
    return found


def site(checkout, text):
    """A user's own overlay, beside a copy of deploy/: kustomize takes no absolute path."""
    for name in ("kubernetes", "ebpf", "encryption", "monitoring", "overlays"):
        shutil.copytree(os.path.join(DEPLOY, name), os.path.join(checkout, "deploy", name),
                        dirs_exist_ok=True)
    directory = os.path.join(checkout, "site")
    os.makedirs(directory, exist_ok=True)
    with open(os.path.join(directory, "kustomization.yaml"), "w", encoding="utf-8") as f:
        f.write(text)
    return directory


def monitored(checkout, name):
    return site(checkout, f"resources: [../deploy/overlays/{name}]\n"
                          "components: [../deploy/monitoring]\n")
