# SPDX-License-Identifier: Apache-2.0
"""CRI-O's library is the only real caller of CHECK, and of GC with a list. When CRI-O starts, it
checks every pod and drops the address of each that fails; then it collects garbage in every
network. Neither may harm a sound pod. CRI-O itself does not run here."""

import json
import secrets
import signal

import pytest

from wefttest import step
from wefttest.runtimes import books, engine, parts

pytestmark = [pytest.mark.root, pytest.mark.slow]

PORTS, RATES = [(8080, "udp")], (8_000_000, 24_000_000)
ASKED = {"weft": {
    "PortMappings": [{"hostPort": 8080, "containerPort": engine.PORT, "protocol": "udp"}],
    "Bandwidth": {"IngressRate": RATES[0], "IngressBurst": 2**32 - 1,
                  "EgressRate": RATES[1], "EgressBurst": 2**32 - 1}}}
# A stand-in for Multus: a network whose file sorts first, and so is the default one.
OTHER = {"cniVersion": "1.0.0", "name": "other", "plugins": [{"type": "loopback"}]}
CACHE = "/var/lib/cni/results"


def ocicni(node, verb, *pods, **options):
    return node.run("ocicni", engine.CONF_DIR, engine.BIN_DIR, verb, **options,
                    stdin=json.dumps([pod.network for pod in pods]))


def address_in(text):
    return json.loads(text)[0]["Result"]["ips"][0]["address"].removesuffix("/32")


def add(node, name, asked=None, *expected):
    pod = books.Attached(node, node.add_netns(name).path, name, secrets.token_hex(32), None,
                         *expected)
    pod.network = {"Name": name, "Namespace": "rig", "ID": pod.container_id, "UID": name,
                   "NetNS": pod.path, "RuntimeConfig": asked}
    pod.address = address_in(ocicni(node, "add", pod))
    return pod


def must_keep_addresses(pods):
    for pod in pods:
        assert address_in(ocicni(pod.node, "check", pod)) == pod.address, f"{pod.name} restored"


def must_fail(pod, words):
    done = ocicni(pod.node, "check", pod, check=False)
    assert done.returncode and words in done.stderr, f"{pod.name}: {done.returncode} {done.stderr}"


def check_restore(node, pods):
    broken = add(node, "broken")
    must_keep_addresses([*pods, broken])
    broken.ip("addr flush dev eth0")
    must_fail(broken, "has lost its IPv4 address")
    broken.ip("link del eth0")
    node.agent.process.send_signal(signal.SIGSTOP)
    must_keep_addresses(pods[:1])
    node.agent.kill()
    must_keep_addresses(pods)
    must_fail(broken, "not attached")
    node.agent.start()
    node.agent.wait_ready()
    must_keep_addresses(pods)
    ocicni(node, "del", broken)
    books.must_agree(node, pods)


def check_other_default(node, pods):
    """Weft's network then gets GC with `null`: ocicni files all pods under the default network."""
    path = f"{engine.CONF_DIR}/00-other.conflist"
    engine.write(node, path, json.dumps(OTHER))
    ended = node.pod("ended").attach()
    ended.ip("link del eth0")
    node.run("rm", "-r", CACHE)
    ocicni(node, "gc", *pods)
    books.must_agree(node, pods)
    node.run("rm", path)


def test_ocicni():
    programs = parts.built("ocicni")
    with engine.Installed(1, ["--cni-status=on"]) as cluster:
        cluster.install(programs)
        node, = cluster.nodes
        ocicni(node, "status")
        pods = [add(node, "plain"), add(node, "full", ASKED, PORTS, RATES)]
        books.must_agree(node, pods)
        step("VERSION, STATUS and ADD")
        check_restore(node, pods)
        step("sound pods pass CHECK while the agent runs, hangs or is away; a broken one fails")
        # From here on libcni's cache is gone, as after a crash: it would send DELs by itself.
        check_other_default(node, pods)
        step("GC beside another default network removes only a pod without a link")
        ocicni(node, "gc", pods[0])
        books.must_agree(node, pods[:1])
        step("GC with a list removes the other pod, with its port and limits")
        ocicni(node, "gc")
        books.must_agree(node, pods[:1])
        ocicni(node, "del", pods[0])
        books.must_agree(node, [])
        step("without pods ocicni sends `null` too, which spares a pod that has a link")
