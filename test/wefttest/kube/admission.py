# SPDX-License-Identifier: Apache-2.0
"""What the admission policies of deploy/chart allow a thief of weft-kube's token."""

import json
import re

from wefttest import NotYet, wait_until

TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token"


def token_of(node):
    return node.run("cat", f"{node.proc_of('weft-kube')}/root{TOKEN}")


def dry_run(kube, token, method, path, body=None, kind="json", api="api/v1"):
    """The API server's answer to the holder of a token. Nothing is written."""
    data = ("-d", json.dumps(body), "-H", f"Content-Type: application/{kind}") if body else ()
    return json.loads(kube.control.run(
        "curl", "-sS", "-m", "30", "--cacert", "/mnt/pki/ca.crt", "-X", method, *data,
        "-H", f"Authorization: Bearer {token}", f"{kube.url}/{api}/{path}?dryRun=All"))


def refusing_policy(answer):
    """The name of the admission policy that has denied a request; else the whole answer. A policy
    that fails to evaluate also denies, but that does not count."""
    found = re.search(r"ValidatingAdmissionPolicy '(\S+)' with binding '\S+' denied request: (.*)",
                      answer.get("message", ""), re.S)
    if not found or re.search("resulted in error|compilation", found[2]):
        return answer
    return found[1]


def wait_refused(policy, *request):
    """A policy counts from a moment after it was made. `request`: the arguments of dry_run()."""
    wait_until(lambda: (found := refusing_policy(dry_run(*request))) == policy
               or NotYet(str(found)), 60, f"{policy} refuses {request[2:]}")


def assert_writes_only_own_condition(kube):
    """The token of one node writes NetworkUnavailable of that Node, and nothing else of a Node."""
    def request(node, patch):
        return (kube, token, "PATCH", f"nodes/{node.name}/status", patch,
                "strategic-merge-patch+json")
    here, elsewhere = kube.nodes
    token = token_of(here)
    condition = {"status": {"conditions": [{"type": "NetworkUnavailable", "status": "True"}]}}
    wait_refused("weft", *request(elsewhere, condition))
    assert dry_run(*request(here, condition))["kind"] == "Node"
    for patch in ({"status": {"conditions": [{"type": "Ready", "status": "False"}]}},
                  {"status": {"conditions": [{"type": "Tried", "status": "True"}]}},
                  {"status": {"conditions": [{"type": "Ready", "$patch": "delete"}]}},
                  {"metadata": {"labels": {"tried": "yes"}}},
                  {"metadata": {"annotations": {"tried": "yes"}}},
                  {"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"}]}},
                  {"status": {"capacity": {"weft.test/tried": "1"}}}):
        assert refusing_policy(dry_run(*request(here, patch))) == "weft", patch


def assert_creates_no_other_configmap(kube):
    for metadata in ({"name": "other"}, {"generateName": "weft"}):
        wait_refused("weft-store", kube, token_of(kube.nodes[0]), "POST",
                     f"namespaces/{kube.weft_namespace}/configmaps", {"metadata": metadata})


def assert_reaches_no_other_secret(kube):
    """It creates and reads no Secret but Weft's, changes none, and gets no token."""
    token, secrets = token_of(kube.nodes[0]), f"namespaces/{kube.weft_namespace}/secrets"
    ours = {"metadata": {"name": "weft"}, "type": "Opaque"}
    minting = {"type": "kubernetes.io/service-account-token", "metadata": {
        "name": "weft", "annotations": {"kubernetes.io/service-account.name": "weft"}}}
    for secret in ({"metadata": {"name": "other"}}, {"metadata": {"generateName": "weft"}},
                   minting):
        wait_refused("weft-secret", kube, token, "POST", secrets, secret)
    assert dry_run(kube, token, "POST", secrets, ours).get("reason") in (None, "AlreadyExists")
    for request in (("GET", secrets), ("GET", f"{secrets}/other"), ("DELETE", f"{secrets}/weft"),
                    ("PUT", f"{secrets}/weft", ours), ("POST", "namespaces/default/secrets", ours)):
        assert dry_run(kube, token, *request).get("reason") == "Forbidden", request
