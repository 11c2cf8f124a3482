# SPDX-License-Identifier: Apache-2.0
"""Weft learns the API server's port from the server, and assumes none."""

import re

import pytest

from wefttest import wait_until
from wefttest.kube.fakeapi import PATCHED, refuses
from wefttest.lone import LoneAgent, lone_host

pytestmark = [pytest.mark.sanitized, pytest.mark.cores(0.1)]


@pytest.mark.parametrize("plan, port", [(None, 16443), (refuses(403), 0)], ids=["told", "refused"])
def test_the_ranges_follow_the_port(api, agent, start, plan, port):
    api.advertise("[fd00::1]:16443")
    api.stored["kubernetes"] = {"spec": {"cidrs": ["10.96.0.0/12"]}}
    api.plans["GET /api"].append(plan)
    start()
    agent.wait(lambda a: a.told and a.told["services"], "the Service range")
    assert (agent.told["api_port"], agent.told["trouble"]) == (port, "")


def wait_spared_ports(host):
    """The ports that stay out of the exit."""
    def find():
        rules = host.run("nft", "list", "ruleset")
        return "leaves by the exit" in rules and [re.findall(r"dport (\d+) .*Kubernetes", rules)]
    return wait_until(find, 60, "the rules of the exit")[0]


def add_exit(weftd):
    done = weftd.weftctl("route", "add", "default", "via", "n1", "--namespace", "shop")
    assert done.returncode == 0, done.stderr


@pytest.mark.root
def test_an_exit_spares_that_port_even_while_the_server_is_away(api, start):
    del api.nodes["n2"], api.nodes["n3"]
    api.advertise("192.168.2.1:16443")
    with lone_host() as host:
        with LoneAgent(host, "--kube=on") as weftd:
            kube = start(socket=host.root("/run/weft/kube.sock"))
            api.wait(lambda a: a.count(PATCHED) == 1, "the condition of a node that is ready")
            add_exit(weftd)
            assert wait_spared_ports(host) == ["16443"]
            kube.stop()
        host.run("nft", "flush", "ruleset")
        with LoneAgent(host, "--kube=on"):
            assert wait_spared_ports(host) == ["16443"]
