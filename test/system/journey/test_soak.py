# SPDX-License-Identifier: Apache-2.0
"""The soak: two hours with the package and its default settings. WEFT_SOAK_MINUTES changes that.

Two applications run on separate networks, each with a Redis called `db`, a replica and workers.
Further workers come and go while cables are cut, machines reboot and daemons are killed. After the
first quarter the leader's processes are left alive, so that a leak in them has time to show.
"""

import collections
import contextlib
import itertools
import os
import random
import select
import socket
import time

import pytest

from weftbuild import archive
from wefttest import NotYet, random_seed, step, traffic, wait_until
from wefttest.journey import images, steps, store, usage

DURATION_S = 60 * int(os.environ.get("WEFT_SOAK_MINUTES", 120))
pytestmark = [pytest.mark.search("soak"), pytest.mark.story,
              pytest.mark.time_limit(DURATION_S + 1800)]

NETWORKS = ("shop", "blog")
WORKER = """while :; do
    timeout 20 redis-benchmark -h db -n 200 -c 10 -k 0 set $HOSTNAME-blob $(seq -s, 2000)
    timeout 20 redis-cli -h db -r 150 -i 0.1 incr $HOSTNAME || usleep 500000
done >/dev/null 2>&1"""
# The manual promises 30 s. Twice as much keeps this from testing the machine's speed.
NOTICED_S = 60


def connected(pairs, seconds):
    """Tries port 80 once for each (client, server). Returns the pairs that connect in time."""
    found, deadline = set(), time.monotonic() + seconds
    with contextlib.ExitStack() as stack:
        tries = {}
        for client, server in pairs:
            sock = stack.enter_context(traffic.new_socket(client, False, socket.SOCK_STREAM))
            sock.connect_ex((server.address, 80))
            tries[sock] = client, server
        while tries and (left := deadline - time.monotonic()) > 0:
            for sock in select.select([], tries, [], left)[1]:
                pair = tries.pop(sock)
                with contextlib.suppress(OSError):
                    sock.getpeername()
                    found.add(pair)
    return found


def in_words(pairs):
    return sorted(f"{a.name} ({a.address}) -> {b.name} ({b.address})" for a, b in pairs)


def says_all_is_well(host):
    done = host.run("weftctl", "status", check=False)
    assert done.returncode in (0, 1, 3), done  # 1 means that the agent is still starting
    return done.stdout.startswith("all is well")


def ask_redis(container, command):
    return store.exchange(container, "127.0.0.1", 6379, f"{command}\r\nQUIT\r\n")


class Service(steps.Container):
    """Its name begins with that of its network, and it listens on port 80."""

    def __init__(self, host, name):
        self.host, self.network = host, name.partition("-")[0]
        super().__init__(host, name, self.network)
        wait_until(lambda: self.run("ss", "-Hltn", "sport", "80"), 60, f"httpd in {self.name}")


class Soak:
    def __init__(self, hosts, seed):
        self.hosts, self.random = hosts, random.Random(seed)
        self.running, self.guests = {}, []  # all Services by name; the names of the short-lived
        self.counts, self.samples = collections.Counter(), []
        for network, order in zip(NETWORKS, (hosts, hosts[::-1])):
            for host in hosts:
                host.type(f"docker network create -d weft --ipam-driver null {network}")
                self.start(host, f"{network}-worker-{host.name}", WORKER)
            self.start(order[0], f"{network}-db", store.REDIS, "--network-alias=db")
            self.start(order[1], f"{network}-replica", store.SERVICES["replica"][1])

    def start(self, host, name, command, *options):
        host.run("docker", "run", "-d", "--init", "--restart=always", "--stop-timeout=1",
                 f"--name={name}", f"--hostname={name}", f"--network={name.partition('-')[0]}",
                 *options, "soak", "sh", "-c", f"httpd; {command}", timeout_s=steps.WAIT_S)
        self.running[name] = Service(host, name)
        self.counts["containers"] += 1

    def remove(self, name):
        self.guests.remove(name)
        self.running.pop(name).host.run("docker", "rm", "-f", name, timeout_s=steps.WAIT_S)

    def churn(self, hosts):
        for name in [name for name in self.guests if name in self.running]:
            if self.running[name].host in hosts and self.random.random() < 0.7:
                self.remove(name)
        for host in hosts:
            number = self.counts["containers"]
            self.guests.append(f"{self.random.choice(NETWORKS)}-worker-{number}")
            self.start(host, self.guests[-1], WORKER, f"--publish={10000 + number}:80")
        self.check_safety()

    def others(self, host):
        return [other for other in self.hosts if other is not host]

    def pairs(self, is_same_network):
        return {(a, b) for a, b in itertools.permutations(self.running.values(), 2)
                if (a.network == b.network) == is_same_network}

    # ---- checks

    def check_safety(self):
        addresses = [one.address for one in self.running.values()]
        assert sorted(addresses) == sorted(set(addresses)), "an address is assigned twice"
        pairs = self.pairs(is_same_network=False)
        assert in_words(connected(pairs, 1.5)) == [], "a network's boundary is open"
        self.counts["attempts across the boundary"] += len(pairs)

    def check_connections(self, hosts):
        pairs = {(a, b) for a, b in self.pairs(is_same_network=True) if a.host in hosts}
        assert in_words(pairs - connected(pairs, 10)) == []
        self.counts["connections"] += len(pairs)

    def wait_noticed(self, hosts):
        wait_until(lambda: not any(map(says_all_is_well, hosts)), NOTICED_S,
                   "status to report the fault", poll_s=1)

    def wait_recovered(self):
        """Each host is taken at its word as soon as it says that all is well."""
        waiting = set(self.hosts)

        def all_are_well():
            well = set(filter(says_all_is_well, waiting))
            self.check_connections(well)
            waiting.difference_update(well)
            return not waiting or NotYet(
                "".join(host.run("weftctl", "status", check=False).stdout for host in waiting))
        wait_until(all_are_well, 600, "all to be well", poll_s=1)

    def check_database(self, network):
        """Every worker writes to its own application's `db`, and the replica follows."""
        db, replica = self.running[f"{network}-db"], self.running[f"{network}-replica"]
        other, = set(NETWORKS) - {network}
        assert other not in ask_redis(db, "KEYS *")
        mark = f"mark-{self.counts['containers']}"
        ask_redis(db, f"FLUSHALL\r\nSET {mark} 1")
        wanted = {mark, *(name for name in self.running if name.startswith(f"{network}-worker"))}

        def has_all():
            missing = wanted - set(ask_redis(replica, "KEYS *").split())
            return not missing or NotYet(str(missing))
        wait_until(has_all, 180, f"the writes of {network} on its replica", poll_s=0.5)

    # ---- faults; each is over when its method returns

    def cut_cable(self, host):
        host.cable.lan.ip(f"link set {host.name} nomaster")
        self.churn(self.hosts)
        self.wait_noticed(self.hosts)
        self.churn(self.hosts)
        host.cable.lan.ip(f"link set {host.name} master lan")

    def cut_one_pair(self, host):
        """The third host relays."""
        ends = host, self.random.choice(self.others(host))
        for end in ends:
            host.cable.lan.ip(f"link set {end.name} type bridge_slave isolated on")
        self.wait_noticed(ends)
        self.churn(self.hosts)
        for end in ends:
            host.cable.lan.ip(f"link set {end.name} type bridge_slave isolated off")

    def kill_daemon(self, host):
        unit = self.random.choice(usage.SERVICES)
        old = host.unit(unit, "MainPID")
        host.type(f"kill -9 {old}  # {unit}")
        self.check_connections(self.hosts)
        wait_until(lambda: host.unit(unit, "MainPID") not in (old, "0"), 60, f"a new {unit}")

    def stop_agent(self, host):
        """The other hosts reuse addresses while this one cannot learn of it."""
        host.type("systemctl stop weftd")
        self.check_connections(self.hosts)
        for _ in range(3):
            self.churn(self.others(host))
        host.type("systemctl start weftd")

    def reboot(self, host):
        self.power_cycle(host, host.power_off)

    def cut_power(self, host):
        host.run("sync")  # Otherwise Docker itself would forget its newest containers.
        self.power_cycle(host, host.lose_power)

    def power_cycle(self, host, switch_off):
        names = [name for name, one in self.running.items() if one.host is host]
        for name in names:
            del self.running[name]
        switch_off()
        self.wait_noticed(self.others(host))
        self.churn(self.others(host))
        host.power_on()
        self.running.update((name, Service(host, name)) for name in names)

    def run_round(self, spares_leader):
        cuts = [self.cut_cable, self.cut_one_pair]
        faults = [*cuts, *[self.kill_daemon] * 2, self.stop_agent, self.reboot, self.cut_power]
        for fault in self.random.sample(faults, len(faults)):
            host = self.random.choice(
                self.hosts[1:] if spares_leader and fault not in cuts else self.hosts)
            step(f"{fault.__name__} {host.name}")
            fault(host)
            self.counts[fault.__name__] += 1
            self.check_safety()
            self.wait_recovered()
            self.churn(self.hosts)
            for network in NETWORKS:
                self.check_database(network)
        for name in self.guests[:]:
            self.remove(name)
        self.wait_recovered()
        if spares_leader:
            self.samples.append({f"{host.name}: {name}": value for host in self.hosts
                                 for name, value in usage.measure(host).items()})


@pytest.fixture(scope="module")
def soak(cluster):
    programs = ("redis-cli", "redis-benchmark", "busybox")
    files = images.files_for({f"/bin/{name}": name for name in programs} | images.IMAGES["redis"])
    links = {f"/bin/{name}": "busybox" for name in ("sh", "httpd", "seq", "timeout", "usleep")}
    for host in cluster:
        archive.write_image(host.path("soak.tar"), "docker.io/library/soak:latest", files, links)
        host.type("docker load -i soak.tar")
    return Soak(cluster, random_seed())


def test_faults_break_no_promise(soak):
    begun = time.monotonic()
    while (elapsed := time.monotonic() - begun) < DURATION_S:
        soak.run_round(spares_leader=elapsed > DURATION_S / 4)
    step(f"after {elapsed / 60:.0f} minutes: {dict(soak.counts)}")


def test_nothing_has_grown(soak):
    assert usage.find_grown(soak.samples) == {}
