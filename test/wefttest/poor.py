# SPDX-License-Identifier: Apache-2.0
"""A cluster of three, whose last machine hangs on a line with delay, jitter and loss. It has no NAT
and no WireGuard, so that it runs at full speed on every kernel. Tests of boundaries must not use
it, because a lost packet would pass as blocked."""

import subprocess

from wefttest import Cluster, lines, mtu, traffic


def lay_line(cluster, home, round_trip_s, loss):
    mtu.cut_into_frames(cluster)  # a packet socket cannot pass the tunnel's large segments on
    cluster.underlay.ip(f"""link set {home.name} nomaster
                            link add line up type veth peer name line-lan
                            link set line-lan up master lan""")
    cable = cluster.underlay.popen(*traffic.python("line"), home.name, "line", round_trip_s * 0.43,
                                   round_trip_s * 0.14, loss, stdout=subprocess.PIPE)
    traffic.wait_line(cable, 60, "the line")
    for node in cluster.nodes:
        for a, b in (node, home), (home, node):  # a real line has no ARP
            a.ip(f"neigh replace {b.address} lladdr {b.macs[0]} dev eth0 nud permanent")


class PoorLine(Cluster):
    """`loss` is the chance for each direction. The machines are installed, and all but `home` have
    joined."""

    def __init__(self, round_trip_s, loss, **options):
        super().__init__(3, **options)
        self.line = (round_trip_s, loss)

    def start_agents(self, extra=()):
        self.cloud, other, self.home = self.nodes
        lay_line(self, self.home, *self.line)
        for node in self.nodes:
            node.install()
        self.cloud.enrol("init", self.cloud.address)
        other.enrol(*self.cloud.invitation())

    def join_home(self):
        self.home.enrol(*self.cloud.invitation())

    def line_bytes(self):
        return lines.link_bytes(self.underlay, "n3")
