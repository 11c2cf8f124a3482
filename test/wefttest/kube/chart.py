# SPDX-License-Identifier: Apache-2.0
"""deploy/chart for tests: the real helm, what distributions are like, and what their users type."""

import collections
import functools
import json
import os
import re
import subprocess
import tempfile

from wefttest import SOURCE
from wefttest.kube import cache, conda
from wefttest.place import Place

CHART = os.path.join(SOURCE, "deploy", "chart")
HELM_3, HELM_4 = "3.14.4", "4.2.0"
SNAP = "/var/snap/microk8s/current"
# As each is installed by default, without its own network.
Distribution = collections.namedtuple("Distribution", "pods services conf bin")
DISTRIBUTIONS = {
    "k3s": Distribution("10.42.0.0/16", "10.43.0.0/16", "/etc/cni/net.d", "/opt/cni/bin"),
    "microk8s": Distribution("10.1.0.0/16", "10.152.183.0/24", f"{SNAP}/args/cni-network",
                             f"{SNAP}/opt/cni/bin"),
}


def manual(page="install/platforms.md"):
    with open(os.path.join(SOURCE, "docs", page), encoding="utf-8") as f:
        return f.read()


def block(beginning, *page):
    """The manual's fenced block that begins so."""
    (found,) = [text for text in re.findall(r"^```\w*\n(.*?)^```$", manual(*page), re.M | re.S)
                if text.startswith(beginning)]
    return found


@functools.cache
def helm_directory(version=HELM_4):
    return conda.programs("kubernetes-helm", version)


def run_template(*flags, source=CHART, stdin=None):
    """Returns the CompletedProcess."""
    return subprocess.run([f"{helm_directory()}/helm", "template", "weft", source, "-n", "weft",
                           *flags], input=stdin, capture_output=True, text=True, check=False)


def render(*flags, **how):
    done = run_template(*flags, **how)
    assert done.returncode == 0, done.stderr
    return done.stdout


class HelmShell(Place):
    """An operator's shell with helm, kubectl and our plugin. Its directory has deploy/ and
    weft-values.yaml."""

    name = "an operator's shell"

    def __init__(self, kube, version=HELM_4):
        self.home = tempfile.mkdtemp(prefix=kube.path("shell-"))
        os.symlink(os.path.dirname(CHART), f"{self.home}/deploy")
        self.enter = ("nsenter", "-t", str(kube.control.init), "-n", "env", "-i", "-C",
                      self.home, f"HOME={self.home}",
                      f"KUBECONFIG={kube.pki.path('admin.conf')}",
                      f"PATH={helm_directory(version)}:{cache.programs()}:{os.defpath}:"
                      f"{self.home}/deploy",
                      "sh", "-ec")

    def type(self, commands):
        return self.run(commands, timeout_s=600)

    def install(self, **values):
        """Into kube-system. The same command upgrades."""
        with open(f"{self.home}/weft-values.yaml", "w", encoding="ascii") as f:
            json.dump(values, f)
        self.type(block("helm upgrade --install", "install/helm.md"))

    def reset(self):
        self.type(block("helm upgrade --install", "operate/uninstall.md"))
