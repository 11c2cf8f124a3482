# SPDX-License-Identifier: Apache-2.0
"""What `weftctl status` says while the API server is away. weftd and weft-kube are real, and the
API server is the FAKE of fakeapi.py."""

import json
import os
import subprocess
import threading

import pytest

from wefttest.cni.cases import contains, equal
from wefttest.kube.fakeapi import PATCHED, WAIT_S, FakeApi
from wefttest.kube.weftkube import CERTIFICATE, THREE, Kube, each_program

pytestmark = [pytest.mark.root, pytest.mark.sanitized, pytest.mark.cores(0.25)]


class Weftd(Kube):
    """The real agent, in a network and a /run of its own, and what it prints."""

    SETUP = """
mount -t tmpfs -o size=16m weft-k /run
ip link set lo up
ip link add uplink type veth peer name cable
ip addr add 192.0.2.1/24 dev uplink
ip link set cable up
ip link set uplink up
exec "$@" --secret-file=none --kube=on --name=n1 --state=/run/state --metrics-address=off
"""

    def __init__(self, program):
        agent = os.path.dirname(os.path.dirname(program))
        self.weftctl = os.path.join(agent, "cli", "weftctl")
        self.lines, self.heard = [], threading.Condition()
        self.process = subprocess.Popen(
            ["unshare", "--net", "--mount", "--propagation", "private",
             "sh", "-ec", self.SETUP, "sh", os.path.join(agent, "weftd")],
            cwd="/", stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def socket(self, name):
        return f"/proc/{self.process.pid}/root/run/weft/{name}.sock"

    def show(self, *options):
        return subprocess.run([self.weftctl, "--socket", self.socket("weft"), "status", *options],
                              check=True, stdout=subprocess.PIPE, text=True, timeout=WAIT_S).stdout

    def state_and_warnings(self):
        shown = json.loads(self.show("-o", "json"))
        return shown["state"], shown["warnings"]


@each_program
def test_people_see_while_the_api_server_is_away(program):
    with FakeApi(CERTIFICATE, THREE[:1]) as api, Weftd(program) as weftd, \
            Kube(program, api, weftd.socket("kube")):
        api.wait(lambda a: a.count(PATCHED) == 1, "for the condition of a node that is ready")
        equal(weftd.state_and_warnings(), ("ready", []), "before")
        api.stop()
        about = f"weft-kube: the API server at {api.url} "
        weftd.wait_line(about)
        (state, warnings), text = weftd.state_and_warnings(), weftd.show()
        api.start()
        equal((state, len(warnings)), ("ready", 1), "state and warnings")
        contains(warnings[0], about, "the warning")
        contains(warnings[0], "traffic continues; new nodes may not be noticed", "it")
        contains(text, f"\n  WARNING    {about}", "status")
        weftd.wait_line("weft-kube: the problem is over")
        equal(weftd.state_and_warnings(), ("ready", []), "afterwards")
