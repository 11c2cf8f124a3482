# SPDX-License-Identifier: Apache-2.0
"""What docs/operate tells an operator to type into kubectl, on a cluster that has the pods
shop/web and shop/db on different nodes, and db's Service."""

import json
import os
import re
import shlex

from wefttest import NotYet, step, traffic, wait_until
from wefttest.kube import components, kubectl, shop, weft
from wefttest.kube.cache import HERE
from wefttest.place import Place

PATIENCE_S = 90
# Checks of doctor that a container cannot make; the last, because a node here is a namespace.
UNSEEN = ("pods", "managers", "neighbours")


def weftctl(cluster, *argv, where="ds/weft"):
    return cluster.kubectl("-n", weft.NAMESPACE, "exec", where, "-c", "weftd", "--", "weftctl",
                           *argv, check=False)


def wait_says(cluster, argv, *patterns, code=0, where="ds/weft"):
    """Returns the output that has all patterns."""
    def says():
        done = weftctl(cluster, *argv, where=where)
        if done.returncode == code and all(re.search(p, done.stdout, re.M) for p in patterns):
            return done.stdout
        return NotYet(f"exit status {done.returncode}\n{done.stdout}{done.stderr}")
    return wait_until(says, PATIENCE_S, f"weftctl {' '.join(argv)} says {patterns}", poll_s=2)


def agents(cluster):
    return [pod["metadata"]["name"] for pod in weft.agent_pods(cluster).values()]


def check_page(cluster):
    """kubectl runs on the control plane's machine, which has no agent."""
    process = kubectl.popen(cluster, "-n", weft.NAMESPACE, "port-forward", "ds/weft", "6786")
    try:
        assert (traffic.wait_line(process, 60, "kubectl port-forward") ==
                "Forwarding from 127.0.0.1:6786 -> 6786"), "kubectl's first line"

        def get(path):
            return cluster.control.run("curl", "-sSf", "--compressed", "-m", "20",
                                       f"http://localhost:6786/{path}")
        page = get("")
        files = re.findall(r'(?:src|href)="([\w./-]+)"', page)
        assert "<title>" in page and any(name.endswith(".js") for name in files), f"a page: {page}"
        for name in files:
            assert get(name.lstrip("/")), f"{name} is empty"
        status = get("status.json")
        assert json.loads(status) and f"all is well on {len(cluster.nodes)} nodes" in status, status
    finally:
        traffic.stop(process)
    step(f"kubectl port-forward shows the page, its {len(files)} files and /status.json")


def check_questions(cluster, web, db):
    rows = [rf"^ *{node.name} " for node in cluster.nodes]
    with traffic.Stream(web, db):
        for where in agents(cluster):
            wait_says(cluster, ("status", "--all"), "^all is well", *rows, where=where)
            wait_says(cluster, ("events", "--all"), *(f" {n.name} " for n in cluster.nodes),
                      where=where)
            for words in (db.address, "shop/db"):
                wait_says(cluster, ("who", words), "shop/db", db.address, db.machine.name,
                          where=where)
            wait_says(cluster, ("trace", "shop/web", "shop/db"), "arrives; the answer: arrives$",
                      "sent in place of the pod", where=where)
            wait_says(cluster, ("trace", "shop/web", "shop/db", "--watch"),
                      "^shop/web to shop/db.*: arrives",
                      *(rf"^  {pod.machine.name} +ok" for pod in (web, db)), where=where)
    step("status --all, events --all, who and trace answer in each agent's container")


def check_healthy(cluster):
    for where in agents(cluster):
        wait_says(cluster, ("status",), "^all is well", where=where)
        done = weftctl(cluster, "doctor", "-v", "-o", "json", where=where)
        found = [f for f in json.loads(done.stdout)["findings"] if f["level"] != "well"]
        assert {(f["check"], f["level"]) for f in found} - {
            (check, "unseen") for check in UNSEEN} == set(), f"doctor's {found}"
        assert done.returncode == 0, "doctor's exit status"
    step(f"doctor finds nothing on a healthy cluster, with kube-proxy {cluster.proxy_mode}")


def source_seen(cluster, web):
    return web.run("curl", "-s", "-m", "2", f"{shop.service_address(cluster)}:{shop.HTTP_PORT}"
                   "/clientip", check=False).stdout.partition(":")[0]


def check_masquerade_named(cluster, web):
    """It is a warning until a policy needs the client's address."""
    wait_says(cluster, ("status",), r"\Anothing is broken.*kube-proxy")
    shop.apply(cluster, shop.admits("from-pods", "db", podSelector={}))
    wait_until(lambda: not source_seen(cluster, web), PATIENCE_S, "the Service to fail", poll_s=1)
    for where in agents(cluster):
        wait_says(cluster, ("status",), r"\Akube-proxy on n\d masquerades", code=3, where=where)
    cluster.kubectl("-n", shop.SHOP, "delete", "networkpolicy", "from-pods")


def check_foreign_cidr(cluster, web, pod_range):
    """In both modes the finding is true, and goes with its cause."""
    for mode in ("nftables", "iptables"):
        for theirs in (components.POD_RANGE, pod_range):
            cluster.switch_proxy(mode, theirs)

            def has_effect():
                seen = source_seen(cluster, web)
                rules = [cluster.proxy_rules(node) for node in cluster.nodes]
                return (seen and (seen == web.address) == (theirs == pod_range) and
                        all(found == [mode] for found in rules) and
                        all(theirs in rules_of(node, mode) for node in cluster.nodes)
                        ) or NotYet(f"db sees '{seen}', rules of {rules}")
            wait_until(has_effect, PATIENCE_S, f"clusterCIDR {theirs} in {mode}", poll_s=2)
            if theirs != pod_range:
                wait_says(cluster, ("doctor",), "^1 fault found",
                          f"clusterCIDR is {theirs}, but pods are in\\s+{pod_range}", code=3)
                check_masquerade_named(cluster, web)
        check_healthy(cluster)
    step("status and doctor find a foreign clusterCIDR in both modes of kube-proxy")


def rules_of(node, mode):
    return node.run(*(("iptables-save", "-t", "nat") if mode == "iptables" else
                      ("nft", "list", "table", "ip", "kube-proxy")))


def check_test_pods(cluster):
    """The agent's container may make no namespace, so `test --pods` prints a command."""
    with open(os.path.join(HERE, "manifests", "coredns.yaml"), encoding="ascii") as f:
        dns = components.service_address(cluster.services, components.DNS_HOST)
        cluster.kubectl("apply", "-f", "-", stdin=re.sub("(clusterIP:) .*", rf"\1 {dns}", f.read()))
    cluster.kubectl("-n", "kube-system", "rollout", "status", "deploy/coredns", "--timeout=90s")
    said = wait_says(cluster, ("test", "--pods"), f"kubectl -n {weft.NAMESPACE} run", code=3)
    command = re.search(f"kubectl -n {weft.NAMESPACE} run.*</dev/null", said, re.S)[0]
    shell = Place()
    shell.name, shell.enter = "an operator's shell", ("sh", "-c")
    said = shell.run(f'kubectl() {{ {shlex.join(kubectl.command(cluster))} "$@"; }}\n{command}',
                     timeout_s=2 * PATIENCE_S)
    assert re.search(r"^\d+ passed, 0 failed$", said, re.M), said
    step("the command that test --pods prints passes, with a Service and DNS")
    cluster.kubectl("-n", "kube-system", "delete", "deploy/coredns", "--cascade=foreground")


def check_all(cluster, web, db, pod_range):
    check_healthy(cluster)
    check_page(cluster)
    check_questions(cluster, web, db)
    check_test_pods(cluster)
    check_foreign_cidr(cluster, web, pod_range)
