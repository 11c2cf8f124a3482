# SPDX-License-Identifier: Apache-2.0
"""Our judge (judge.c) and the engine of kube-network-policies agree about every flow of 500 random
worlds."""

import json
import os
import random
import subprocess

import pytest

from wefttest import build_directory, random_seed
from wefttest.kube import cache

pytestmark = pytest.mark.search("conformance")

WORLDS, FLOWS = 500, 100
NAME = "kubernetes.io/metadata.name"
SPACES, KEYS, VALUES = ("a", "b", "c"), ("app", "tier"), ("x", "y", "")
PROTOCOLS, PORTS, PORT_NAMES = ("TCP", "TCP", "UDP", "SCTP"), (80, 81, 82, 443), ("web", "dns")
OUTSIDE = ("192.0.2.1", "192.0.2.200", "10.32.0.99", "2001:db8::1", "2001:db8:1::1")
BLOCKS = {"0.0.0.0/0": ("10.32.0.0/29", "10.0.0.0/8", "192.0.2.128/25"),
          "10.32.0.0/24": ("10.32.0.0/30", "10.32.0.2/31", "10.32.0.5/32"),
          "10.32.0.5/30": (), "192.0.2.0/24": ("192.0.2.1/32",),
          "::/0": ("2001:db8::/48",), "2001:db8::/64": ()}


def filled(**fields):
    """The API server sends no empty list."""
    return {name: value for name, value in fields.items() if value not in ([], None)}


class Dice(random.Random):
    def several(self, most, make):
        return [make() for _ in range(self.randint(0, most))]

    def part(self, items):
        return [item for item in items if self.random() < 0.5]

    def labels(self):
        return {key: self.choice(VALUES) for key in self.part(KEYS)}

    def requirement(self, keys):
        key, operator = self.choice(keys), self.choice(("In", "NotIn", "Exists", "DoesNotExist"))
        values = self.sample(SPACES if key == NAME else VALUES, self.randint(1, 2))
        return filled(key=key, operator=operator, values=values if "In" in operator else None)

    def selector(self, keys=KEYS):
        return filled(matchLabels=self.labels() if self.random() < 0.3 else None,
                      matchExpressions=self.several(self.choice((1, 1, 2)),
                                                    lambda: self.requirement(keys)))

    def peer(self):
        cidr = self.choice(list(BLOCKS))
        pods, spaces = self.selector(), self.selector((*KEYS, NAME))
        return self.choice(({"ipBlock": filled(cidr=cidr, **{"except": self.part(BLOCKS[cidr])})},
                            {"podSelector": pods}, {"namespaceSelector": spaces},
                            {"podSelector": pods, "namespaceSelector": spaces}))

    def port(self):
        number = self.choice(PORTS)
        return {"protocol": self.choice(PROTOCOLS), **self.choice((
            {}, {"port": number}, {"port": self.choice(PORT_NAMES)},
            {"port": number, "endPort": number + self.randint(0, 2)}))}

    def rules(self, peers):
        return self.several(2, lambda: filled(ports=self.several(2, self.port),
                                              **{peers: self.several(3, self.peer)}))

    def policy(self, number):
        types = self.choice((["Ingress"], ["Egress"], ["Ingress", "Egress"]))
        return {"metadata": {"namespace": self.choice(SPACES), "name": f"policy{number}"},
                "spec": filled(podSelector=self.selector(), policyTypes=types,
                               ingress=self.rules("from"), egress=self.rules("to"))}

    def pod(self, number):
        on_host = self.random() < 0.1
        containers = [{"ports": [{"name": name, "containerPort": self.choice(PORTS),
                                  "protocol": self.choice(PROTOCOLS)}]} for name in PORT_NAMES]
        return {"metadata": {"namespace": self.choice(SPACES), "name": f"pod{number}",
                             "uid": f"uid{number}", "labels": self.labels()},
                "spec": {"hostNetwork": on_host, "containers": self.part(containers)},
                "status": {"podIP": f"192.0.2.{number}" if on_host else f"10.32.0.{number}"}}

    def flow(self, pods):
        """Never from a pod to itself: the other engine does not see such packets."""
        ends = self.sample([f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
                            for pod in pods], 2)
        if self.random() < 0.25:
            ends[self.randint(0, 1)] = self.choice(OUTSIDE)
        protocol = self.choice((*PROTOCOLS, "ICMP"))
        return {"from": ends[0], "to": ends[1], "protocol": protocol,
                "port": 0 if protocol == "ICMP" else self.choice((*PORTS, 83))}

    def world(self):
        pods = [self.pod(number) for number in range(1, 10)]
        return {"namespaces": [{"metadata": {"name": name, "labels": {**self.labels(), NAME: name}}}
                               for name in SPACES],
                "pods": pods, "policies": [self.policy(n) for n in range(self.randint(2, 10))],
                "flows": [self.flow(pods) for _ in range(FLOWS)]}


def verdicts(program, text):
    return subprocess.run([program], input=text, stdout=subprocess.PIPE, text=True,
                          check=True).stdout.split()


def test_both_engines_agree():
    foreign = cache.suite(cache.judge(), "judge")
    judge = os.path.join(build_directory(), "test", "judge", "judge")
    first = random_seed()
    worlds = [Dice(seed).world() for seed in range(first, first + WORLDS)]
    theirs = verdicts(foreign, "\n".join(map(json.dumps, worlds)))
    ours = [verdict for world in worlds for verdict in verdicts(judge, json.dumps(world))]
    assert len(ours) == len(theirs) == WORLDS * FLOWS
    for i, (our, their) in enumerate(zip(ours, theirs)):
        world = worlds[i // FLOWS]
        assert our == their, f"{world['flows'][i % FLOWS]} in {json.dumps(world)}"
    assert 0.2 < ours.count("deny") / len(ours) < 0.8, "the worlds are too one-sided"
