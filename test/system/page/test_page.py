# SPDX-License-Identifier: Apache-2.0
"""Chromium watches the page during deploy/try, and then clusters that are made up: 1,000 nodes by
keyboard and pointer, a phone, and nodes that lie. WEFT_SHOTS=DIR keeps screenshots."""

import signal
import subprocess

import pytest

from wefttest import step
from wefttest.page import made_up
from wefttest.page.browser import DESKTOP, PHONE, Browser, need_chromium
from wefttest.shared.page_page import WIRE_MAX, keep_shot, must_have_stayed_at
from wefttest.tour import read_until, start

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]

TOUR_S = 180


def check_policy(browser):
    """A script that got in after all could neither make HTML nor call home."""
    assert (browser.value("try { document.body.innerHTML = '<b>' } catch (e) { e.name }") ==
            "TypeError"), "making HTML of a string"
    assert browser.value("""new Promise(done => {
        addEventListener("securitypolicyviolation", event =>
            event.blockedURI.startsWith("http") && done(event.effectiveDirective));
        fetch("http://localhost:9/").catch(() => setTimeout(done, 5000));
    })""") == "connect-src", "the rule against a request to another site"
    browser.errors.clear()


def watch_tour(browser, process):
    lines = []
    url = read_until(process, r"(http://\S+)", lines)[1]
    browser.open(url)
    read_until(process, "partition: n3 is cut off", lines)
    browser.wait_text("#verdict", "n3 ", TOUR_S)
    step(f"during the partition: {browser.text('#verdict')}")
    keep_shot(browser, "cut")
    assert read_until(process, r"^  (http://\S+)", lines)[1] == url, "the address at the end"
    browser.wait_text("#verdict", "All is well on 3 nodes", TOUR_S)
    browser.wait_text("#facts", "6 of 6", TOUR_S)
    browser.wait_text("#lead", "7 pods on 3 nodes")
    assert "connection to" not in browser.wait_text("#events", "all is well"), (
        "events about connections")
    browser.wait_text("#nodes", "n1 (leader)\talive\t192.168.56.11\t")
    keep_shot(browser, "healed")
    step(f"healed; {browser.received} bytes in {len(browser.answers)} answers, "
         f"{browser.answers.count(304)} of them 304")
    assert 20_000 < browser.received < WIRE_MAX and 304 in browser.answers, "too many bytes"
    must_have_stayed_at(browser, url)
    check_policy(browser)
    assert browser.text("#lost") == "", "the alarm while the agent answers"


def check_tour(browser):
    process = start(stderr=subprocess.STDOUT)
    try:
        watch_tour(browser, process)
    finally:
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=60)
    assert process.returncode == 0, "exit of deploy/try"
    browser.wait_text("#lost", "The agent does not answer")
    keep_shot(browser, "lost")


def show(browser, server, size, screen, mark=""):
    browser.call("Page.navigate", url="about:blank")
    browser.urls.clear()
    server.documents = made_up.cluster(size, mark)
    browser.screen(screen, "dark")
    browser.open(server.url)
    assert browser.value(f"document.documentElement.scrollWidth <= {screen[0]}"), "too wide"
    keep_shot(browser, f"{size}-nodes")


def check_thousand(browser, server):
    show(browser, server, 1000, DESKTOP)
    browser.wait_text("#facts", "1,000 of 1,000")
    browser.wait_text("#cell-info", "n1 … n32 → n385 … n416")
    browser.press("Tab", "Enter")
    first = browser.wait_text("#cell-info", "→ n401 nothing arrives")
    browser.press("ArrowRight")
    browser.wait_text("#cell-info", "→ n402")
    browser.press("n")
    assert browser.wait_text("#cell-info", "→ n401 nothing arrives") != first, (
        "N found the same fault")
    browser.press("Escape", "ArrowDown")
    browser.wait_text("#cell-info", "n33 … n64 → n385 … n416")
    browser.click("#cursor")
    browser.wait_text("#caption", "each cell is a path")
    browser.click("#back")
    browser.wait_text("#caption", "groups of nodes")
    must_have_stayed_at(browser, server.url)
    step("1,000 nodes by keyboard and pointer")


def check_loss(browser, server):
    for size in (4, 12):
        show(browser, server, size, DESKTOP)
        browser.wait_text("#nodes tr:first-child", "has a fault")
        browser.wait_text("#nodes tr:nth-child(2)", "up to 30%\tall")
        browser.press("Tab", *["ArrowDown", "ArrowLeft"] * size)
        browser.wait_text("#cell-info", "→ n1 30% of the packets are lost")
        must_have_stayed_at(browser, server.url)


def check_liars(browser, server):
    show(browser, server, 42, PHONE, made_up.MARKUP)
    for part in ("where", "verdict", "lead", "faults", "cell-info", "trace-title", "hops",
                 "events", "nodes"):
        browser.wait_text(f"#{part}", made_up.MARKUP)
    assert browser.value("[document.images.length, window.hit]") == [1, None], "images"
    assert browser.text("#command") == "weftctl trace NODE NODE", "the command to copy"
    must_have_stayed_at(browser, server.url)
    step("markup in names and texts stays text")


def test_page():
    need_chromium()
    with Browser() as browser:
        browser.screen()
        check_tour(browser)
        server = made_up.serve()
        check_thousand(browser, server)
        check_loss(browser, server)
        check_liars(browser, server)
