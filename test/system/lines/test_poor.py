# SPDX-License-Identifier: Apache-2.0
"""Lines with delay and loss. test/bench/lines has the exact figures, and the simulator the long
runs."""

import pytest

from wefttest import lines, traffic
from wefttest.poor import PoorLine

pytestmark = [pytest.mark.slow, pytest.mark.cores(0.1), pytest.mark.time_limit(900)]


def test_slight_loss_raises_no_alarm_and_an_idle_home_rests():
    with PoorLine(0.15, 0.005) as net:
        net.join_home()
        near, _, far = net.attach_pods(1)
        traffic.wait_open(traffic.Dial(far, near))
        with lines.in_use((far, near.address)):
            lines.assert_stay_well(net.nodes)
        lines.assert_idles(net.line_bytes, most=800)


def test_idle_home_rests_despite_heavy_loss():
    with PoorLine(0.15, 0.04) as net:
        net.join_home()
        lines.assert_idles(net.line_bytes, most=1500)


def test_machine_joins_behind_a_long_queue():
    with PoorLine(2.3, 0) as net:
        net.join_home()
        lines.wait_well([net.home])
        near, _, far = net.attach_pods(1)
        assert not traffic.ping(far, near.address, 30, "-w", "30")
