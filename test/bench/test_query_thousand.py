# SPDX-License-Identifier: Apache-2.0
"""The page, status --all, events --all and test on one real agent among 1,000 nodes.

The leader is a real core. The 998 others are played (stage_queries.c): their answers are signed
and of full size, but pass no relay, and their paths are made up. test_crowd.py has real
relays."""

import ipaddress
import json
import re
import time

import pytest

from wefttest import Cluster, NotYet, port_forward, step, wait_until
from wefttest.bench import played
from wefttest.layout import RANGE
from wefttest.page.browser import Browser, need_chromium

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(600)]

NODES, PLAYED = 1000, 998
DEAF = "worker-00400.example"
WIRE_MAX = 200_000  # bytes of one visit of the page
GROWTH_KIB = 1024
PEAK_KIB = 6 * 1024  # for the moment in which weftctl's answer is made
PATIENCE_S = 180


def wait_slices(node):
    """They take megabytes, which must not count as the page's. Asks for a pod of each 8th node."""
    blocks = re.findall(r"^(\S+/26) .*onlink", node.run("ip", "route"), re.M)
    left = {str(ipaddress.ip_network(block)[2]) for block in blocks[::8]}
    script = "for ip; do weftctl who $ip | grep -q team- || echo $ip; done"

    def all_known():
        left.intersection_update(node.run("sh", "-c", script, "sh", *left,
                                          timeout_s=PATIENCE_S).split())
        return len(left) <= 1 or NotYet(f"no pod is known at {left}")  # the leader has none
    wait_until(all_known, PATIENCE_S, "the pods of all nodes", poll_s=1)


def join(cluster):
    node = cluster.nodes[1]
    played.join(cluster, NODES, "answer")
    wait_slices(node)
    # After a repair the agent returns its free memory, in which any growth could hide.
    node.ip(f"route del unreachable {RANGE}")
    wait_until(lambda: node.run("ip", "route", "show", RANGE), PATIENCE_S, "a repair", poll_s=1)
    node.agent.wait_ready()
    return node


class Growth:
    """Of the agent's resident memory since this object was made."""

    def __init__(self, agent):
        self.agent, self.before = agent, agent.rss_kib()
        self.peak()

    def now(self):
        return self.agent.rss_kib() - self.before

    def peak(self):
        """Since the last call."""
        kib = self.agent.rss_kib("VmHWM") - self.before
        with open(f"/proc/{self.agent.pid}/clear_refs", "w", encoding="ascii") as f:
            f.write("5")
        return kib


@pytest.fixture(scope="module")
def node():
    with Cluster(2, start=False) as cluster:
        yield join(cluster)


@pytest.fixture(scope="module")
def growth(node):
    return Growth(node.agent)


def load_page(browser, url):
    """Returns the bytes of a first visit that finds all answers there."""
    browser.open(url)
    browser.wait_text("#facts", "1,000 of 1,000", PATIENCE_S)
    browser.call("Page.navigate", url="about:blank")
    browser.call("Network.setCacheDisabled", cacheDisabled=True)
    browser.received = 0
    browser.urls.clear()
    browser.open(url)
    browser.call("Network.setCacheDisabled", cacheDisabled=False)
    return browser.received


def test_page_is_small_and_shows_the_fault(node, growth):
    need_chromium()
    url = port_forward.open_to(node)
    with Browser() as browser:
        browser.screen()
        first = load_page(browser, url)
        browser.save_screenshot("outline")
        step(f"the page has taken {first} bytes")
        assert first < WIRE_MAX
        assert re.search(r"15,9\d\d of (15,9\d\d|16,0\d\d)", browser.text("#facts"))
        assert "unreachable" in browser.text("#cell-info")
        assert DEAF in browser.text("#trace-title")
        assert (browser.value("[...document.querySelectorAll('#blocks svg')].map("
                              "svg => +svg.ariaLabel.match(/: (\\d+) containers/)[1]).sort()") ==
                [29] * 9 + [30] * 33), "pods of the fullest nodes"
        assert re.fullmatch(r"15,[3-9]\d\d containers", browser.wait_text("#workloads-of", "cont"))
        assert browser.value("document.querySelectorAll('#workloads .card li').length") == 100
        browser.press("Tab", "Enter")
        browser.wait_text("#cell-info", "nothing arrives")
        browser.wait_text("#hops", " at 172.18.1.145")  # the outline lacks the address
        browser.save_screenshot("group")
        browser.assert_stayed_at(url)
        peak = growth.peak()
        step(f"{browser.received - first} more bytes with an open group; the agent has grown by "
             f"{growth.now()} KiB, at most by {peak} KiB")
        assert peak <= GROWTH_KIB


def ask_within_memory(node, growth, code, *argv):
    begun = time.monotonic()
    said = node.weftctl(*argv, code=code, timeout_s=PATIENCE_S)
    seconds = time.monotonic() - begun
    # The next step frees the report, and the next query returns the free heap to the system.
    node.weftctl("events")
    peak = growth.peak()
    lines = said.splitlines()
    if "json" not in argv:
        print("\n".join(lines if len(lines) < 20 else [*lines[:8], "...", *lines[-8:]]))
    step(f"{' '.join(argv)}: {seconds:.1f} s; the agent has grown by {growth.now()} KiB, at most "
         f"by {peak} KiB")
    assert peak <= PEAK_KIB, "the answer takes too much memory"
    assert growth.now() <= GROWTH_KIB, "the answer's memory is not returned"
    return said


def test_status_has_a_row_for_each_node(node, growth):
    said = ask_within_memory(node, growth, 3, "status", "--all")
    assert said.startswith(f"{DEAF} ") and "no answer" not in said
    assert len(re.findall(r"^\S+ +ready ", said, re.M)) == NODES - 1


def test_events_come_from_each_node(node, growth):
    found = json.loads(ask_within_memory(node, growth, 0, "events", "--all", "-o", "json"))
    assert (found["no_answer"], len(found["incomplete"])) == ([], PLAYED)
    assert len({event["node"] for event in found["events"]} - {"guest"}) == PLAYED


def test_only_the_deaf_node_fails_its_checks(node, growth):
    said = ask_within_memory(node, growth, 3, "test")
    assert set(re.findall(r"^FAILED +(?!\d+ more)(\S+)", said, re.M)) == {DEAF}
    passed, failed = map(int, re.search(r"(\d+) passed, (\d+) failed\n$", said).groups())
    assert passed + failed == NODES + 2 * 16 * PLAYED
