# SPDX-License-Identifier: Apache-2.0
"""kill -9 at the entry of a system call during ADD or DEL: of the CNI program, of the agent, or of
both. Then the runtime does what runtimes do, and the node must be exactly as after an undisturbed
ADD or DEL. A pod beside it loses no packet.

For each case the gate tries one call, and the release check a third of them. WEFT_SEED chooses
which. The searches try every call.
"""

import collections
import contextlib
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from wefttest import Cluster, random_seed, step, tracer, traffic
from wefttest.capabilities import CONFIGS, skip_without_shaping
from wefttest.dual import DualCluster
from wefttest.inventory import Inventory
from wefttest.layout import OUTSIDE
from wefttest.place import has_ipv6
from wefttest.pod import CONFIG
from wefttest.tracer import Traced

pytestmark = [pytest.mark.ci, pytest.mark.unsanitized]

TRY_LATER, DUPLICATE, KILLED = 11, 101, 137

# For each ending, who is killed.
VICTIMS = {
    "plugin-del": "plugin",       # the runtime sends DEL
    "plugin-retry": "plugin",     # the runtime repeats its request
    "agent-returns": "agent",     # it is back while the plugin waits
    "agent-stays-away": "agent",  # it is back after the plugin has given up, and after a DEL
    "both": "both",               # the agent is back, and the runtime repeats its request
}
CASES = [(command, ending) for command in ("ADD", "DEL") for ending in VICTIMS
         if (command, ending) != ("DEL", "plugin-del")]

Trial = collections.namedtuple("Trial", "command point ending")


class Bench:
    """A node on which one pod comes and goes."""

    def __init__(self, node, config, bystander):
        self.node, self.config, self.bystander = node, config, bystander
        self.pod = node.pod("swept")
        self.inventory = Inventory(node, self.pod)
        self.rehearse("DEL")  # the agent is idle when the tracer ends
        self.without = self.inventory.take()
        self.learn()

    def rehearse(self, command):
        """{Point: whether the plugin still runs} of a request that nobody disturbs."""
        traced = Traced(self.pod, command, self.config, "list")
        points = {point: not traced.plugin_ended for point in traced.points()}
        self.succeeded(command, *traced.end())
        assert {point.party for point in points} == {"plugin", "agent"}
        return points

    def learn(self):
        """Notes what an ADD must leave, and the points of ADD and DEL."""
        self.points = {"ADD": self.rehearse("ADD")}
        self.pod.check_result(self.pod.result, self.config)
        self.attached = self.inventory.take()
        blind = {part for part in self.without if self.attached[part] == self.without[part]}
        # A plain pod has a qdisc only where the kernel has clsact.
        assert blind <= ({"shaping"} if self.config is CONFIG else set()), "parts that show no pod"
        self.points["DEL"] = self.rehearse("DEL")
        self.inventory.wait_for(self.without, "after an undisturbed DEL")

    def succeeded(self, command, code, answer):
        assert code == 0, f"{command}: {answer}"
        pod = self.pod
        pod.result, pod.address, pod.address6 = answer, None, None
        if command == "ADD":
            pod.address, pod.address6, *_ = (
                *(ip["address"].partition("/")[0] for ip in answer["ips"]), None)

    def request(self, command):
        self.succeeded(command, *self.pod.cni(command, self.config))

    def repeat(self, command):
        """A second ADD is a new request, which is refused if the first has come true."""
        code, answer = self.pod.cni(command, self.config)
        if command == "ADD" and code and answer["code"] == DUPLICATE:
            self.request("DEL")
            code, answer = self.pod.cni(command, self.config)
        self.succeeded(command, code, answer)

    def recover(self, trial, traced):
        command = trial.command
        if VICTIMS[trial.ending] != "plugin":
            self.node.agent.process.wait()
        if trial.ending in ("agent-returns", "both"):
            self.node.agent.restart(ready=False)
        code, answer = traced.end()
        if code == 0:
            self.succeeded(command, code, answer)
        elif trial.ending.startswith("agent"):  # on a busy machine also if it returns
            assert (command, answer and answer["code"]) == ("ADD", TRY_LATER), answer
            self.request("DEL")
        else:
            assert code == KILLED, answer
            self.repeat("DEL" if trial.ending == "plugin-del" else command)
        if trial.ending == "agent-stays-away":
            self.node.agent.restart(ready=False)

    def run(self, trial):
        """Returns False if the request made no such call this time."""
        step(f"{self.node.tag}: {trial.command}, {trial.ending} at {trial.point}")
        if trial.command == "DEL":
            self.request("ADD")
        victims = VICTIMS[trial.ending]
        traced = Traced(self.pod, trial.command, self.config, victims, trial.point)
        points = list(traced.points())
        if traced.killed:
            assert points[-1] == trial.point
            self.recover(trial, traced)
        else:
            self.succeeded(trial.command, *traced.end())
        if self.pod.address:
            for address in filter(None, (self.bystander.address, self.bystander.address6)):
                assert traffic.ping(self.pod, address) is None, f"the first ping of {address}"
            self.inventory.wait_for(self.attached, "with the pod")
            self.request("DEL")
        self.inventory.wait_for(self.without, "without the pod")
        return traced.killed


@contextlib.contextmanager
def new_bench(name):
    """Its node is a cluster of its own, and has no eBPF, so that neither gossip nor a timer adds
    system calls."""
    kind = DualCluster if name == "full" and has_ipv6() else Cluster
    with kind(1, wants=["weft-dns"]) as cluster:
        node, = cluster.nodes
        tracer.install(cluster)
        if name == "full":
            skip_without_shaping(node)
        bystander = node.pod("bystander").attach()
        stream = traffic.Stream(bystander, cluster.outside, OUTSIDE, rate=50)
        with contextlib.closing(stream):
            yield Bench(node, CONFIGS[name], bystander)
            result = stream.end()
        assert result["sent"] and not result["lost"], "the bystander has lost packets"


@pytest.fixture(scope="module", params=CONFIGS)
def bench(request):
    with new_bench(request.param) as made:
        yield made


@pytest.fixture(scope="module", params=[
    "full", pytest.param("plain", marks=pytest.mark.search("variants"))])  # makes fewer calls
def benches(request):
    """Most of a trial is waiting, so several run side by side."""
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(new_bench(request.param)) for _ in range(6)]


def trials_of(benches, command, ending):
    """Once the plugin has ended, only the agent can be killed, and nobody waits for it."""
    points = {point for bench in benches for point, plugin_runs in bench.points[command].items()
              if plugin_runs or ending == "agent-returns"}
    return [Trial(command, point, ending) for point in sorted(points)]


@pytest.mark.cores(0.25)
@pytest.mark.parametrize("command, ending", CASES)
def test_one_call(bench, command, ending):
    trials = trials_of([bench], command, ending)
    random.Random(f"{random_seed()} {command} {ending}").shuffle(trials)
    assert any(bench.run(trial) for trial in trials[:10]), "no trial has killed anybody"


@pytest.mark.slow
@pytest.mark.cores(1)
@pytest.mark.time_limit(900)
@pytest.mark.parametrize("nth", [3, pytest.param(1, marks=pytest.mark.search("variants"))])
@pytest.mark.parametrize("command, ending", CASES)
def test_every_nth_call(benches, command, ending, nth):
    trials = trials_of(benches, command, ending)[random_seed() % nth::nth]
    waiting, missed = trials.copy(), []
    shared = iter(waiting)

    def work(bench):
        try:
            for trial in shared:
                if not bench.run(trial) and not bench.run(trial):
                    missed.append(trial)
        finally:
            waiting.clear()  # after a failure, this stops the others
    with ThreadPoolExecutor(len(benches)) as pool:
        list(pool.map(work, benches))
    assert 2 * len(missed) <= len(trials), "most trials have killed nobody"
