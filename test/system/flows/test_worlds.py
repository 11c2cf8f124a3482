# SPDX-License-Identifier: Apache-2.0
"""In random worlds, `policy try` lists just the flows that the kernel refuses once the file is
applied. Each world has other policies, and each twenty have other pods."""

import itertools
import json
import random

import pytest

from wefttest import NotYet, dual, flows, is_long, policies, random_seed, step, traffic, wait_until
from wefttest.layout import OUTSIDE, RANGE, UNDERLAY
from wefttest.pod import cni_config
from wefttest.traffic import Dial

pytestmark = [pytest.mark.ci, pytest.mark.cores(0.5), pytest.mark.time_limit(900)]

SPACES, PORTS = ("red", "blue"), ("tcp/80", "tcp/81", "udp/80")


def some(rng, make, most=2):
    return [make(rng) for _ in range(rng.randint(0, most))]


def labels(rng):
    return {key: rng.choice("xy") for key in ("app", "tier") if rng.random() < 0.5}


def peer(rng):
    others = {"key": "app", "operator": "NotIn", "values": ["x"]}
    return rng.choice([
        policies.pods(**labels(rng)), {"podSelector": {"matchExpressions": [others]}},
        policies.pods(**labels(rng)) | {"namespaceSelector": policies.select(**labels(rng))},
        policies.block("0.0.0.0/0", rng.choice([RANGE, f"{UNDERLAY}.0/24"])),
        policies.block(rng.choice([f"{OUTSIDE}/32", f"{UNDERLAY}.11/32", "::/0"]))])


def port(rng):
    return rng.choice([policies.port(80), policies.port("http"), policies.port(80, "UDP"),
                       policies.port(81, endPort=90)])


def objects(rng):
    def side():
        return rng.choice([None, some(rng, lambda rng: (some(rng, peer), some(rng, port)))])
    return [policies.namespace(rng.choice(SPACES), **labels(rng)),
            *(policies.policy(name, labels(rng), side(), side(), rng.choice(SPACES))
              for name in rng.sample("abc", rng.randint(1, 2)))]


def make_dials(cluster, rng):
    """By the beginning of their line in `weftctl flows`."""
    cluster.outside.address = OUTSIDE
    pods, others = {}, {OUTSIDE: cluster.outside, **{f"node {n.name}": n for n in cluster.nodes}}
    for number in range(5):
        ns, pod = rng.choice(SPACES), rng.choice(cluster.nodes).pod(f"p{number}")
        pods[f"{ns}/{pod.name}"] = pod.attach(cni_config(ns, rng.choice([80, 81]), **labels(rng)),
                                              CNI_ARGS=f"K8S_POD_NAME={pod.name}")
    ends = pods | others
    return {f"{a} {b} {what}": Dial(ends[a], ends[b], what, ends[b].address6
                                    if {a, b} <= pods.keys() and rng.random() < 0.3 else None)
            for a, b in itertools.permutations(ends, 2) for what in PORTS
            if a != OUTSIDE and {a, b} & pods.keys()
            and not (b.startswith("node") and "udp" in what)}  # it answers from another address


def predict(node, file):
    done = node.weftctl("policy", "try", "-", "-o", "json", check=False,
                        stdin=json.dumps({"kind": "List", "items": file}))
    refused = {line.partition(" refused")[0] for line in flows.lines_of(json.loads(done.stdout))}
    assert done.returncode == (3 if refused else 0)
    return refused


def assert_kernel_refuses(dials, refused, world):
    """The second node follows the first within a moment."""
    allowed = [dial for name, dial in dials.items() if name not in refused]

    def agrees():
        wrong = (traffic.answered(allowed, [dials[name] for name in refused], 0.5) ^
                 {dial.name for dial in allowed})
        return not wrong or NotYet(f"{wrong} in {json.dumps(world)}")
    wait_until(agrees, 10, "the predicted verdicts")


@pytest.mark.parametrize("number", range(4 if is_long() else 1))
def test_try_predicts_the_kernel(number):
    rng, n_refused = random.Random(random_seed() + number), 0
    with dual.DualCluster(2) as cluster:
        n1, dials = cluster.nodes[0], make_dials(cluster, rng)
        flows.start_recording(cluster.nodes)
        assert_kernel_refuses(dials, set(), [])
        flows.wait_for(n1, *(f"{name} allowed" for name in dials))
        for _ in range(20):
            policies.load_policies([n1], [])
            world = objects(rng)
            refused = predict(n1, world)
            policies.load_policies(cluster.nodes[:1], world)
            assert_kernel_refuses(dials, refused, world)
            assert predict(n1, world) == set(), "these are refused already"
            n_refused += len(refused)
        step(f"{n_refused} of {20 * len(dials)} flows were refused, as predicted")
        assert n_refused > 0
