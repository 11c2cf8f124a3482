#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-kubeadm time=1200 needs=root tier=long
"""kubeadm init, the unchanged weft.yaml, and kubeadm join; then DNS, a Service and a policy. It
runs with kubeadm's usual pod range, and without one on the oldest Kubernetes that we promise."""

import ipaddress

import kubetest
import networks
import operating
import shop
import weft
from check import must, must_equal, step
from kubeadm import Kubeadm
from node import RANGE
from space import wait_until


def check_services(cluster, pod_range):
    shop.apply(cluster, *shop.namespace(shop.SHOP), *shop.database("n2"),
               shop.pod("web", "n1", {"app": "web"}, "/agnhost", "pause"),
               shop.pod("other", "n1", {}))
    places = shop.places(cluster)
    web, other = places["web"], places["other"]
    for pod in (web, other):
        must(ipaddress.ip_address(pod.address) in ipaddress.ip_network(pod_range),
             f"{pod.name} has {pod.address}, outside {pod_range}")
        wait_until(lambda: operating.source_seen(cluster, pod) == pod.address, 60,
                   f"db sees {pod.name}'s address through its Service", poll_s=1)
    wait_until(lambda: shop.service_address(cluster) in cluster.kubectl(
        "-n", shop.SHOP, "exec", "web", "--", "nslookup", "db.shop.svc.cluster.local",
        check=False).stdout, 90, "CoreDNS names db's Service", poll_s=1)
    shop.apply(cluster, shop.admits("from-web", "db", podSelector=shop.selects(app="web")))
    wait_until(lambda: not operating.source_seen(cluster, other), 60, "other is refused", poll_s=1)
    must_equal(operating.source_seen(cluster, web), web.address, "web, through the Service")
    operating.wait_says(cluster, ("status",), "^all is well on 2 nodes")
    step(f"pods in {pod_range} have DNS, and a policy admits only web through the Service")


def test():
    for version, pod_range in (("1.34.3", "10.244.0.0/16"), ("1.30.3", "")):
        with kubetest.told(Kubeadm(version, pod_range)) as cluster:
            weft.load_image(cluster)
            weft.install(cluster)
            cluster.join(cluster.node("n2"))
            networks.wait_ready(cluster)
            weft.wait_rolled_out(cluster)
            check_services(cluster, pod_range or RANGE)


if __name__ == "__main__":
    kubetest.main(test)
