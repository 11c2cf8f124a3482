# SPDX-License-Identifier: Apache-2.0
"""clean-weave.yaml on a cluster, against the stand-in for Weave with iptables-legacy: it fails and
says why while Weave runs, then removes its links and files, and is not Ready once Weave is
back."""

import pytest

from wefttest import NotYet, build_directory, step, wait_until
from wefttest.kube import kubetest, weft
from wefttest.kube.kubernetes import Kubernetes
from wefttest.weave import weave_standin

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]

HERE = ("-n", "weft-clean")
LEFT = """{ ip -o link
find /var/lib/weave /opt/cni/bin /etc/cni/net.d; } 2>/dev/null | grep -i 'weave\\|vethwe'
true"""


def wait_log(cluster, container, words):
    def logged():
        said = cluster.kubectl(*HERE, "logs", "ds/weft-clean", "-c", container, check=False).stdout
        return words in said or NotYet(said[-300:])
    wait_until(logged, 120, f"container {container} to say '{words}'", poll_s=1)


def run_steps():
    with kubetest.told(Kubernetes(1, build=build_directory())) as cluster:
        node, = cluster.nodes
        weft.load_image(cluster)
        weave = weave_standin.Weave([node], iptables="iptables-legacy", encrypted=True,
                                    conf_dir="/etc/cni/net.d", bin_dir="/opt/cni/bin").install()
        cluster.kubectl("apply", "-f", weft.CLEAN_WEAVE)
        wait_log(cluster, "node", "Weave Net runs here")
        step("it refuses while Weave runs")
        weave.stop()
        cluster.kubectl(*HERE, "rollout", "status", "ds/weft-clean", "--timeout=120s", seconds=120)
        assert node.run("sh", "-c", LEFT) == "", "what is left of Weave"
        node.run("ipset", "test", weave_standin.EXEMPT, "10.47.0.1")
        step("Weave has no link or file left, and masquerades nothing")
        weave.install()
        wait_log(cluster, "done", "Weave Net was started here after the cleaning")
        step("it tells that Weave is back")


def test_clean():
    kubetest.main(run_steps)
