# SPDX-License-Identifier: Apache-2.0
"""A cloud machine behind one-to-one NAT serves a home and a laptop. It is lost, and restored from a
backup that is older than both, on a machine with another host name. Neither is told anything but
the new address of its DNS name."""

import pytest

from wefttest import Cluster, doctors, names
from wefttest.access import start_client, wait_source
from wefttest.layout import BEYOND, NAT_ADDRESS, NAT_ROUTER
from wefttest.new_address import back_up, point_name, restore
from wefttest.place import Netns
from wefttest.vm import encrypted

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(900), pytest.mark.kernel("wireguard")]

HOME = "10.0.2.16"


def put_in_cloud(cluster, node):
    """Returns its public address."""
    node.ip("link del eth0")
    Netns(cluster.underlay, f"nat-{node.name}").nft(
        f"""table ip nat {{ chain in {{ type nat hook prerouting priority dstnat
            iifname eth1 dnat to {NAT_ADDRESS}; }}; }}""")
    return f"{BEYOND}.{20 + node.number}"


def test_laptop_keeps_its_file():
    encrypted.skip_without_wg()
    with Cluster(3, start=False) as cluster:
        old, home, new = cluster.nodes
        laptop, address = cluster.outside, put_in_cloud(cluster, old)
        old.install()
        old.enrol("init")
        backup = back_up(old)
        home.ip(f"""link del eth0\naddr flush dev eth1\naddr add {HOME}/24 dev eth1
                    route add default via {NAT_ROUTER}""")
        home.install()
        home.run("sh", "-ec", doctors.OWN_ETC)
        point_name(home, address)
        home.enrol("join", "cloud", old.invitation()[2])
        db = names.add_container(home, "db", "shop")
        file = old.weftctl("client", "add", "laptop", "--network=shop", "--endpoint=cloud.example")
        # The laptop shares /etc/hosts with the machine, so we resolve the name for it.
        start_client(laptop, file.replace("cloud.example", address))
        wait_source(laptop, db, laptop.address)

        cluster.power_off(old)
        address = put_in_cloud(cluster, new)
        restore(new, backup)
        assert "join ADDRESS" in new.agent.wait_fault("restored")["next"]
        point_name(home, address)
        new.agent.wait_ready(180)
        start_client(laptop, file.replace("cloud.example", address))
        wait_source(laptop, db, laptop.address)
        for node in new, home:
            node.agent.wait_code("well", 120)
