# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/kube/test_install.py."""


from wefttest import NotYet, wait_until
from wefttest.kube import weft
from wefttest.kube.kubectl import dry_run
from wefttest.place import kernel_state

TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token"


def token_of(node):
    _, root = process(node, "weft-kube")
    return node.run("cat", root + TOKEN)


def check_narrowed(cluster):
    """A token that was taken from one node writes NetworkUnavailable of that Node, nothing else of
    it and no other Node, and creates no ConfigMap but Weft's."""
    here, elsewhere = cluster.nodes
    token = token_of(here)
    condition = {"status": {"conditions": [{"type": "NetworkUnavailable", "status": "True"}]}}
    others = ({"status": {"conditions": [{"type": "Ready", "status": "False"}]}},
              {"status": {"conditions": [{"type": "Tried", "status": "True"}]}},
              {"status": {"conditions": [{"type": "Ready", "$patch": "delete"}]}},
              {"metadata": {"labels": {"tried": "yes"}}},
              {"metadata": {"annotations": {"tried": "yes"}}},
              {"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"}]}},
              {"status": {"capacity": {"weft.test/tried": "1"}}})

    def tried(node, patch):
        return dry_run(cluster, token, "PATCH", f"nodes/{node.name}/status", patch,
                       "strategic-merge-patch+json")

    def created(**metadata):
        return dry_run(cluster, token, "POST", f"namespaces/{weft.NAMESPACE}/configmaps",
                       {"metadata": metadata})

    def refused():
        """A policy counts from a moment after it was made."""
        answer = tried(elsewhere, condition)
        return "may write only the status of its own node" in answer.get("message", "") or NotYet(
            answer["kind"])
    wait_until(refused, 30, f"{here.name}'s token is refused for {elsewhere.name}")
    assert tried(here, condition)["kind"] == "Node", "the answer for its own node"
    for patch in others:
        assert "may write only the condition NetworkUnavailable" in tried(here, patch).get(
              "message", ""), f"its own Node took {patch}"
    for metadata in ({"name": "other"}, {"generateName": "weft"}):
        wait_until(lambda: "may write only the ConfigMap weft-ledger" in created(**metadata).get(
            "message", "") or NotYet("created"), 30, f"a ConfigMap {metadata} is refused")


def check_secrets_narrowed(cluster):
    """A node's token creates and reads no Secret but Weft's, changes none, and gets no token."""
    token = token_of(cluster.nodes[0])
    secrets = f"namespaces/{weft.NAMESPACE}/secrets"
    ours = {"metadata": {"name": "weft"}, "type": "Opaque"}
    minting = {"type": "kubernetes.io/service-account-token", "metadata": {
        "name": "weft", "annotations": {"kubernetes.io/service-account.name": "weft"}}}

    def refused(secret):
        said = dry_run(cluster, token, "POST", secrets, secret).get("message", "created")
        return "may create only the Secret weft of the type Opaque" in said or NotYet(said)
    for secret in ({"metadata": {"name": "other"}}, {"metadata": {"generateName": "weft"}},
                   minting):
        wait_until(lambda: refused(secret), 30, f"a Secret {secret} is refused")
    answer = dry_run(cluster, token, "POST", secrets, ours)
    assert answer.get("reason") in (None, "AlreadyExists"), f"its own Secret is refused: {answer}"
    for request in (("GET", secrets), ("GET", f"{secrets}/other"), ("DELETE", f"{secrets}/weft"),
                    ("PUT", f"{secrets}/weft", ours), ("POST", "namespaces/default/secrets", ours)):
        assert dry_run(cluster, token, *request).get("reason") == "Forbidden", (
            f"the answer to {request}")


def process(node, program):
    """/proc/PID/status of a container's program, and a path to its root."""
    pid = node.run("pidof", program).split()[0]
    lines = node.run("cat", f"/proc/{pid}/status").splitlines()
    return dict(line.split(":\t", 1) for line in lines if ":\t" in line), f"/proc/{pid}/root"


# ---- removal

def state(cluster, node):
    """A node's links, routes, rules and files, and its Node's condition."""
    kernel = kernel_state(node)
    kernel["conditions"] = sorted(
        c["type"] for c in cluster.get("node", node.name)["status"]["conditions"])
    kernel["annotations"] = [key for key in cluster.get("node", node.name)["metadata"].get(
        "annotations", ()) if "weft" in key]
    kernel["nft"] = sorted(node.run("nft", "list", "tables").splitlines())
    kernel["files"] = sorted(
        path for path in node.run("find", "/opt/cni", "/etc/cni", "/var/lib/weft", "/run/weft",
                                  check=False).stdout.splitlines())
    settings = node.run("sh", "-c", "grep -H . /proc/sys/net/ipv4/conf/*/forwarding "
                        "/proc/sys/net/ipv4/conf/*/rp_filter")
    kernel["settings"] = sorted(settings.splitlines())
    return kernel
