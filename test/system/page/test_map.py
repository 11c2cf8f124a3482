# SPDX-License-Identifier: Apache-2.0
"""The map of flows in Chromium, from real agents. WEFT_SHOTS=DIR keeps screenshots."""

import random

import pytest

from wefttest import Cluster, flows, metrics, policies, port_forward, traffic, wait_until
from wefttest.lines import wait_well
from wefttest.page.browser import PHONE, Browser, need_chromium
from wefttest.pod import cni_config
from wefttest.traffic import Dial

pytestmark = [pytest.mark.root, pytest.mark.slow]

APPS = ("db", "web", "api", "cache", "worker", "search", "billing", "mailer", "gateway", "queue")
# The smallest distance between the beginnings of two names, and the font's size, in pixels.
MEASURE = """(() => {
    const all = [...document.querySelectorAll("#map text")].map(text => text.getScreenCTM());
    const gaps = all.flatMap((a, i) => all.slice(0, i).map(b => Math.hypot(a.e - b.e, a.f - b.f)));
    return [Math.min(...gaps), Math.hypot(all[0].a, all[0].b) * map.getAttribute("font-size")];
})()"""


def make_traffic(cluster, size):
    rng, pods = random.Random(1), []
    for number in range(size):
        ns = f"team{number // 10}" if size > 5 else ("shop", "tools")[number // 4]
        app = APPS[number % 10]
        pods.append(cluster.nodes[number % 2].pod(f"p{number}").attach(
            cni_config(ns, app=app), CNI_ARGS=f"K8S_POD_NAME={app}"))
    own = "team0" if size > 5 else "shop"
    policies.load_policies(cluster.nodes[:1], [
        policies.policy("db", {"app": "db"}, [policies.rule([policies.pods()])], ns=own)])
    dials = [Dial(pod, pods[i - rng.randint(1, i % 10)])
             for i, pod in enumerate(pods[:-1]) if i % 10]
    traffic.wait_open(*dials, *(Dial(pod, pods[2]) for pod in pods[4::10]))
    traffic.assert_verdicts([dials[0]], [Dial(pods[-1], pods[0], "tcp/5432")])
    return own


@pytest.mark.parametrize("size", [5, 200])
def test_map_is_readable_and_explains_a_refusal(size):
    need_chromium()
    with Cluster(2, [metrics.OPEN]) as cluster, Browser() as browser:
        flows.start_recording(cluster.nodes)
        own = make_traffic(cluster, size)
        wait_well(cluster.nodes)  # Until then, the page begins with its advice.
        browser.screen()
        browser.open(port_forward.open_to(cluster.nodes[0]))
        browser.wait_text("#flows-of", f"{size} workloads")
        browser.wait_text("#workloads-of", f"{size} containers")
        assert browser.value("document.querySelector('header').nextElementSibling.id"
                             ) == "applications"
        browser.save_screenshot(f"map-{size}")
        gap, font = browser.value(MEASURE)
        assert gap >= font >= 10
        assert browser.value("document.querySelectorAll('#map-links .refused').length") == 1
        first = browser.value("document.querySelector('#map-ends text').scrollIntoView(); "
                              "document.querySelector('#map-ends text').textContent")
        browser.click("#map-ends text")
        browser.wait_text("#flows-chosen", f"{own}/{first}")
        browser.value("document.querySelector('#map-links .refused').onclick()")
        assert "allowed" not in browser.wait_text("#flows", f"tcp/5432, refused by {own}/db")
        browser.screen(PHONE)
        wait_until(lambda: browser.value("document.documentElement.scrollWidth") <= PHONE[0], 30,
                   "the page to fit a phone")
        browser.save_screenshot(f"phone-{size}")
