# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/kube/test_worker.py."""

import json

from wefttest import wait_until
from wefttest.kube import bare
from wefttest.layout import TOOLS

LEASES = "apis/coordination.k8s.io/v1/namespaces/weft/leases"


def bearer(cluster, name):
    return "-H", f"Authorization: Bearer {bare.token(cluster, name)}"


def send(cluster, login, method, path, body):
    kind = "merge-patch+json" if method == "PATCH" else "json"
    return int(cluster.node("n3").run(
        "curl", "-sS", "-m", "20", "--cacert", "/mnt/pki/ca.crt", *login, "-X", method, "-d",
        json.dumps(body), "-H", f"Content-Type: application/{kind}", "-o", "/dev/null", "-w",
        "%{http_code}", f"{cluster.url}/{path}"))


def lease(name):
    return {"metadata": {"name": "weft-leader"}, "spec": {"holderIdentity": name}}


def wait_guard(cluster, name, refused=True):
    """A policy counts a moment after it was made."""
    login = bearer(cluster, name)
    wait_until(lambda: (send(cluster, login, "POST", f"{LEASES}?dryRun=All", lease(name)) == 403)
               == refused, 30, f"{name} is refused: {refused}", poll_s=0.5)


def start_agent(node, *flags):
    node.start("weftd", f"{TOOLS}/weftd", f"--name={node.name}", "--node-ip", node.address,
               *(flags or ["--kube=on"]))


def wait_log(node, words):
    wait_until(lambda: words in node.daemons["weftd"].log_text(), 90, f"{node.name}: {words}",
               poll_s=0.5)


def wipe(node):
    node.daemons["weftd"].kill()
    node.run("sh", "-c", "rm -rf /var/lib/weft/* /run/weft/*")
