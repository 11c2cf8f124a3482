# SPDX-License-Identifier: Apache-2.0
"""A new cluster takes the pod range of Kubernetes, and an agent takes its advertised address from
its Node. The API server, weftd and weft-kube are real. The test writes kubeadm's ConfigMaps."""

import contextlib
import json

import pytest

from wefttest import layout
from wefttest.kube import bare, fleet, kubetest, weft, weftkube
from wefttest.shared.kube_worker import start_agent, wait_log, wipe

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]

OUTER = "198.51.100.7"


def configure(cluster, proxy, pods, services="10.96.0.0/16"):
    for name, text in (("kube-proxy", f"clusterCIDR: {proxy}\nmode: nftables\n"),
                       ("kubeadm-config", f"  podSubnet: {pods}\n  serviceSubnet: {services}\n")):
        cluster.kubectl("-n", "kube-system", "delete", "configmap", name, "--ignore-not-found")
        bare.create(cluster, "ConfigMap", name, "kube-system", data={"config": text})


@contextlib.contextmanager
def running(cluster, node):
    cluster.kubectl("patch", "node", node.name, "--subresource=status", "-p", json.dumps(
        {"status": {"addresses": [{"type": "InternalIP", "address": node.address},
                                  {"type": "ExternalIP", "address": OUTER}]}}))
    start_agent(node)
    with bare.weft_kube(cluster, node.name, node.root("/run/weft/kube.sock")) as kube:
        weftkube.write(kube.proof, bare.token(cluster, node.name, "--audience=weft"))
        yield


def must_have(node, wanted, blocks):
    fleet.wait_agent(node)
    status = weft.ask(node, "status")
    assert (status["range"], status["blocks_own"]) == (wanted, blocks), "range and blocks"
    assert f"unreachable {wanted}" in node.run("ip", "route"), "the kernel lacks the range"


def check_refusals(cluster, node):
    node.ip("route add 10.244.1.0/24 dev eth0")
    configure(cluster, "10.244.0.0/16", '""', "10.43.0.0/16")
    with running(cluster, node):
        wait_log(node, "overlaps the Services: set WEFT_RANGE")
    wipe(node)
    configure(cluster, "10.244.0.0/16", "10.96.0.0/12")
    with running(cluster, node):
        must_have(node, "10.32.0.0/12", 4)
        assert node.daemons["weftd"].log_text().count("podSubnet is 10.96.0.0/12, but") == 1, (
            "reasons in the log")
    wipe(node)
    cluster.kubectl("-n", "weft", "delete", "configmap/weft-ledger", "lease/weft-leader")
    cluster.kubectl("delete", "node", node.name)


def run_steps():
    with bare.control_plane("n1", "n2", "n3") as cluster:
        n1, n2, n3 = (cluster.make_node(f"n{i}", i) for i in (1, 2, 3))
        check_refusals(cluster, n3)
        n1.ip("route add 10.33.0.0/24 dev eth0")  # The default range would be refused.
        configure(cluster, '""', "fd00:244::/56,10.244.0.0/16")
        with running(cluster, n1):
            must_have(n1, "10.244.0.0/16", 2)
            configure(cluster, "10.200.0.0/16", '""')  # The ledger wins over this.
            with running(cluster, n2):
                must_have(n2, "10.244.0.0/16", 2)
                n2.run(f"{layout.TOOLS}/weftctl", "status", "--wait", "40")
                cluster.kubectl("annotate", "node", "n2", "weft/advertise=ExternalIP")
                fleet.timed(lambda: OUTER in n1.run("bridge", "fdb"), 60, "n1 sends to " + OUTER)
            n2.daemons["weftd"].kill()
            start_agent(n2)  # without weft-kube
            must_have(n2, "10.244.0.0/16", 2)
            assert OUTER in str(weft.ask(n2, "status")), "a restart forgets the address"


def test_range():
    kubetest.main(run_steps)
