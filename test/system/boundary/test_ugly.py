# SPDX-License-Identifier: Apache-2.0
"""Ugly packets from containers and strangers get no further than wefttest/ugly/judge.py allows.
test/hunt finds this file by its words "random_seed()", and runs it with fresh seeds."""

import os
import shutil

import pytest

from wefttest.ugly import packets
from wefttest.ugly.town import Town, mac_of

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(900)]


@pytest.fixture(scope="module", params=["--fast-path=auto", "--fast-path=off"])
def town(request):
    with Town(request.param) as made:
        yield made.build()


@pytest.fixture(scope="module")
def siege(town):
    vault = town.add_container(town.nodes[0], "vault", "vault", "weft/internal")
    town.neighbour = town.add_neighbour()
    return town.besiege(town.near, town.far, vault, town.neighbour, town.add_bridged(),
                        town.add_outsider())


def test_at_rest(town, siege):
    town.assert_holds(siege)


def stop(node):
    node.agent.stop()


def kill(node):
    node.agent.kill()


def upgrade(node):
    """As a package does it: the program is replaced by a rename, and weft-fast ends too."""
    path = f"{node.tools}/weftd"
    shutil.copy(path, f"{path}.new")
    os.rename(f"{path}.new", path)
    if node.agent.fast.process:
        node.agent.fast.stop()
    node.agent.stop()


@pytest.mark.parametrize("end", [stop, kill, upgrade])
def test_while_agents_end_and_start(town, siege, end):
    with siege.firing():
        for node in town.nodes:
            end(node)
    siege.fire()
    with siege.firing():
        for node in town.nodes:
            node.agent.start()
        for node in town.nodes:
            node.agent.wait_ready()
            node.agent.wait_fast_path()
        town.wait_connected()
    town.assert_holds(siege)


def test_during_recover(town, siege):
    n1, n2 = town.nodes
    with siege.firing():
        command = town.enrol(n1, "recover", "--yes").splitlines()[-1].split()[1:]
        town.enrol(n2, *command)
        town.wait_connected()
    town.assert_holds(siege)


def test_siege_finds_the_weakness_that_the_manual_admits(town, siege):
    """Without encryption, a neighbour can forge a tunnel packet from another node's address. These
    shots stay in the siege, so this test comes last."""
    (n1, n2), inner = town.nodes, (town.web.place.address, town.db.place.address)
    siege.load(packets.nested(False, inner, [mac_of(n1, "weft-vx")]), town.neighbour, n2.address,
               n1.address, 80)
    with pytest.raises(AssertionError, match="neighbour .* reached db: nested tunnels"):
        town.assert_holds(siege)
