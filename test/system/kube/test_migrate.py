# SPDX-License-Identifier: Apache-2.0
"""From the real Weave Net that WEAVER names to Weft, with the commands that Weft prints, under load
through a Service. A DaemonSet's pods have a hostPort, as an ingress controller's do.

Weave and kube-proxy run as processes of the nodes. So the test ends Weave when its DaemonSet, which
holds only a pause, is deleted, and it restarts kube-proxy instead of editing a ConfigMap.
"""

import json
import os
import re
from ipaddress import ip_address, ip_network

import pytest

from wefttest import NotYet, build_directory, step, wait_until
from wefttest.kube import kubetest, networks, pods, shop, weft
from wefttest.kube.kubernetes import Kubernetes
from wefttest.kube.networks import CNI_BIN, CONFLISTS
from wefttest.shared.kube_migrate import NODE_PORT, WORKLOADS, check_workloads, type_in, workload
from wefttest.weave import migration, weave_real
from wefttest.weave.migration import Load, printed_command
from wefttest.weave.weave_standin import RANGE

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(900)]

WEAVE = workload("DaemonSet", "weave-net",
                 {"name": "it", "image": "weft.test/pause:1", "imagePullPolicy": "Never"},
                 "kube-system", hostNetwork=True, terminationGracePeriodSeconds=1)


def migrate(cluster, *options):
    return cluster.kubectl("-n", "weft", "exec", "ds/weft", "-c", "weftd", "--", "weftctl",
                           "migrate", *options, check=False).stdout


def wait_step(cluster, name):
    def reached():
        plan = json.loads(migrate(cluster, "-o", "json") or '{"step": "no answer"}')
        return plan if plan["step"] == name else NotYet(str(plan))
    return wait_until(reached, 120, f"the step '{name}'", poll_s=1)


def install_weft(cluster):
    """The manifest as it is has Weave's range; the agents refuse it, and name the hint."""
    def hint():
        log = cluster.kubectl("-n", "weft", "logs", "ds/weft", "-c", "weftd", check=False).stdout
        return re.search(r"run '(kubectl [^']*)'", log) or NotYet(log)
    cluster.kubectl("apply", "-f", weft.MANIFEST)
    type_in(cluster, wait_until(hint, 120, "the refusal of Weave's range", poll_s=1)[1])
    weft.wait_rolled_out(cluster, 240)


def move_all(cluster, weave, loads):
    for node in cluster.nodes:
        assert wait_step(cluster, "move")["node"] == node.name, "the next node"
        text = migrate(cluster)
        print(text)
        loads.pop(node.name).end()
        type_in(cluster, printed_command(text))
        check_workloads(cluster, loads)
        assert all(ip_address(pod.address) in ip_network(migration.RANGE)
                   for pod in pods.places(cluster, "default") if pod.machine is node), (
            f"all pods of {node.name} are Weft's")
        step(f"{node.name} has moved; {Load.total} requests so far")
    for command in wait_step(cluster, "remove")["commands"]:
        type_in(cluster, command)
        if "delete daemonset weave-net" in command:
            weave.stop()
    wait_step(cluster, "done")


def run_steps():
    weave_real.weaver()
    with kubetest.told(Kubernetes(3, build=build_directory())) as cluster:
        weft.load_image(cluster)
        cluster.switch_proxy("iptables", RANGE)
        weave = weave_real.RealWeave(cluster.nodes, False, CONFLISTS, CNI_BIN).install()
        networks.wait_ready(cluster)
        shop.apply(cluster, *WORKLOADS, WEAVE)
        loads = {}
        check_workloads(cluster, loads)
        loads["outside"] = Load(cluster.outside, cluster.nodes[0].address, NODE_PORT)
        step("Weave carries the Service")
        install_weft(cluster)
        assert f",{migration.BOTH}," in wait_step(cluster, "proxy")["commands"][0], "clusterCIDR"
        cluster.switch_proxy("iptables", migration.BOTH)
        move_all(cluster, weave, loads)
        check_workloads(cluster, loads)
        for load in loads.values():
            load.end()
        for node in cluster.nodes:
            assert (sorted(os.listdir(node.root(CONFLISTS))) ==
                    [migration.SWITCH, "10-weft.conflist"]), f"the networks of {node.name}"
        step(f"Weave is removed: {Load.total} requests, none failed")


def test_migrate():
    kubetest.main(run_steps)
