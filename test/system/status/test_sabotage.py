# SPDX-License-Identifier: Apache-2.0
"""Changes to a host that break a promise, although the nodes still reach each other. They come
from the grammar of test/tools/saboteur."""

import json
import signal

import pytest

from wefttest import NotYet, traffic, wait_until
from wefttest.sabotage import trial
from wefttest.sabotage.scene import Scene

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.1), pytest.mark.time_limit(400)]


def rule(kind, hook, priority, text):
    return (f"nft 'table ip other {{{{ chain c {{{{ type {kind} hook {hook} priority {priority}; "
            f"{text}; }}}}; }}}}'", "nft delete table ip other")


def ip(what, text):
    return f"ip {what} add {text}", f"ip {what} del {text}"


FILTER = "dev {other_veth} egress pref 100 protocol ip"
ROWS = {
    "ufw_takes_dns": ("n2", "breaks-names", rule("filter", "input", 0, "udp dport 785 drop")),
    "no_dns_out": ("n1", "breaks-outside-names",
                   rule("filter", "output", 0, "udp dport 53 reject")),
    "one_port": ("n2", "breaks-pods", rule("filter", "forward", 50, "tcp dport 5432 reject")),
    "tc_filter": ("n2", "breaks-pods", (
        f"tc qdisc add dev {{other_veth}} clsact; tc filter add {FILTER} u32 match ip protocol 6 "
        "0xff action mirred egress redirect dev lo", f"tc filter del {FILTER}")),
    "lan_answers": ("n2", "breaks-route",
                    rule("filter", "prerouting", -300, "ip saddr {nas} drop")),
    "foreign_mark": ("n2", "breaks-route",
                     rule("filter", "postrouting", 0, "oifname eth2 meta mark set 0x4000")),
    "exit_untracked": ("n1", "breaks-exit",
                       rule("filter", "prerouting", -300, "tcp sport 443 notrack")),
    "exit_ip_rule": ("n1", "breaks-exit", ip("rule", "pref 50 ipproto tcp dport 443 prohibit")),
    "port_redirected": ("n1", "breaks-port",
                        rule("nat", "prerouting", -150, "tcp dport 80 redirect to 8000")),
    "port_answers": ("n2", "breaks-port",
                     rule("filter", "postrouting", 300, "ip saddr {web} tcp sport 8080 drop")),
    "dns_answers": ("n1", "breaks-outside-names",
                    rule("filter", "input", 100, "udp sport 53 drop")),
    "own_dns_answers": ("n2", "breaks-names",
                        rule("filter", "postrouting", 300, "udp sport 53 oifname {veth} drop")),
    "all_visitors": ("n1", "breaks-port", (
        "nft 'table ip other {{ chain shut {{ drop; }}; chain c {{ type filter hook prerouting "
        "priority -500; tcp dport 80 jump shut; }}; }}'", "nft delete table ip other")),
}


@pytest.fixture
def scene():
    with Scene() as made:
        yield made.build()


@pytest.mark.parametrize(("name", "code", "commands"), ROWS.values(), ids=ROWS)
def test_fault_is_named_and_withdrawn(scene, name, code, commands):
    node = scene.node(name)
    since = trial.make_change(scene, node, commands[0])

    def is_named():
        outcome = trial.judge(scene, node, commands[0], since)
        codes = {status["code"] for status in outcome.statuses.values()}
        return (outcome.broken and outcome.is_named() and codes == {code}) or NotYet(str(codes))
    wait_until(is_named, trial.MINUTE_S, "each status to name the promise and the node", poll_s=1)
    assert trial.make_change(scene, node, commands[1])
    scene.wait_well()


def test_cause_is_found_although_the_other_node_is_cut_off(scene):
    command = ip("rule", "pref 50 from {cloud} to {home} prohibit")[0]
    trial.make_change(scene, scene.cloud, command)
    status = scene.cloud.agent.wait_status(lambda status: status["code"] == "breaks-pods",
                                           "its own fault", seconds=trial.MINUTE_S)
    assert status["faults"][0]["node"] == "n1"


def test_node_that_answers_probes_is_not_down(scene):
    scene.cloud.nft("""table ip other { chain c { type filter hook postrouting priority 0
                                                 tcp sport 6785 drop; tcp dport 6785 drop; }; }""")
    scene.home.agent.wait_status(lambda status: status["code"] == "no-connection", "that fault",
                                 seconds=120)
    assert scene.home.agent.fault_codes() == ["no-connection"]


# Where to break it, where to ask, and what the doctor finds.
DOCTORS = {
    "names": ("n2", "n2", "fault", "resolve names", ROWS["ufw_takes_dns"][2]),
    "outside_names": ("n1", "n1", "fault", "resolve outside names", ROWS["dns_answers"][2]),
    "containers": ("n1", "n2", "note", "on n1, a connection from app to port 9 of api is dropped",
                   rule("filter", "postrouting", 0, "ip saddr {app} ip daddr {api} drop")),
    "route": ("n2", "n2", "note", "to port 9 of 192.168.1.1 is dropped",
              rule("filter", "postrouting", 0, "oifname eth2 drop")),
    "exit": ("n2", "n2", "fault", "their exit",
             ip("rule", "pref 50 from {web} to 192.0.2.0/24 prohibit")),
    **{f"port_from_{name}": ("n1", name, "note", "n2 gets no answer from the published port 80 ",
                             rule("filter", "prerouting", -300, "tcp dport 80 drop"))
       for name in ("n1", "n2")},
}


def promise_findings(node):
    found = json.loads(node.weftctl("doctor", "-o", "json", check=False).stdout)["findings"]
    return [(one["level"], one["what"]) for one in found if one["check"] == "promises"]


@pytest.fixture(scope="module")
def idle_scene():
    with Scene() as made:
        made.build().witness.close()
        with traffic.listen(made.pods["web"], False, "tcp", 8080):
            yield made


@pytest.mark.parametrize("row", DOCTORS.values(), ids=DOCTORS)
def test_doctor_needs_no_traffic(idle_scene, row):
    broken, asked, level, words, commands = *map(idle_scene.node, row[:2]), *row[2:]
    assert trial.make_change(idle_scene, broken, commands[0])
    found, status = promise_findings(asked), asked.agent.status()
    assert trial.make_change(idle_scene, broken, commands[1])
    assert len(found) == 1 and found[0][0] == level and words in found[0][1], found
    assert (promise_findings(asked), status["code"]) == ([], "well")


def test_doctor_notices_a_frozen_weft_dns(idle_scene):
    server = idle_scene.home.agent.dns
    server.send_signal(signal.SIGSTOP)
    found = promise_findings(idle_scene.home)
    server.send_signal(signal.SIGCONT)
    assert found[0][0] == "fault" and "restart weft-dns" in found[0][1]


def test_publish_notices_the_providers_firewall(scene):
    scene.cloud.nft("""table netdev provider { chain c {
                           type filter hook ingress device eth0 priority 0
                           tcp dport 83 drop; }; }""")
    said = [scene.cloud.weftctl("publish", f"{port}:8080", "web", check=False).stderr
            for port in (82, 83)]
    assert "no answer" not in said[0] and "n2 gets no answer from the published port 83" in said[1]


def test_silence_beyond_the_last_hop_is_a_remark(scene):
    scene.nas.nft("table ip off { chain c { type filter hook input priority 0; policy drop; }; }")
    status = scene.home.agent.wait_status(lambda status: status["code"] != "well", "a remark",
                                          seconds=trial.MINUTE_S)
    assert (status["code"], status["faults"]) == ("silent-host", [])


def test_dead_dns_server_is_a_remark(scene):
    scene.outside.nft("""table ip off { chain c { type filter hook input priority 0
                                                 udp dport 53 drop; }; }""")
    status = scene.home.agent.wait_status(lambda status: status["code"] != "well", "a remark",
                                          seconds=trial.MINUTE_S)
    assert (status["code"], status["faults"]) == ("silent-dns", [])


def test_closed_target_port_is_a_remark(scene):
    scene.cloud.weftctl("publish", "82:3000", "web")

    def has_remark():
        assert traffic.is_reset(scene.cluster.outside, scene.cloud.address, 82)
        done = scene.cloud.weftctl("status")
        return "nothing listens on port 3000 in web" in done or NotYet(done)
    wait_until(has_remark, trial.MINUTE_S, "a remark", poll_s=1)


def test_home_is_off(scene):
    scene.cluster.power_off(scene.home)
    scene.cloud.agent.wait_status(lambda status: status["code"] in ("silent", "down"), "its fault",
                                  seconds=120)
    screen = scene.cloud.run("script", "-qec", "stty cols 80; weftctl status", "/dev/null",
                             check=False).stdout
    print(screen)
    assert len(screen.splitlines()) <= 12
    assert "published port" in screen and "192.168.1.0/24" in screen
    assert not any(word in screen for word in ("remove", "forget", "also"))
