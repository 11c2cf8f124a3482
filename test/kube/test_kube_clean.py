#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=kube-clean time=600 needs=root tier=long
"""clean-weave.yaml on a cluster, against the stand-in for Weave with iptables-legacy: it fails and
says why while Weave runs, then leaves nothing of Weave, and is not Ready once Weave is back."""

import kubetest
import weave_standin
import weft
from check import must_equal, step
from cluster import Cluster
from space import NotYet, wait_until

HERE = ("-n", "weft-clean")
LEFT = """{ ip -o link; iptables-legacy-save; ipset list -n; ip xfrm policy
find /var/lib/weave /opt/cni/bin /etc/cni/net.d; } 2>/dev/null | grep -i 'weave\\|vethwe\\|0x20000'
true"""


def wait_log(cluster, container, words):
    def logged():
        said = cluster.kubectl(*HERE, "logs", "ds/weft-clean", "-c", container, check=False).stdout
        return words in said or NotYet(said[-300:])
    wait_until(logged, 120, f"container {container} to say '{words}'", poll_s=1)


def test():
    with kubetest.told(Cluster(1, build=kubetest.build_directory())) as cluster:
        node, = cluster.nodes
        weft.load_image(cluster)
        weave = weave_standin.Weave([node], iptables="iptables-legacy", encrypted=True,
                                    conf_dir="/etc/cni/net.d", bin_dir="/opt/cni/bin").install()
        cluster.kubectl("apply", "-f", weft.CLEAN_WEAVE)
        wait_log(cluster, "node", "Weave Net runs here")
        step("it refuses while Weave runs")
        weave.stop()
        cluster.kubectl(*HERE, "rollout", "status", "ds/weft-clean", "--timeout=120s", seconds=120)
        must_equal(node.run("sh", "-c", LEFT), "", "what is left of Weave")
        step("nothing of Weave is left")
        weave.install()
        wait_log(cluster, "done", "Weave Net was started here after the cleaning")
        step("it tells that Weave is back")


if __name__ == "__main__":
    kubetest.main(test)
