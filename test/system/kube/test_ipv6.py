# SPDX-License-Identifier: Apache-2.0
"""A cluster without IPv4, in its machines, Services and pods."""

import pytest

from wefttest import traffic
from wefttest.kube import pods, weft
from wefttest.kube.components import API_PORT, SERVICE_RANGE6
from wefttest.kube.kubernetes import OUTSIDE6, UNDERLAY6, Kubernetes
from wefttest.kube.sample import Sample
from wefttest.kube.workloads import Workloads

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(600)]


class Ipv6Kubernetes(Kubernetes):
    lan = f"{UNDERLAY6}:"
    url = f"https://[{lan}100]:{API_PORT}"

    def make_underlay(self):
        super().make_underlay()
        self.underlay.ip(f"addr add {OUTSIDE6}/64 dev lan nodad")

    def give_addresses(self, host):
        host.sysctl("net/ipv6/conf/all/forwarding", 1)
        host.ip(f"""link set eth0 up
                    addr add {host.address}/64 dev eth0 nodad
                    route add default via {OUTSIDE6}""")


@pytest.fixture(scope="module")
def kube():
    with Ipv6Kubernetes(2, services=SERVICE_RANGE6) as made:
        weft.load_image(made)
        weft.install(made, weft.manifest(FAMILIES="v6"))
        yield made


@pytest.fixture(scope="module")
def workloads(kube):
    return Workloads(kube)


def test_pods_have_no_ipv4(workloads):
    for pod in workloads.clients.values():
        assert pod.run("ip", "-4", "addr", "show", "eth0") == ""


def test_pods_reach_the_outside(workloads):
    traffic.assert_all_answer([(pod, OUTSIDE6, "outside") for pod in workloads.clients.values()])


def test_host_port(kube, workloads):
    pods.http(kube.outside, kube.node("n1").address, pods.HOST_PORT)


def test_weftctl_tests_pods_services_and_dns(kube, workloads):
    weft.assert_pod_test_is_complete(kube, families=1)


def test_policy_works_through_a_service(kube):
    Sample(kube).assert_policy_works()


def test_status_is_well(kube):
    weft.wait_well(kube)
