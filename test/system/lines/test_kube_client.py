# SPDX-License-Identifier: Apache-2.0
"""A laptop with wg-quick joins the namespace dev through n1, a public Node. n2 is in a home, and
the laptop in another."""

import re
from types import SimpleNamespace

import pytest

from wefttest import lines, policies, traffic, wait_until
from wefttest.access import start_client, wait_source
from wefttest.kube.homes import SERVICES, Homes
from wefttest.layout import RANGE
from wefttest.lines import Cloud, Home
from wefttest.traffic import Dial
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900),
              pytest.mark.kernel("wireguard")]

DNS, DB, SECRETS, ON_HOST = "10.96.0.10", "10.96.1.1", "10.96.1.2", "10.96.1.3"


@pytest.fixture(scope="module")
def net():
    encrypted.skip_without_wg()
    with Homes(Cloud(), Home(), Home(machines=0, subnet=2)) as made:
        for node in made.nodes:
            made.start(node)
        yield made


@pytest.fixture(scope="module")
def rig(net):
    n1, n2 = net.nodes
    made = SimpleNamespace(n1=n1, n2=n2, db=net.add_pod(n2, "dev/db", app="db"),
                           web=net.add_pod(n1, "dev/web"), near=net.add_pod(n1, "prod/near"),
                           secrets=net.add_pod(n2, "prod/secrets"),
                           dns=net.add_pod(n2, "kube-system/dns", **{"k8s-app": "kube-dns"}),
                           balancer=net.add_pod(n2, "kube-system/svclb"))
    for number, name in enumerate(("laptop", "phone")):
        setattr(made, name, net.sites[2].add_device(net.underlay.add_netns(name), 50 + number))
    for address, backend in ((DNS, made.dns), (DB, made.db), (SECRETS, made.secrets),
                             (ON_HOST, n2)):
        net.add_service(address, backend.address)
    return made


def wait_laptop_works(rig):
    wait_source(rig.laptop, rig.db, rig.laptop.address, DB)
    traffic.wait_open(Dial(rig.laptop, rig.dns, "udp/53", DNS),
                      Dial(rig.laptop, rig.dns, "tcp/53", DNS))


def test_wrong_options_are_refused(rig):
    for options, words in ((["--network=weft"], "need --namespace"),
                           (["--network=weft", "--namespace=dev"], "use that option alone"),
                           (["--namespace=dev", "--dns=name"], "expected an IP address")):
        done = rig.n1.run("weftctl", "client", "add", "laptop", *options, check=False)
        assert done.returncode and words in done.stderr and not done.stdout


def test_laptop_reaches_pods_and_services(rig):
    file = rig.n1.weftctl("client", "add", "laptop", "--namespace=dev")
    assert f"DNS = {DNS}, dev.svc.cluster.local, svc.cluster.local\n" in file
    assert f"AllowedIPs = {RANGE}, {SERVICES}\n" in file
    # Its owner tries to get more.
    start_client(rig.laptop, re.sub("AllowedIPs = ", f"AllowedIPs = {rig.n2.address}, 9.9.9.9, ",
                                    file))
    wait_laptop_works(rig)
    wait_source(rig.laptop, rig.web, rig.laptop.address)
    wait_source(rig.db, rig.laptop, rig.db.address)
    policies.assert_ruleset_parses(rig.n1)


def test_it_reaches_nothing_else(net, rig):
    laptop = rig.laptop
    net.router.ip("addr add 9.9.9.9 dev lo")
    traffic.wait_open(Dial(rig.web, rig.n2, address=ON_HOST),
                      Dial(rig.web, net.router, address="9.9.9.9"))
    traffic.assert_verdicts([Dial(laptop, rig.db), Dial(rig.web, rig.secrets, address=SECRETS)], [
        *(Dial(laptop, place, what) for place in (rig.near, rig.secrets, rig.n2)
          for what in ("tcp/80", "udp/53", "icmp")),
        Dial(laptop, rig.secrets, "tcp/81", SECRETS), Dial(laptop, rig.n2, "tcp/81", ON_HOST),
        Dial(laptop, rig.dns, "tcp/9153", DNS), Dial(laptop, net.router, address="9.9.9.9"),
        *(Dial(laptop, node, what, node.overlay_address()) for node in net.nodes
          for what in ("tcp/22", "udp/53")),
        Dial(laptop, rig.balancer, "udp/53"), Dial(rig.near, laptop), Dial(rig.secrets, laptop)])


def test_explain_agrees(rig):
    for source, target, code in ((rig.laptop, rig.db, 0), (rig.laptop, rig.secrets, 3),
                                 (rig.near, rig.laptop, 3)):
        assert rig.n1.run("weftctl", "policy", "explain", source.address, target.address, "80",
                          check=False).returncode == code


def test_policies_of_the_namespace_apply(net, rig):
    def admits(peer):
        return policies.policy("db", {"app": "db"}, ingress=[policies.rule([peer])], ns="dev")
    dial = Dial(rig.laptop, rig.db, address=DB)
    net.apply(admits(policies.pods(app="web")))
    wait_until(lambda: dial.name not in traffic.answered([Dial(rig.laptop, rig.web)], [dial]),
               60, "the laptop is refused")
    net.apply(policy := admits({"podSelector": {"matchLabels": {"name.weft/laptop": ""}}}))
    traffic.wait_open(dial)
    traffic.assert_verdicts([dial], [Dial(rig.web, rig.db)])
    net.apply(policy, "DELETED")


def test_second_namespace_and_new_pods(net, rig):
    phone = start_client(rig.phone, rig.n1.weftctl("client", "add", "phone",
                                                   "--namespace=staging,prod"))
    new = net.add_pod(rig.n2, "staging/new")
    traffic.wait_open(Dial(phone, new), Dial(phone, rig.secrets, address=SECRETS))
    traffic.assert_verdicts([Dial(phone, rig.near)], [
        Dial(phone, rig.db), Dial(phone, rig.laptop), Dial(rig.laptop, phone),
        Dial(rig.laptop, new)])


def test_restart_loses_no_packet(rig):
    with traffic.Stream(rig.laptop, rig.db, rate=50) as stream:
        rig.n1.agent.restart(kill=True)
        rig.n1.agent.wait_status(lambda status: status["uptime_ms"] > 15000, "15 s of uptime")
        stream.assert_no_loss()


def test_file_survives_a_reboot(net, rig):
    net.power_off(rig.n1)
    net.power_on(rig.n1)
    net.start(rig.n1)
    wait_laptop_works(rig)
    traffic.assert_verdicts([Dial(rig.laptop, rig.db)], [Dial(rig.laptop, rig.secrets)])


def test_removal_leaves_nothing(net, rig):
    for name in "laptop", "phone":
        rig.n1.weftctl("client", "remove", name)
    assert not re.search("chain client_|netdev weft", rig.n1.run("nft", "list", "ruleset"))
    lines.wait_well(net.nodes)
