# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/kube/test_kubeadm.py."""

import ipaddress

from wefttest import step, wait_until
from wefttest.kube import operating, shop


def check_services(cluster, pod_range):
    shop.apply(cluster, *shop.namespace(shop.SHOP), *shop.database("n2"),
               shop.pod("web", "n1", {"app": "web"}, "/agnhost", "pause"),
               shop.pod("other", "n1", {}))
    places = shop.places(cluster)
    web, other = places["web"], places["other"]
    for pod in (web, other):
        assert ipaddress.ip_address(pod.address) in ipaddress.ip_network(pod_range), (
            f"{pod.name} has {pod.address}, outside {pod_range}")
        wait_until(lambda: operating.source_seen(cluster, pod) == pod.address, 60,
                   f"db sees {pod.name}'s address through its Service", poll_s=1)
    wait_until(lambda: shop.service_address(cluster) in cluster.kubectl(
        "-n", shop.SHOP, "exec", "web", "--", "nslookup", "db.shop.svc.cluster.local",
        check=False).stdout, 90, "CoreDNS names db's Service", poll_s=1)
    shop.apply(cluster, shop.admits("from-web", "db", podSelector=shop.selects(app="web")))
    wait_until(lambda: not operating.source_seen(cluster, other), 60, "other is refused", poll_s=1)
    assert operating.source_seen(cluster, web) == web.address, "web, through the Service"
    operating.wait_says(cluster, ("status",), "^all is well on 2 nodes")
    step(f"pods in {pod_range} have DNS, and a policy admits only web through the Service")
