# SPDX-License-Identifier: Apache-2.0
"""Chromium watches the page during deploy/try, and then clusters that are made up: 1,000 nodes by
keyboard and pointer, a phone, and nodes that lie. WEFT_SHOTS=DIR keeps screenshots."""

import json
import signal
import subprocess

import pytest

from wefttest import Cluster, metrics, wait_until, web
from wefttest.access import join, offer
from wefttest.names import add_container, connect
from wefttest.page import made_up
from wefttest.page.browser import DESKTOP, PHONE, WIRE_MAX, Browser, need_chromium
from wefttest.tour import read_until, start

pytestmark = [pytest.mark.root, pytest.mark.slow]

TOUR_S = 180


@pytest.fixture(scope="module")
def browser():
    need_chromium()
    with Browser() as opened:
        opened.screen()
        yield opened


@pytest.fixture(scope="class")
def tour():
    process = start(stderr=subprocess.STDOUT)
    yield process
    if process.poll() is None:
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=60)


@pytest.fixture(scope="class")
def url(browser, tour):
    address = read_until(tour, r"(http://\S+)", [])[1]
    browser.open(address)
    return address


@pytest.mark.story
@pytest.mark.time_limit(600)
class TestTour:
    def test_partition_is_shown(self, browser, tour, url):
        read_until(tour, "partition: n3 is cut off", [])
        browser.wait_text("#verdict", "n3 ", TOUR_S)
        browser.save_screenshot("cut")

    def test_healed_cluster_is_shown(self, browser, tour, url):
        assert read_until(tour, r"^  (http://\S+)", [])[1] == url
        browser.wait_text("#verdict", "All is well on 3 nodes", TOUR_S)
        browser.wait_text("#facts", "6 of 6", TOUR_S)
        browser.wait_text("#lead", "10 containers on 3 nodes")
        assert "connection to" not in browser.wait_text("#events", "all is well")
        browser.wait_text("#nodes", "n1 (leader)\talive\t192.168.56.11\t")
        browser.save_screenshot("healed")

    def test_page_asks_little_and_only_its_agent(self, browser, url):
        assert 20_000 < browser.received < WIRE_MAX
        assert 304 in browser.answers
        browser.assert_stayed_at(url)

    def test_script_that_got_in_could_neither_make_html_nor_call_home(self, browser, url):
        error = browser.value("try { document.body.innerHTML = '<b>' } catch (e) { e.name }")
        violated = browser.value("""new Promise(done => {
            addEventListener("securitypolicyviolation", event =>
                event.blockedURI.startsWith("http") && done(event.effectiveDirective));
            fetch("http://localhost:9/").catch(() => setTimeout(done, 5000));
        })""")
        assert (error, violated) == ("TypeError", "connect-src")

    def test_alarm_when_the_agent_is_gone(self, browser, tour, url):
        assert browser.text("#lost") == ""
        tour.send_signal(signal.SIGINT)
        tour.communicate(timeout=60)
        assert tour.returncode == 0
        browser.wait_text("#lost", "The agent does not answer")
        browser.save_screenshot("lost")


@pytest.fixture
def show(browser):
    """show(size, screen, mark) opens the page of a made-up cluster. It must stay at its server."""
    def open_page(size, screen, mark="", containers=None, access=None):
        server.documents = made_up.cluster(size, mark) | {
            "containers": containers or {"workloads": []}, "access": access}
        server.documents["status"]["n_access"] = len(access or ())
        server.documents["status"]["names"] = bool(containers)
        browser.screen(screen, "dark")
        browser.open(server.url)
        assert browser.value("document.documentElement.scrollWidth") <= screen[0]
        browser.save_screenshot(f"{size}-nodes")

    browser.call("Page.navigate", url="about:blank")
    browser.urls.clear()
    browser.errors.clear()
    with made_up.serve() as server:
        yield open_page
        server.shutdown()
    browser.assert_stayed_at(server.url)


def test_thousand_nodes_by_keyboard_and_pointer(browser, show):
    show(1000, DESKTOP)
    browser.wait_text("#facts", "1,000 of 1,000")
    browser.wait_text("#cell-info", "n1 … n32 → n385 … n416")
    browser.press("Tab", "Enter")
    first = browser.wait_text("#cell-info", "→ n401 nothing arrives")
    browser.press("ArrowRight")
    browser.wait_text("#cell-info", "→ n402")
    browser.press("n")
    assert browser.wait_text("#cell-info", "→ n401 nothing arrives") != first
    browser.press("Escape", "ArrowDown")
    browser.wait_text("#cell-info", "n33 … n64 → n385 … n416")
    browser.click("#cursor")
    browser.wait_text("#caption", "each cell is a path")
    browser.click("#back")
    browser.wait_text("#caption", "groups of nodes")


@pytest.mark.parametrize("size", [4, 12])
def test_loss_is_shown(browser, show, size):
    show(size, DESKTOP)
    browser.wait_text("#nodes tr:first-child", "has a fault")
    browser.wait_text("#nodes tr:nth-child(2)", "30%\tall")
    browser.press("Tab", *["ArrowDown", "ArrowLeft"] * size)
    browser.wait_text("#cell-info", "→ n1 30%")


def test_diagonal_cell_describes_its_node(browser, show):
    show(5, DESKTOP)
    browser.wait_text("#nodes", "n1")
    browser.press("Tab", *["ArrowUp", "ArrowLeft"] * 5)
    browser.wait_text("#cell-info", "10.20.0.1")


def top_of(browser, selector):
    return browser.value(f"document.querySelector('{selector}').getBoundingClientRect().top")


def test_fault_comes_before_the_applications(browser, show):
    def listed():
        document = json.loads(web.get(cluster.nodes[0], "/containers.json").body)
        return document["workloads"] and document
    with Cluster(1, [metrics.OPEN]) as cluster:
        port = {"hostPort": 8080, "containerPort": 80}
        db = add_container(cluster.nodes[0], "shop-db-1", "shop_back", "alias.weft/db",
                           runtimeConfig={"portMappings": [port]})
        connect(db, "shop_front")  # It still counts once.
        show(5, PHONE, containers=wait_until(listed, 30, "the container"))
    shown = browser.wait_text("#workloads", "8080")
    assert shown.split() == ["shop", "1", "container", "db", "8080:80/tcp", "n1"]
    assert top_of(browser, "#advice") < top_of(browser, "#paths") < top_of(browser, "#workloads")


def test_routes_and_groups_are_shown_as_a_real_agent_lists_them(browser, show):
    """The client is made up, because this kernel may lack WireGuard."""
    with Cluster(2, [metrics.OPEN]) as cluster:
        n1, n2 = cluster.nodes
        offer(n1, [n2], "route", "add", "192.168.1.0/24", "via", "n2,n1", "--network=shop")
        n1.weftctl("multicast", "on", "--network=shop")
        with join(add_container(n1, "web", "shop")):
            n1.weftctl("publish", "443", "web", "--network=shop", "via", "n1")
            n1.weftctl("publish", "25", "mail", "--network=shop")
            cluster.power_off(n2)
            n1.agent.wait_warning("gateway-down")
            document = json.loads(web.get(n1, "/access.json").body)
    laptop = {"name": "laptop", "address": "10.32.1.2", "node": "n1", "networks": "shop"}
    show(5, DESKTOP, access=document | {"clients": [laptop]})
    for row in ("laptop, 10.32.1.2\tshop\ton n1", "through n1; n2 is unavailable",
                "shop\t1 joined"):
        browser.wait_text("#access", row)
    for words in "n1: 443", "web on n1", "nothing called mail runs":
        browser.wait_text("#published", words)
    browser.save_screenshot("access")


def test_markup_in_names_and_texts_stays_text(browser, show):
    show(42, PHONE, made_up.MARKUP)
    for part in ("where", "verdict", "lead", "faults", "cell-info", "trace-title", "hops",
                 "events", "nodes"):
        browser.wait_text(f"#{part}", made_up.MARKUP)
    assert browser.value("[document.images.length, window.hit]") == [1, None]
    assert browser.text("#command") == "weftctl trace NODE NODE"
