# SPDX-License-Identifier: Apache-2.0
"""What `weftctl status` says while the API server is away. Here weftd is real too."""

import pytest

from wefttest import wait_until
from wefttest.agent import warnings_of
from wefttest.kube.fakeapi import PATCHED
from wefttest.lone import LoneAgent, lone_host

pytestmark = [pytest.mark.root, pytest.mark.sanitized, pytest.mark.cores(0.1)]


def test_warning_while_the_api_server_is_away(api, start, screen):
    del api.nodes["n2"], api.nodes["n3"]
    with lone_host() as host, LoneAgent(host, "--kube=on") as weftd:
        def state():
            status = weftd.status()
            return status["state"], warnings_of(status)

        kube = start(socket=host.root("/run/weft/kube.sock"))
        api.wait(lambda a: a.count(PATCHED) == 1, "the condition of a node that is ready")
        assert state() == ("ready", [])
        api.stop()
        weftd.wait_message(api.url)
        (during, warnings), text = state(), weftd.weftctl("status").stdout
        api.start()
        assert (during, len(warnings)) == ("ready", 1)
        # What lies between depends on the request that has noticed it first.
        before, _, after = warnings[0].partition(api.url)
        screen(f"{before}SERVER ... ({after.rpartition('(')[2]}")
        assert before + api.url in text
        wait_until(lambda: state() == ("ready", []), 60, "the end of the warning")
        kube.stop()
