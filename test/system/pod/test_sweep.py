# SPDX-License-Identifier: Apache-2.0
"""kill -9 at the entry of a system call during ADD or DEL: of the CNI program, of the agent, or of
both. Then the runtime does what runtimes do, and the node must be exactly as after an undisturbed
ADD or DEL. A pod beside it loses no packet. This is a sample; test_sweep_long.py has every call.

    [WEFT_SEED=N] test_sweep.py
    test_sweep.py plain ADD agent:sendto:3 agent-returns     one trial, as a failure names it
"""

import collections
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from wefttest import Cluster, RigError, random_seed, step, tracer, traffic
from wefttest.dual import DualCluster
from wefttest.inventory import Inventory
from wefttest.layout import OUTSIDE
from wefttest.place import has_ipv6
from wefttest.pod import CONFIG
from wefttest.shared.pod_bandwidth import skip_without_shaping
from wefttest.shared.pod_sweep import CONFIGS
from wefttest.tracer import Point, Traced

pytestmark = [pytest.mark.root, pytest.mark.release, pytest.mark.cores(0.25)]

TRY_LATER, DUPLICATE, KILLED = 11, 101, 137

# name: (victims, what follows)
ENDINGS = {
    "plugin-del": ("plugin", "the runtime sends DEL"),
    "plugin-retry": ("plugin", "the runtime repeats its request"),
    "agent-returns": ("agent", "it is back while the plugin waits"),
    "agent-stays-away": ("agent", "it is back after the plugin has given up, and after a DEL"),
    "both": ("both", "the agent is back, and the runtime repeats its request"),
}


class Trial(collections.namedtuple("Trial", "config command point ending")):
    def __str__(self):
        return " ".join(map(str, self))


class Loners(Cluster):
    """Each node is a cluster of its own: trials run side by side, and no gossip adds calls."""

    def start_agent(self, node, extra=()):
        node.start_agent([], True, extra)


class DualLoners(Loners, DualCluster):
    pass


class Bench:
    """A node on which one pod comes and goes."""

    def __init__(self, cluster, node, config):
        self.node, self.config = node, config
        self.bystander = node.pod("bystander").attach()
        node.wait_in_flowtable(self.bystander)
        self.stream = traffic.Stream(self.bystander, cluster.outside, OUTSIDE, rate=50,
                                   port=7000 + node.number)
        self.pod = node.pod("swept")
        self.inventory = Inventory(node, self.pod)
        # The agent is idle when the tracer ends.
        self.rehearse("DEL")
        self.without = self.inventory.take()
        self.attached = None

    def rehearse(self, command):
        """{Point: the plugin still runs} of a request that nobody disturbs."""
        traced = Traced(self.pod, command, self.config, "list")
        points = {point: not traced.plugin_ended for point in traced.points()}
        self.succeeded(command, *traced.end())
        return points

    def learn(self):
        """Notes what an ADD must leave, and returns the points of ADD and DEL."""
        points = {"ADD": self.rehearse("ADD")}
        self.pod.check_result(self.pod.result, self.config)
        self.node.wait_in_flowtable(self.pod)
        self.attached = self.inventory.take()
        assert ([part for part in self.without if self.attached[part] == self.without[part]] ==
                (["shaping"] if self.config is CONFIG else [])), "parts that show no pod"
        points["DEL"] = self.rehearse("DEL")
        self.inventory.wait_for(self.without, "after an undisturbed DEL")
        return points

    def succeeded(self, command, code, answer):
        assert code == 0, f"exit code of {command} with {answer}"
        pod = self.pod
        pod.result, pod.address, pod.address6 = answer, None, None
        if command == "ADD":
            pod.address, pod.address6, *_ = (
                *(ip["address"].partition("/")[0] for ip in answer["ips"]), None)

    def request(self, command):
        self.succeeded(command, *self.pod.cni(command, self.config))

    def restart(self):
        self.node.agent.start()
        self.node.agent.wait_listening()

    def repeat(self, command):
        """A second ADD is a new request, which is refused if the first has come true."""
        code, answer = self.pod.cni(command, self.config)
        if command == "ADD" and code and answer["code"] == DUPLICATE:
            self.request("DEL")
            code, answer = self.pod.cni(command, self.config)
        self.succeeded(command, code, answer)

    def recover(self, trial, traced):
        """Returns how the plugin ended."""
        command = trial.command
        if ENDINGS[trial.ending][0] != "plugin":
            self.node.agent.process.wait()
        if trial.ending in ("agent-returns", "both"):
            self.restart()
        code, answer = traced.end()
        if code == 0:
            self.succeeded(command, code, answer)
        elif trial.ending.startswith("agent"):  # on a busy machine also if it returns
            assert (command, answer and answer["code"]) == ("ADD", TRY_LATER), (
                f"the failure {answer}")
            self.request("DEL")
        else:
            assert code == KILLED, f"exit code of the plugin with {answer}"
            self.repeat("DEL" if trial.ending == "plugin-del" else command)
        if trial.ending == "agent-stays-away":
            self.restart()
        return {0: "succeeded", KILLED: "was killed"}.get(code, "gave up")

    def run(self, trial):
        """None: this time the request made no such call."""
        outcome = None
        if trial.command == "DEL":
            self.request("ADD")
        victims = ENDINGS[trial.ending][0]
        traced = Traced(self.pod, trial.command, self.config, victims, trial.point)
        points = list(traced.points())
        if traced.killed:
            assert points[-1] == trial.point, "the last call"
            outcome = self.recover(trial, traced)
        else:
            self.succeeded(trial.command, *traced.end())
        if self.pod.address:
            for address in filter(None, (self.bystander.address, self.bystander.address6)):
                assert traffic.ping(self.pod, address) is None, f"the first ping of {address}"
            self.inventory.wait_for(self.attached, "with the pod")
            self.request("DEL")
        self.inventory.wait_for(self.without, "without the pod")
        return outcome


def plan(benches, name):
    """Every trial. Once the plugin has ended, only the agent can be killed."""
    with ThreadPoolExecutor(len(benches)) as pool:
        runs, trials = list(pool.map(Bench.learn, benches)), []
    for command in ("ADD", "DEL"):
        points = {}
        for run in runs:
            for point, runs_still in run[command].items():
                points[point] = points.get(point) or runs_still
        parties = collections.Counter(point.party for point in points)
        step(f"{name} {command}: {parties['plugin']} calls of the plugin, "
             f"{parties['agent']} of the agent")
        assert len(parties) == 2, "the tracer does not see both"
        endings = [e for e in ENDINGS if (command, e) != ("DEL", "plugin-del")]
        trials += [Trial(name, command, point, ending) for point, runs_still in points.items()
                   for ending in (endings if runs_still else ["agent-returns"])]
    return trials


def sweep(benches, trials):
    """A point that does not come is tried once more."""
    waiting, outcomes, failed = collections.deque(trials), {}, threading.Event()

    def work(bench):
        while not failed.is_set():
            try:
                trial = waiting.popleft()
            except IndexError:
                return
            try:
                outcomes[trial] = bench.run(trial) or bench.run(trial)
            except BaseException as error:
                failed.set()
                raise RigError(f"{bench.node.name}, test_sweep.py {trial}: {error}") from error
            if len(outcomes) % 100 == 0:
                step(f"{len(outcomes)} of {len(trials)} trials")
    pool = ThreadPoolExecutor(len(benches))
    try:
        for job in [pool.submit(work, bench) for bench in benches]:
            job.result()
    finally:
        failed.set()
        pool.shutdown()
    return outcomes


def report(outcomes):
    counts = collections.Counter((trial.command, trial.ending, outcome)
                                 for trial, outcome in outcomes.items() if outcome)
    for (command, ending, outcome), count in sorted(counts.items()):
        step(f"{count:4} times {command}, {ending}: the plugin {outcome}")
    missed = [trial for trial, outcome in outcomes.items() if not outcome]
    if missed:
        step(f"{len(missed)} trials met no such call: " +
             ", ".join(sorted({f"{trial.command} {trial.point}" for trial in missed})))
    assert 2 * len(missed) <= len(outcomes), "most trials killed nobody"


def run_steps(name, choose, nodes=2):
    """`choose` picks from the list of all trials."""
    with (DualLoners if name == "full" and has_ipv6() else Loners)(nodes) as cluster:
        tracer.install(cluster)
        if name == "full":
            skip_without_shaping(cluster.nodes[0])
        benches = [Bench(cluster, node, CONFIGS[name]) for node in cluster.nodes]
        report(sweep(benches, choose(plan(benches, name))))
        for bench in benches:
            result = bench.stream.end()
            assert result["sent"] and not result["lost"], f"{bench.node.name}'s bystander: {result}"
            bench.stream.close()


def sample(dice, trials):
    """One of each command and ending, the slowest first: it may wait 4 s for the agent."""
    groups = collections.defaultdict(list, {("ADD", "agent-stays-away"): []})
    for trial in sorted(trials):
        groups[trial.command, trial.ending].append(trial)
    return [dice.choice(group) for group in groups.values()]


def main():
    if len(sys.argv) == 5:
        name, command, point, ending = []
        party, call, n = point.split(":")
        run_steps(name, lambda _: [Trial(name, command, Point(party, call, int(n)), ending)], 1)
        return
    dice = random.Random(random_seed())
    for name in CONFIGS:
        run_steps(name, lambda trials: sample(dice, trials))


def test_sweep():
    main()


@pytest.mark.slow
@pytest.mark.release
@pytest.mark.time_limit(1500)
def test_sweep_long():
    [run_steps(name, list, nodes=6) for name in CONFIGS]
