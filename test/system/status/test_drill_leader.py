# SPDX-License-Identifier: Apache-2.0
"""The ledger's store or its leader fails."""

import pytest

from wefttest import etcd
from wefttest.drill import Expected, drill

pytestmark = [pytest.mark.slow, pytest.mark.unsanitized, pytest.mark.cores(0.15),
              pytest.mark.time_limit(600)]

OF_STORE = "leader-missing|store|leader"


@pytest.fixture
def store(lab):
    made = etcd.Etcd(lab)
    for node in lab.nodes:
        made.start_node(node)
    etcd.move_to_etcd(lab.n1)
    lab.wait_well()
    return made


def test_etcd_quota(lab, store):
    store.fill()
    drill(lab, Expected("store-refuses", also=OF_STORE, culprit="", evidence=etcd.FULL),
          store.make_room)


def test_etcd_down(lab, store):
    for name in etcd.MEMBERS:
        store.kill(name)
    drill(lab, Expected("store-refuses", also=OF_STORE, culprit="", evidence="etcd at"),
          store.restart_all)


def test_leader_off(lab):
    """The hint lets another manager take over. Status does not advise forgetting a node so soon."""
    def forget():
        lab.n2.weftctl("forget", "--yes", "n1")
    for name in ("n2", "n3"):
        lab.n1.weftctl("promote", name)
    lab.age()
    lab.power_off(lab.n1)
    drill(lab, Expected("leader-missing", also="down", within_s=30, culprit="n1",
                        evidence="run and start", paste="weftctl leader move"), then=forget)


def test_leader_off_while_a_node_reboots(lab):
    """n3 loses all its connections at once, and so suspects nobody for a minute."""
    lab.age()
    lab.power_off(lab.n1)
    lab.power_off(lab.n2)
    lab.boot(lab.n2)
    drill(lab, Expected("leader-missing", culprit="n1"), lambda: lab.boot(lab.n1))


def test_leader_off_while_a_node_joins(lab):
    lab.age()
    lab.power_off(lab.n1)
    lab.faulty = lab.add_node(4)
    lab.start_agent(lab.faulty)
    drill(lab, Expected("leader-missing", within_s=30, culprit="n1"), lambda: lab.boot(lab.n1))


def test_leader_stays_off_after_a_power_cut(lab):
    """The survivors are in their first minute."""
    for node in lab.nodes:
        lab.power_off(node)
    lab.boot(lab.n2)
    lab.boot(lab.n3)
    drill(lab, Expected("leader-missing", culprit="n1"), lambda: lab.boot(lab.n1))
