# SPDX-License-Identifier: Apache-2.0
"""Runs the suites for network policy that others wrote. judges.py and conformance.py build them."""

from wefttest.kube import containerd, objects


def alias_agnhost(kube, *names):
    """Gives the nodes our agnhost under the names that a suite would pull."""
    for node in kube.nodes:
        node.run(*containerd.ctr("images", "tag", objects.AGNHOST, *names))


def run(kube, program, *argv, seconds):
    """As admin, on the control plane's network. Returns the CompletedProcess."""
    return kube.control.network_only().run(program, *argv, check=False, timeout_s=seconds,
                                           env={"KUBECONFIG": kube.pki.path("admin.conf")})
