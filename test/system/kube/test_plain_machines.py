# SPDX-License-Identifier: Apache-2.0
"""Follows docs/guides/plain-machines.md. The plain machine is the control plane's host, which has
no kubelet. The rig starts its agent, and attaches a container as the Docker driver would."""

import json
import pathlib
import re

import pytest

from wefttest import access, policies, wait_until
from wefttest.kube import chart, pods, sample, weft
from wefttest.kube.kubernetes import WAIT_S
from wefttest.layout import CONF, TOOLS
from wefttest.names import add_container
from wefttest.traffic import Dial, answered, assert_verdicts, wait_open

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]

PAGE = "guides/plain-machines.md"


@pytest.fixture(scope="module")
def kube():
    chart.helm_directory()  # Without helm, skip before a cluster starts.
    with weft.installed(2) as made:
        yield made


@pytest.fixture(scope="module")
def shell(kube):
    return chart.HelmShell(kube)


@pytest.fixture(scope="module")
def app(kube):
    return sample.Sample(kube)


@pytest.fixture(scope="module")
def container(kube, shell):
    printed = shell.type(chart.block("kubectl -n weft set env", PAGE))
    machine = kube.control
    machine.install()
    machine.weftctl(*re.search(r"weftctl (join .*)", printed)[1].split())
    machine.start_daemon("weftd", f"{TOOLS}/weftd", "--conf", CONF)
    machine.agent.wait_ready()
    return add_container(machine, "legacy", "weft")


def test_pods_and_containers_reach_each_other(app, container):
    wait_open(Dial(container, app.web), Dial(app.web, container))
    sample.wait_served(container.node, app.db.address)


def test_status_says_which_policies_hold(shell, container):
    line = " ".join(chart.block("plain ", PAGE).split())
    for said in (shell.type("kubectl weft status --wait 60"),
                 container.node.weftctl("status", "--wait", "60")):
        assert line in " ".join(said.split())


def test_namespace_gets_multicast_and_a_route_through_the_machine(shell, app, container):
    nas = container.node.add_netns("nas")
    nas.address = "192.168.1.5"
    container.node.ip("link add lan up type veth peer eth0 netns nas\n"
                      "addr add 192.168.1.1/24 dev lan")
    nas.ip(f"addr add {nas.address}/24 dev eth0\nlink set eth0 up")
    shell.type(f"""kubectl weft route add {access.LAN} via cp --namespace {sample.NAMESPACE}
                   kubectl weft multicast on -n {sample.NAMESPACE}""")
    access.wait_source(app.web, nas, "192.168.1.1")
    with access.join(app.db) as listener, access.join(container) as stranger:
        access.wait_heard(app.web, listener)
        access.assert_each_hears_once(app.web, [listener])
        assert access.drain(stranger) == []
    shell.type(f"kubectl weft route remove {access.LAN}")


def test_policies_of_kubectl_guard_only_pods(kube, app, container):
    sample.wait_served(container, app.db.address)
    kube.apply(policies.policy("deny", {}, ingress=[], ns="default"),
               sample.admits("from-web", "db", policies.pods(app="web")))
    wait_until(lambda: not pods.try_http(container, app.db.address), WAIT_S, "db is closed")
    assert_verdicts([Dial(app.other, container)])


def test_policies_of_weftctl_guard_containers(shell, app, container):
    web = policies.pods(app="web") | {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": sample.NAMESPACE}}}
    pathlib.Path(shell.home, "machines.yaml").write_text(json.dumps(
        policies.policy("from-web", {}, ingress=[policies.rule([web])], ns="default")))
    shell.type(chart.block("kubectl weft policy apply", PAGE))
    allowed, refused = Dial(app.web, container), Dial(app.other, container)
    wait_until(lambda: answered([allowed], [refused], 1) == {allowed.name}, WAIT_S, "only web")


def test_machine_is_forgotten(kube, shell, container):
    container.node.agent.kill()
    shell.type("kubectl weft forget --yes cp")
    weft.wait_well(kube)
