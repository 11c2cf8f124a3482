# SPDX-License-Identifier: Apache-2.0
"""An agent or its machine stops, restarts, or loses its state."""

import signal

import pytest

from wefttest.drill import Expected, drill

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.15),
              pytest.mark.time_limit(600)]


def test_node_off(lab):
    lab.age()
    lab.power_off(lab.n2)
    drill(lab, Expected("down", within_s=30), lambda: lab.n1.weftctl("forget", "--yes", "n2"))


def test_node_off_for_long(lab):
    """The clocks run so fast that a quarter of an hour takes 75 s."""
    lab.preload(lab.nodes, "fast_clock", "-DSPEED=12")
    lab.power_off(lab.n2)
    drill(lab, Expected("off", also="down", within_s=100, paste="weftctl forget"))


def test_agent_killed(lab):
    lab.age()
    lab.n2.agent.kill()
    drill(lab, Expected("down", within_s=30), lambda: lab.restart(lab.n2))


def test_agent_frozen(lab):
    def thaw():
        lab.n2.agent.process.send_signal(signal.SIGCONT)
        lab.frozen = ()
    lab.age()
    lab.n2.agent.process.send_signal(signal.SIGSTOP)
    lab.frozen = (lab.n2,)
    drill(lab, Expected("down", within_s=30), thaw)


def test_agents_restart(lab):
    for node in lab.nodes:
        lab.restart(node)
    drill(lab, Expected("well"))


def test_reboot_with_a_new_card(lab):
    """A new MAC at the old address is no duplicate."""
    lab.power_off(lab.n2)
    lab.n2.macs[0] = "02:57:00:00:99:02"
    lab.boot(lab.n2)
    drill(lab, Expected("well"))


def test_clock_step(lab):
    lab.preload([lab.n2], "wall_clock")
    lab.n2.run("truncate", "-s", 3600, "/tmp/ahead")
    drill(lab, Expected("well"))


def test_state_deleted(lab):
    lab.n2.agent.kill()
    lab.n2.run("rm", "-r", "/var/lib/weft")
    lab.restart(lab.n2)
    drill(lab, Expected("well"))
