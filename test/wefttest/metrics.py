# SPDX-License-Identifier: Apache-2.0
"""Reads an agent's /metrics from the cluster's router, as Prometheus would."""

from wefttest import NotYet, wait_until, web

OPEN = f"--metrics-address=0.0.0.0:{web.PORT}"


def fetch(cluster, node):
    """The text, which is empty while nobody answers."""
    try:
        return web.get(cluster.router, "/metrics", node.address, Host="weft.example").body.decode()
    except OSError:
        return ""


def scrape(cluster, node):
    """The value of each series. Labels lose their quotes: weft_peers{state=alive}."""
    rows = [line.rsplit(" ", 1) for line in fetch(cluster, node).splitlines() if line[0] != "#"]
    assert len(dict(rows)) == len(rows), "a series appears twice"
    return {series.replace('"', ""): float(value) for series, value in rows}


def wait_samples(cluster, node, want):
    """A value of `want` is a number, or a function that judges one. Returns all series."""
    def seen():
        have = scrape(cluster, node)
        wrong = {series: have.get(series) for series, value in want.items() if series not in have
                 or not (value(have[series]) if callable(value) else value == have[series])}
        return NotYet(f"{wrong}") if wrong else have
    return wait_until(seen, 90, f"the metrics of {node.name}", [node.agent.process], 0.5)
