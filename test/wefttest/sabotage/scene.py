# SPDX-License-Identifier: Apache-2.0
"""Two nodes with default settings, on which each promise is in use.

    outside --- cloud (n1) ------- home (n2) --- nas
                api, cache         app, db         the network shop, with a route to the LAN
                port 80, exit      web             the network site
"""

import contextlib
import ipaddress
import time

from wefttest import Cluster, NotYet, access, names, wait_until
from wefttest.layout import CONF, OUTSIDE, UNDERLAY
from wefttest.sabotage.witness import Habit, Promise, Witness

READ_SYSCTLS = "cd /proc/sys; find net/ipv4 net/netfilter -type f -perm -600 | xargs grep -s ."
CONTAINERS = (("n1", "api", "shop"), ("n1", "cache", "shop"), ("n2", "app", "shop"),
              ("n2", "db", "shop"), ("n2", "web", "site"))


class Scene(contextlib.ExitStack):
    outside_name, its_address = "example.org", OUTSIDE

    def build(self):
        self.cluster = self.enter_context(Cluster(2, start=False))
        self.cloud, self.home = self.nodes = self.cluster.nodes
        self.start_nodes()
        self.outside = self.cluster.outside
        self.nas = access.add_lan(self.cluster, "home", [self.home])
        self.pods = {name: names.add_container(self.node(node), name, network)
                     for node, name, network in CONTAINERS}
        self.make_promises()
        access.agree(self.home)
        self.begin_habits()
        self.wait_well()
        return self

    def node(self, name):
        return next(node for node in self.nodes if node.name == name)

    def make_promises(self):
        for command in (f"route add {access.LAN} via n2 --network shop",
                        "route add default via n1 --network site",
                        "publish 81:8080,80:8080 web --network site via n1"):
            self.cloud.run("weftctl", *command.split())

    def start_nodes(self):
        self.cloud.ip(f"route replace default via {UNDERLAY}.1")
        self.enter_context(names.upstream_server(self.cluster.outside, OUTSIDE))
        for node in self.nodes:
            names.own_resolv_conf(node)
            names.use_servers(node, OUTSIDE)
            node.install()
            node.weftctl(*(("init", node.address) if node is self.cloud else
                           self.cloud.invitation()))
            node.agent.restart("--conf", CONF)
        for node in self.nodes:
            node.agent.wait_fast_path()

    def begin_habits(self):
        self.witness = self.enter_context(Witness())
        api, cache, app, db, web = self.pods.values()
        outside, here, there, both = self.outside, ("n2",), ("n1",), ("n1", "n2")
        for place, port in ((api, 8080), (cache, 5432), (db, 5432), (web, 8080), (self.nas, 445),
                            (outside, 443)):
            self.witness.serve(place, port)
        for habit in (
                Habit(Promise.INSIDE_NAME, app, here, "api", wanted=api.address),
                Habit(Promise.INSIDE_NAME, api, there, "db", wanted=db.address),
                Habit(Promise.OUTSIDE_NAME, app, here, self.outside_name, wanted=self.its_address),
                Habit(Promise.OUTSIDE_NAME, api, there, self.outside_name, wanted=self.its_address),
                Habit(Promise.NEIGHBOUR, app, here, db.address, 5432, "db "),
                Habit(Promise.NEIGHBOUR, api, there, cache.address, 5432, "cache "),
                Habit(Promise.CONTAINER, app, both, api.address, 8080, "api "),
                Habit(Promise.CONTAINER, api, both, db.address, 5432, "db "),
                Habit(Promise.ROUTE, app, here, self.nas.address, 445, self.nas.name),
                Habit(Promise.ROUTE, api, both, self.nas.address, 445, self.nas.name),
                Habit(Promise.EXIT, web, both, OUTSIDE, 443, f"outside {self.cloud.address}"),
                Habit(Promise.PORT, outside, both, self.cloud.address, 80, "web ")):
            self.witness.keep_trying(habit)

    def wait_well(self, seconds=60):
        def is_well():
            codes = (self.witness.failing(begun) or
                     {node.agent.status()["code"] for node in self.nodes} - {"well"})
            return not codes or NotYet(str(codes))
        begun = time.monotonic()
        wait_until(is_well, seconds, "each promise to hold", poll_s=0.5)

    def words(self, node):
        """For the braces in a change."""
        def block(pod):
            return ipaddress.ip_network(f"{pod.address}/26", strict=False)
        veths = [node.route_to(pod.address)[0] for pod in self.pods.values() if pod.node is node]
        return {name: pod.address for name, pod in self.pods.items()} | {
            "veth": veths[0], "other_veth": veths[1], "last_veth": veths[-1],
            "range": "10.32.0.0/12", "home_block": block(self.pods["app"]),
            "cloud_block": block(self.pods["api"]), "home": self.home.address,
            "cloud": self.cloud.address, "outside": OUTSIDE, "nas": self.nas.address,
            "lan": access.LAN}

    def sysctls(self, node):
        """With braces in place of the veths' names."""
        text = node.run("sh", "-c", READ_SYSCTLS, check=False).stdout
        for word, name in self.words(node).items():
            if word.endswith("veth"):
                text = text.replace(name, f"{{{word}}}")
        pairs = (line.partition(":")[::2] for line in text.splitlines())
        return {path: int(value) for path, value in pairs if value.isdigit()}
