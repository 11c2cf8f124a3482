# SPDX-License-Identifier: Apache-2.0
"""The table in docs/SECURITY.md: after the public tutorial, one thing at a time is broken into.
Weft's commands come from the tutorial's page. journey/test_public.py types Docker's too."""

import pytest

from wefttest import access, break_in
from wefttest.break_in import APP, EVERYTHING
from wefttest.names import add_container

pytestmark = [pytest.mark.story, pytest.mark.time_limit(900)]

THEFTS = (f"route add {access.LAN} via n2 --network site,private",
          "route add 10.0.2.0/24 via n2 --network site,private",
          "route add n2 --network site,private --node n1",
          "route add default via n2,n1 --network site,private")
VXLAN = pytest.param(break_in.OnOneLan, id="vxlan", marks=[pytest.mark.ci, pytest.mark.cores(0.5)])
WIREGUARD = pytest.param(break_in.OnTheInternet, id="wireguard", marks=[
    pytest.mark.slow, pytest.mark.kernel("wireguard"), pytest.mark.shares("publish")])


@pytest.fixture(scope="module", params=[VXLAN, WIREGUARD])
def estate(request):
    with request.param() as made:
        yield made.build()


def steal(estate, *commands):
    for command in commands:
        estate.cloud.weftctl(*command.split())
    estate.wait_ledger()


def undo_thefts(estate):
    for route in access.LAN, "10.0.2.0/24", "n2", "default --network private":
        estate.cloud.weftctl("route", "remove", *route.split())
    estate.type("weftctl route add default")
    estate.wait_served()


def test_witnesses_see_everything(estate):
    estate.wait_reaches(EVERYTHING, add_container(estate.home, "trusted", "private"))


def test_container(estate):
    assert estate.reached_by(estate.web) == set()


def test_user_of_the_rented_machine(estate):
    assert estate.reached_by(estate.cloud) == set()


def test_root_of_another_home(estate):
    with estate.root_of(estate.other) as places:
        assert estate.reached_by(*places) == {APP}


def test_root_of_the_rented_machine(estate):
    steal(estate, *THEFTS[:-1])
    plain = add_container(estate.cloud, "thief", "private")
    steal(estate, THEFTS[-1])
    try:
        estate.wait_reaches({APP}, plain)
        with estate.root_of(estate.cloud) as places:
            assert estate.reached_by(*places) == {APP}
        assert estate.home.agent.status()["code"] == "waiting"
    finally:
        undo_thefts(estate)


def test_container_and_manager_while_the_exit_stands(estate):
    steal(estate, *THEFTS)
    try:
        assert estate.reached_by(estate.web) == set()
        steal(estate, *(command.replace("via n2", "via n1") for command in THEFTS[:2]))
        assert estate.reached_by(estate.web) == set()
    finally:
        undo_thefts(estate)


@pytest.mark.parametrize("estate", [WIREGUARD], indirect=True)
def test_laptop(estate):
    laptop = estate.cluster.sites[-1].add_device(estate.cluster.underlay.add_netns("laptop"), 60)
    file = estate.cloud.weftctl("client", "add", "laptop", "--network=site", "--exit")
    access.start_client(laptop, file)
    access.wait_source(laptop, estate.web, laptop.address)
    assert estate.reached_by(laptop) == set()


def test_container_and_manager_who_removes_the_exit(estate):
    steal(estate, "route remove default")
    estate.wait_reaches(EVERYTHING - {APP}, estate.web)
