# SPDX-License-Identifier: Apache-2.0
"""Kubernetes on a kernel with WireGuard and the flowtable, with WEFT_ENCRYPT=all. A Service works
across nodes, the cable shows nothing readable, both nodes offload the connection, and a policy
holds."""

import re

import pytest

from wefttest import NotYet, step, wait_until
from wefttest.kube import emulated, kubetest, operating, shop, weft
from wefttest.kube.kubernetes import Kubernetes
from wefttest.vm.encrypted import Capture

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.exclusive,
              pytest.mark.time_limit(1800)]

SLOW_S = 600
IDLE = ("/bin/busybox", "sleep", "1d")


def install(cluster):
    kube = '        - {name: WEFT_KUBE, value: "on"}\n'
    with open(weft.MANIFEST, encoding="ascii") as f:
        text = f.read().replace(kube, kube + "        - {name: WEFT_ENCRYPT, value: all}\n")
    cluster.kubectl("apply", "-f", "-", stdin=text)
    cluster.kubectl("wait", "--for=condition=Ready", "node", "--all", f"--timeout={SLOW_S}s")
    weft.wait_rolled_out(cluster, SLOW_S)
    step("the nodes are Ready")


def shell(cluster, pod, script):
    return cluster.kubectl("-n", shop.SHOP, "exec", pod, "--", "sh", "-c", script)


def source_seen(cluster, pod):
    url = f"http://{shop.service_address(cluster)}:{shop.HTTP_PORT}/clientip"
    return shell(cluster, pod, f"busybox timeout 10 wget -qO- {url} || true").partition(":")[0]


def wait_served(cluster, pod):
    address = cluster.get("pod", pod, "-n", shop.SHOP)["status"]["podIP"]
    wait_until(lambda: source_seen(cluster, pod) == address, 120,
               f"db sees {pod}'s address through its Service", poll_s=1)


def check_offloaded(cluster):
    shell(cluster, "web", r"(while printf 'GET / HTTP/1.1\r\nHost: db\r\n\r\n'; do "
          f"busybox sleep 1; done | busybox nc {shop.service_address(cluster)} {shop.HTTP_PORT}) "
          ">/dev/null 2>&1 &")
    for name in emulated.NAMES:
        def offloaded():
            flows = shell(cluster, name, "cat /proc/net/nf_conntrack")
            return re.search(rf"src=.*dport={shop.HTTP_PORT} .*\[OFFLOAD\]", flows) or NotYet(flows)
        step(f"{name}: {wait_until(offloaded, 120, f'the fast path of {name}', poll_s=2)[0]}")


def check(cluster):
    shop.apply(cluster, *shop.namespace(shop.SHOP))
    for thing in (*shop.database("n2"), shop.pod("web", "n1", {"app": "web"}, *IDLE),
                  shop.pod("other", "n1", {}, *IDLE),
                  *(shop.pod(name, name, {}, *IDLE, hostNetwork=True) for name in emulated.NAMES)):
        shop.apply(cluster, thing)  # All at once, they might miss the kubelet's deadline.
        cluster.kubectl("-n", shop.SHOP, "wait", "--for=condition=Ready", "pod", "--all",
                        f"--timeout={SLOW_S}s")
    step("the pods run")
    with Capture(cluster.underlay, card="n1") as readable, \
            Capture(cluster.underlay, "udp[8:4] = 0x04000000", "n1") as sealed:
        wait_served(cluster, "other")
        shop.apply(cluster, shop.admits("from-web", "db", podSelector=shop.selects(app="web")))
        wait_until(lambda: not source_seen(cluster, "other"), 120, "other is refused", poll_s=1)
        wait_served(cluster, "web")
        check_offloaded(cluster)
        assert source_seen(cluster, "other") == "", "other, beside the offloaded connection"
        sealed.must_see("WireGuard's data")
        readable.must_be_empty("between the nodes")
    print(operating.wait_says(cluster, ("status",), "^all is well on 2 nodes"))
    step("a policy admits only web through the Service, and the cable shows nothing readable")


def run_steps():
    with Kubernetes(0) as cluster, emulated.nodes(cluster), kubetest.telling(cluster):
        install(cluster)
        check(cluster)


def test_encrypted():
    kubetest.main(run_steps)
