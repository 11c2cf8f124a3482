# SPDX-License-Identifier: Apache-2.0
"""The tests of this folder install Weft on machines that boot (wefttest/install/boot.py)."""

import pytest

from wefttest.install import boot, built
from wefttest.install.blocks import Manual


@pytest.fixture(scope="module")
def cable():
    if reason := boot.why_not():
        pytest.skip(reason)
    with boot.Cable() as made:
        yield made


@pytest.fixture(scope="module")
def deb(cable):
    """The path of this checkout's package. It is only built if machines can boot here."""
    return built.deb()


@pytest.fixture(scope="module")
def manual():
    return Manual()


@pytest.fixture(scope="module")
def machines(cable):
    """m1 and m2. They run, but have no address yet."""
    made = [boot.NspawnHost(cable, name) for name in ("m1", "m2")]
    for machine in made:
        machine.power_on()
    return made


@pytest.fixture(scope="module")
def pods(machines):
    """One on m1 and one on m2, made for the first test that asks for them."""
    return [machine.add_pod("pod") for machine in machines[:2]]
