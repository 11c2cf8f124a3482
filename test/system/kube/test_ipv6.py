# SPDX-License-Identifier: Apache-2.0
"""A cluster without IPv4, in machines, Services and pods: DNS, a Service, a policy, a hostPort,
and `weftctl test --pods`."""

import pytest

from wefttest import build_directory, step, wait_until
from wefttest.kube import kubetest, operating, pods, shop
from wefttest.kube.components import API_PORT, SERVICE_RANGE6
from wefttest.kube.kubernetes import OUTSIDE6, UNDERLAY6, Kubernetes
from wefttest.kube.suite import Suite
from wefttest.shared import kube_dual as dual
from wefttest.shared.kube_dual import install, weftctl_test

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(400)]


class Cluster6(Kubernetes):
    lan = f"{UNDERLAY6}:"
    url = f"https://[{lan}100]:{API_PORT}"

    def make_underlay(self):
        super().make_underlay()
        self.underlay.ip(f"addr add {OUTSIDE6}/64 dev lan nodad")

    def give_addresses(self, machine):
        machine.sysctl("net/ipv6/conf/all/forwarding", 1)
        machine.ip(f"""link set eth0 up
                       addr add {machine.address}/64 dev eth0 nodad
                       route add default via {OUTSIDE6}""")


def check_policy(cluster):
    shop.apply(cluster, *shop.namespace(shop.SHOP), *shop.database("n2"),
               shop.pod("web", "n1", {"app": "web"}), shop.pod("other", "n1", {}))
    places = shop.places(cluster)
    url = dual.url(shop.service_address(cluster), shop.HTTP_PORT, "clientip")

    def served(pod):
        return f"[{pod.address}]" in pod.run("curl", "-s", "-m", 2, url, check=False).stdout
    wait_until(lambda: served(places["other"]), 60, "db sees other's address through its Service")
    shop.apply(cluster, shop.admits("from-web", "db", podSelector=shop.selects(app="web")))
    wait_until(lambda: not served(places["other"]), 60, "other is refused")
    assert served(places["web"]) is True, "web, through the Service"


def run_steps():
    with kubetest.told(Cluster6(2, build=build_directory(), services=SERVICE_RANGE6)) as cluster:
        install(cluster, "v6")
        suite = Suite(cluster)
        suite.install()
        for pod in suite.clients.values():
            assert pod.run("ip", "-4", "addr", "show", "eth0") == "", f"IPv4 of {pod.name}"
            pod.run("ping", "-c", "1", "-W", "5", OUTSIDE6)
        pods.http(cluster.outside, dual.url(cluster.node("n1").address, 8099, "hostname"))
        weftctl_test(suite, 1)
        check_policy(cluster)
        print(operating.wait_says(cluster, ("status",), "^all is well on 2 nodes"))
        step("without IPv4, pods have DNS, Services, hostPorts and policies")


def test_ipv6():
    kubetest.main(run_steps)
