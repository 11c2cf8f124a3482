# SPDX-License-Identifier: Apache-2.0
"""The chart's parts for eBPF and encryption come to a running cluster and go again, with the rights
that the chart gives them."""

import pytest

from wefttest import NotYet, traffic, wait_until
from wefttest.kube import chart, sample, weft
from wefttest.kube.kubernetes import WAIT_S
from wefttest.vm import guest

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(600)]


@pytest.fixture(scope="module")
def kube():
    chart.helm_directory()  # Without helm, skip before a cluster starts.
    with weft.installed(2) as made:
        yield made


@pytest.fixture(scope="module")
def app(kube):
    return sample.Sample(kube)


def apply_chart(kube, values):
    kube.kubectl("apply", "-f", "-", stdin=chart.render("--set", values))


def wait_pair(kube, state):
    def both_agree():
        found = [node.agent.status() for node in kube.nodes]
        pairs = [status and status["encryption"]["pairs"] for status in found]
        return all(one and one[state] == 1 for one in pairs) or NotYet(str(pairs))
    wait_until(both_agree, WAIT_S, f"the pair is {state}", poll_s=1)


def assert_rollout_stops(kube, app):
    """The first node that must encrypt and cannot is cut off, and is not ready."""
    def new_agents():
        return [node for node in kube.nodes
                if (status := node.agent.status()) and status["encryption"]["rule"] == "all"]
    first, = wait_until(new_agents, WAIT_S, "an agent with the new rule", poll_s=1)
    wait_pair(kube, "cut")
    assert traffic.ping(app.web, app.db.address, 1) is not None
    assert "encrypt" in first.run("curl", "-s", "127.0.0.1:6786/readyz")
    failed_probes = f"reason=Unhealthy,involvedObject.name={weft.agent_pods(kube)[first.name]}"
    wait_until(lambda: "503" in kube.kubectl("-n", "weft", "get", "events", "--field-selector",
                                             failed_probes),
               WAIT_S, "the kubelet's probe is refused", poll_s=1)
    assert new_agents() == [first]


def test_ebpf_goes_with_its_container(kube, app):
    weft.wait_ebpf(kube, True)
    apply_chart(kube, "fastPath=off")
    weft.wait_rolled_out(kube)
    weft.wait_ebpf(kube, False)
    sample.wait_served(app.web, app.db.address)


def test_encryption_rolls_out_only_with_wireguard(kube, app):
    apply_chart(kube, "fastPath=off,encryption=all")
    if guest.host_has("wireguard"):
        weft.wait_rolled_out(kube)
        wait_pair(kube, "encrypted")
        sample.wait_served(app.web, app.db.address)
    else:
        assert_rollout_stops(kube, app)


def test_plain_manifest_undoes_both(kube, app):
    weft.install(kube)
    # This also shows that a node which is not the leader can change the ledger.
    follower, = set(kube.nodes) - {weft.leader(kube)}
    follower.weftctl("set", "encrypt", "auto")
    wait_pair(kube, "plain")
    weft.wait_ebpf(kube, True)
    sample.wait_served(app.web, app.db.address)
    for name in weft.agent_pods(kube).values():
        containers = kube.get("-n", "weft", "pod", name)["spec"]["containers"]
        assert [one["name"] for one in containers] == ["weftd", "weft-kube", "weft-fast"]
