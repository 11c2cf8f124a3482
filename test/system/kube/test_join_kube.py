# SPDX-License-Identifier: Apache-2.0
"""`weftctl join` gives a plain host the settings that are in effect, not the text of a member's
options. Real weftd and weft-kube on rig nodes; the API server is the FAKE of fakeapi.py."""

import pytest

from wefttest import Cluster, step
from wefttest.kube.fakeapi import FakeApi
from wefttest.kube.fakeapi import node as node_object
from wefttest.kube.weftkube import CERTIFICATE, PROGRAMS, Kube
from wefttest.layout import CONF

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

RANGE, GROWN_RANGE = "10.244.0.0/16", "10.244.0.0/15"
TRUSTED = ("192.0.2.0/24", "2001:db8::/64")


def must_join(host, member, pod_range):
    host.install()
    host.weftctl(*member.run("weftctl", "token").split()[1:])
    written = dict(line.split("=") for line in host.run("cat", CONF).splitlines())
    assert ((written.get("WEFT_RANGE"), written.get("WEFT_TRUSTED_NETWORK")) ==
            (pod_range, ",".join(TRUSTED))), "the offered range and trusted networks"
    host.agent.start("--conf", CONF)
    assert host.agent.wait_ready()["range"] == pod_range, "the host's range"
    step(f"{host.name} has joined with {pod_range}")


def test_join_kube():
    with Cluster(3, start=False) as rig:
        member, first, second = rig.nodes
        member.agent.start("--kube=on", "--plain-nodes=on", "--name", member.name,
                           "--node-ip", member.address,
                           *(f"--trusted-network={network}" for network in TRUSTED))
        member.agent.wait_listening()
        api = FakeApi(CERTIFICATE, [node_object(member.name, address=member.address)])
        api.stored["kubeadm-config"] = {"data": {"config": f"  podSubnet: {RANGE}\n"}}
        with api, Kube(PROGRAMS[0], api, member.root("/run/weft/kube.sock")):
            assert member.agent.wait_ready()["range"] == RANGE, "the cluster's range"
            must_join(first, member, RANGE)
            member.run("weftctl", "range", "--yes", GROWN_RANGE)
            must_join(second, member, GROWN_RANGE)
