# SPDX-License-Identifier: Apache-2.0
"""cnitool, and so the reference libcni, sends ADD, CHECK, DEL, STATUS and GC with the configuration
that the agent installs. It cannot send VERSION: the tests `ocicni` and `podman` do."""

import json

import pytest

from wefttest import step, wait_until
from wefttest.runtimes import books, engine, parts

pytestmark = [pytest.mark.root, pytest.mark.slow]

MAC, PORTS, RATES = "02:11:22:33:44:55", [(8080, "tcp")], (8_000_000, 24_000_000)
ASKED = {"mac": MAC,
         "portMappings": [{"hostPort": 8080, "containerPort": engine.PORT, "protocol": "tcp"}],
         "bandwidth": {"ingressRate": RATES[0], "ingressBurst": 800_000,
                       "egressRate": RATES[1], "egressBurst": 800_000}}


def cnitool(verb, netns, asked=None, **options):
    return netns.space.run("cnitool", verb, "weft", netns.path, **options,
                           env={"NETCONFPATH": engine.CONF_DIR, "CNI_PATH": engine.BIN_DIR,
                                "CAP_ARGS": json.dumps(asked or {})})


def must_fail(verb, netns, words):
    done = cnitool(verb, netns, check=False)
    assert done.returncode and words in done.stderr, f"{verb}: {done.returncode} {done.stderr}"


def add(node, name, asked=None, *expected):
    netns = node.add_netns(name)
    result = json.loads(cnitool("add", netns, asked))
    assert result["cniVersion"] == "1.1.0", "the version that libcni chose"
    container_id, = (record["container_id"] for record in node.agent.status("pods")["pods"]
                     if record["netns"] == netns.path)
    return books.Attached(node, netns.path, name, container_id,
                          result["ips"][0]["address"].removesuffix("/32"), *expected)


def check_with_portmap(node):
    """Debian's portmap refuses 1.1.0, which would fail every ADD on a node that leaves Weave."""
    weave = {"cniVersion": "0.3.0", "name": "weave", "plugins": [{"type": "weave-net"}]}
    node.run("tee", engine.CONFLIST.replace("10-weft", "10-weave"), stdin=json.dumps(weave))
    node.agent.start()
    wait_until(lambda: '"portmap"' in engine.read(node, engine.CONFLIST), 30, "portmap is chained",
               [node.agent.process])
    result = json.loads(cnitool("add", node.add_netns("chained")))
    assert result["cniVersion"] == "1.0.0", "the version that libcni chose"


def test_cnitool():
    programs = parts.built("cnitool")
    with engine.Installed(1, ["--cni-status=on"]) as cluster:
        cluster.install(programs)
        node, = cluster.nodes
        full, plain = add(node, "full", ASKED, PORTS, RATES), add(node, "plain")
        assert full.json("ip", "-j", "link", "show", "eth0")[0]["address"] == MAC, "the MAC"
        books.must_agree(node, [full, plain])
        step("ADD, with a MAC, a port and limits")

        cnitool("check", full, ASKED)
        cnitool("check", plain)
        plain.ip("route flush dev eth0")
        must_fail("check", plain, "route")
        step("CHECK passes a sound pod, and fails one without routes")

        for _ in range(2):
            cnitool("del", plain)
            books.must_agree(node, [full])
        step("DEL, and DEL again")

        # libcni removes the pods of its cache by DEL. Its GC then has no list, which is an error.
        foreign = node.pod("foreign").attach()
        must_fail("gc", full, "cni.dev/valid-attachments")
        books.must_agree(node, [books.Attached(node, foreign.path, foreign.name,
                                               foreign.container_id, foreign.address)])
        step("GC without a list removes no pod of another runtime")

        cnitool("status", full)
        node.agent.kill()
        must_fail("status", full, "the agent is not running")
        step("STATUS tells whether the agent is there")
        check_with_portmap(node)
        step("ADD works with portmap in the chain too")
