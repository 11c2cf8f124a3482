# SPDX-License-Identifier: Apache-2.0
"""A real control plane with Weft's manifest and no kubelet. Nodes and pods are only objects, which
is enough for real tokens, and so for a real weft-kube."""

import contextlib
import json

from wefttest import build_directory
from wefttest.kube import kubetest, weft, weftkube
from wefttest.kube.kubernetes import Kubernetes


def create(cluster, kind, name, namespace=weft.NAMESPACE, **more):
    cluster.kubectl("-n", namespace, "create", "-f", "-", stdin=json.dumps(
        {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **more}))


def create_pod(cluster, node, namespace=weft.NAMESPACE):
    create(cluster, "Pod", node, namespace, spec={
        "nodeName": node, "serviceAccountName": "weft", "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "it", "image": "none"}]})


def token(cluster, node, *more, namespace=weft.NAMESPACE):
    return cluster.kubectl("-n", namespace, "create", "token", "weft", "--bound-object-kind=Pod",
                           f"--bound-object-name={node}", *more).strip()


@contextlib.contextmanager
def control_plane(*nodes):
    with kubetest.told(Kubernetes(0, build=build_directory())) as cluster:
        cluster.kubectl("apply", "-f", weft.MANIFEST)
        for node in nodes:
            create(cluster, "Node", node)
            create_pod(cluster, node)
        yield cluster


def weft_kube(cluster, node, socket):
    return weftkube.Kube(weftkube.PROGRAMS[0], cluster.url, socket, name=node,
                         enter=("/usr/bin/nsenter", "-t", str(cluster.control.init), "-n"),
                         token=weftkube.write(weftkube.new_path("token"), token(cluster, node)),
                         ca=cluster.pki.path("ca.crt"))


@contextlib.contextmanager
def agent(cluster, node):
    """A FAKE agent, which calls and asks through a real weft-kube."""
    with weftkube.Agent(weftkube.new_path("kube")) as fake, weft_kube(cluster, node, fake.path):
        yield fake
