# SPDX-License-Identifier: Apache-2.0
"""What people and scripts see of a fake agent's canned answers: status, peers, ipam, pods, who."""

import json
import re

import pytest

from wefttest.cni.canned import (
    BLOCK_KEYS,
    BLOCKS,
    KUBE,
    NODE,
    PEER_KEYS,
    PEERS,
    PLAIN,
    POD_KEYS,
    STATUS_JSON,
    TARGETS,
    UID,
    filled,
)
from wefttest.cni.fakeagent import answers

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.5)]

LISTS = {"peers": PEERS, "blocks": BLOCKS, "pods": [PLAIN, KUBE]}
LISTS_OF = {"status": [], "status -v": [], "peers": ["peers"], "pods": ["pods"], "ipam": [*LISTS]}
JSON_OF = {
    "status": STATUS_JSON,
    "peers": {"node": "n1", "peers": [
        {**filled(PEER_KEYS, peer), "uid": UID.hex() if "uid" in peer else ""} for peer in PEERS]},
    "ipam": {"node": "n1", "blocks": [filled(BLOCK_KEYS, block) for block in BLOCKS],
             "blocks_cooling": 2, "blocks_down": 0, "addresses_used": 2, "addresses_lost": 0,
             "owners": [{key: peer[key] for key in ("name", "state", "blocks")}
                        for peer in PEERS[:2]],
             **{key: NODE[key] for key in ("range", "block_len", "blocks_own", "blocks_free",
                                           "blocks_total", "addresses_free",
                                           "addresses_quarantined")}},
    "pods": {"node": "n1", "pods": [filled(POD_KEYS, pod) for pod in (PLAIN, KUBE)]},
}


@pytest.fixture
def agent_with(fake_agent):
    """Starts an agent whose status is NODE with these changes."""
    end, ruling = {"type": "unknown"}, {"verdict": 1}
    flow = {"from": end, "to": end, "egress": ruling, "ingress": ruling}
    return lambda **changes: fake_agent(answers(status={**NODE, **changes}, explanation=flow))


@pytest.mark.parametrize("verb", LISTS_OF)
def test_text(weftctl, agent_with, screen, verb):
    agent = agent_with(**{name: LISTS[name] for name in LISTS_OF[verb]})
    screen(weftctl(*verb.split()))
    assert agent.only_request()["status"] == {
        "config": b"", "address": 0, "by_operator": True,
        **{name: name in LISTS_OF[verb] for name in LISTS}}


@pytest.mark.parametrize("verb", JSON_OF)
def test_json(weftctl, agent_with, verb):
    agent_with(**LISTS, targets=TARGETS)
    text = weftctl(verb, "-o", "json")
    assert json.loads(text) == JSON_OF[verb]
    assert not re.search("[\x7f-\x9f]", text), "a terminal may obey these"


@pytest.mark.parametrize("verb", JSON_OF)
def test_json_has_all_keys_when_the_agent_knows_nothing(weftctl, fake_agent, verb):
    fake_agent(answers(status={}))
    _, text, _ = weftctl.finish(weftctl.start("-o", "json", verb))
    assert set(json.loads(text)) == set(JSON_OF[verb])


def test_status_of_a_beginner(weftctl, fake_agent, screen):
    fake_agent(answers(status={
        "name": "n2", "state": "searching", "agent_version": "0.1.0", "pid": 7,
        "detail": "no cluster found yet: every --peer is asked again and again, for as long as it "
                  "takes",
        "targets": TARGETS, "health": "broken", "range": "10.32.0.0/12", "block_len": 26,
        "underlay_reason": "no route to any --peer", "not_yet_invented": "?",
        "kernel": {"failed": 2, "last_error": "route 10.32.4.0/24: file exists"},
        "warnings": [{"text": "a\nwarning"}]}))
    screen(weftctl("status", code=3))


@pytest.mark.parametrize("changes", [
    pytest.param({"is_leader": False, "leader": "n2", "leader_path": "connected"}, id="follower"),
    pytest.param({"ledger_version": 7 << 32 | 4}, id="later term"),
    pytest.param({"election": {"state": "asking"}}, id="held leader"),
    pytest.param({"targets": [{"target": f"192.0.2.{i}", "why": "no answer"} for i in range(50)]},
                 id="fifty targets")])
def test_lines_that_differ_in_verbose_status(weftctl, agent_with, screen, changes):
    agent_with()
    usual = weftctl("status", "-v").splitlines()
    agent_with(**changes)
    screen("\n".join(line for line in weftctl("status", "-v").splitlines() if line not in usual))


@pytest.mark.parametrize("columns", [40, 80, 200])
def test_paragraphs_fill_the_terminal(weftctl, agent_with, columns):
    words = [f"word{i}" for i in range(60)]
    agent_with(warnings=[{"text": " ".join(words)}])
    text = weftctl.on_terminal(columns, "status")
    lines = text[text.rindex("\n", 0, text.index("word0")) + 1:].splitlines()
    assert max(map(len, lines)) <= columns
    for line, following in zip(lines, lines[1:]):
        assert len(f"{line} {following.split()[0]}") > columns
    assert " ".join(lines).split()[1:] == words


def test_tables_use_the_terminals_width(weftctl, agent_with, screen):
    agent_with(peers=PEERS)
    screen(weftctl.on_terminal(56, "peers"), "narrow")
    weftctl.env["TERM"] = "xterm"
    screen(weftctl.on_terminal(200, "peers").replace("\x1b", "^["), "wide, in colour")


def test_piped_table_has_one_whole_line_for_each_row(weftctl, agent_with):
    name = "monitoring/" + "prometheus-" * 8
    agent_with(pods=[{**KUBE, "pod": name}])
    heading, row, *_ = weftctl("pods").splitlines()
    assert heading.endswith("HOST VETH")
    assert name in row and KUBE["host_if"] in row


def test_no_pods(weftctl, agent_with, screen):
    agent_with()
    screen(weftctl("pods"))


def test_ten_thousand_peers(weftctl, agent_with):
    agent_with(peers=[*({**PEERS[1], "name": f"n{i}", "path": "reachable"} for i in range(9_999)),
                      PEERS[0]])
    assert weftctl("peers").count("\n") == 20_000


def test_ipam_of_five_thousand_nodes_fits_a_terminal(weftctl, agent_with, screen):
    agent_with(blocks=BLOCKS, peers=[
        *({"name": f"n{i}." + "x" * 200, "state": "not heard of", "blocks": 2}
          for i in range(4_997)),
        {"name": "wide", "blocks": 16}, {"name": "off", "state": "down", "blocks": 1}, PEERS[0]])
    text = weftctl.on_terminal(80, "ipam")
    assert text.count("\n") < 24
    assert max(map(len, text.splitlines())) <= 80
    screen(text)


def blocks(*counts):
    return {"blocks_total": sum(counts), "blocks": [
        {"state": state, "count": n} for state, n in zip(("owned", "cooling", "free"), counts)]}


@pytest.mark.parametrize("changes", [
    pytest.param(blocks(1, 1, 2), id="small range"),
    pytest.param(blocks(257, 1, 16126), id="large range"),
    pytest.param(blocks(3, 1), id="full range"),
    pytest.param({"pods": [PLAIN, {**KUBE, "state": "foreign block"}]}, id="lost pod"),
    pytest.param({"blocks": BLOCKS[:1], "blocks_total": 0}, id="no ledger")])
def test_ipam(weftctl, agent_with, screen, changes):
    agent_with(**changes)
    screen(weftctl("ipam"))


@pytest.mark.parametrize("ip, facts, pod", [
    pytest.param("10.32.0.3", ("used", "10.32.0.0/26", "n1", 3, 0, ""), filled(POD_KEYS, KUBE),
                 id="here"),
    pytest.param("10.32.1.9", ("elsewhere", "10.32.1.0/26", "n2", 5, 0, ""), None, id="elsewhere"),
    pytest.param("10.32.1.9", ("free", "10.32.1.0/26", "", 6, 1800000000, "node-deleted"), None,
                 id="reclaimed"),
    pytest.param("192.0.2.1", ("outside", "", "", 0, 0, ""), None, id="outside")])
def test_who(weftctl, agent_with, screen, ip, facts, pod):
    address = dict(zip(("state", "block", "owner", "since_version", "since_s", "evidence"), facts))
    agent_with(address=address, pods=[PLAIN, KUBE])
    screen(weftctl("who", ip))
    assert weftctl.json("who", ip) == {"node": "n1", "address": ip, "ledger_version": 7, "pod": pod,
                                       "pod_name": "", **address}


def test_who_with_an_incomplete_answer(weftctl, agent_with, screen):
    agent_with()
    screen(weftctl.refusal("who", "10.32.0.3"))


def test_nowhere_to_write(weftctl, agent_with, screen):
    agent_with()
    with open("/dev/full", "w") as full:
        code, _, stderr = weftctl.finish(weftctl.start("status", stdout=full))
    assert code == 1
    screen(stderr)
