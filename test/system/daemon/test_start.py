# SPDX-License-Identifier: Apache-2.0
"""The agent refuses wrong settings, and a second agent, in one sentence each. Its disk works in
a new machine. People who ask a missing agent get a clear answer."""

import os
import subprocess

import pytest

from wefttest import Cluster, addresses, keys, traffic, wait_until
from wefttest.agent import CONFINE, log_messages
from wefttest.layout import RANGE, SECRET, TOOLS, UNDERLAY
from wefttest.screens import masked

pytestmark = pytest.mark.cores(0.25)

OTHER_RANGE = "--range=10.99.0.0/16"
ELSEWHERE = ("--state=/var/lib/two", "--run=/run/two", "--port=7785", "--vxlan-port=7785",
             "--metrics-address=127.0.0.1:7786")
TAKE_NAME = """
import socket, sys
taken = socket.socket(socket.AF_UNIX)
taken.bind("\\0" + sys.argv[1])
if sys.argv[2] == "True":
    taken.listen()
print("ready", flush=True)
sys.stdin.read()
"""
WRONG_VALUES = [("range", "10.32.0.0/33"), ("range", "tomorrow"), ("policy", "maybe"),
                ("peer", "a b"), ("iface", "eth7")]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(1, start=False) as made:
        yield made


@pytest.fixture
def idle(cluster):
    """The node, while no agent runs."""
    node, = cluster.nodes
    if node.agent.alive:
        node.agent.stop()
    return node


@pytest.fixture
def serving(cluster):
    """The node, with a ready agent."""
    node, = cluster.nodes
    if not node.agent.alive:
        start(node)
    return node


def start(node, *options):
    node.start_agent([], init=True, extra=options)
    return node.agent.wait_ready()


def refusal_of(node, *options, env=None, rights=CONFINE):
    """Starts an agent that must not start, and returns its errors."""
    keys.provide(node.state_directory, creates=True)
    done = node.run(*rights, f"{TOOLS}/weftd", "--name", node.name, "--secret-file", SECRET,
                    "--node-ip", node.address, *options, env=env, check=False)
    assert done.returncode > 0
    return "\n".join(log_messages(done.stderr, "err")) or done.stderr


def assert_weftctl_misses_the_agent(node):
    for verb in ("status", "peers", "ipam", "pods"):
        done = node.weftctl(verb, check=False)
        assert done.returncode != 0 and done.stderr and not done.stdout
        assert node.weftctl_json(verb, code=done.returncode)["code"] == "not-running"


def test_weftctl_before_the_first_start(idle):
    assert_weftctl_misses_the_agent(idle)


@pytest.mark.parametrize(("name", "value"), [*WRONG_VALUES, ("node-ip", "192.168.56")])
def test_wrong_flag_is_named(idle, name, value):
    assert value in refusal_of(idle, f"--{name}={value}")


@pytest.mark.parametrize(("name", "value"), WRONG_VALUES)
def test_wrong_variable_is_named(idle, name, value):
    assert value in refusal_of(idle, env={f"WEFT_{name.upper()}": value})


def test_unknown_flag_is_named(idle):
    assert "--colour" in refusal_of(idle, "--colour=red")


def test_route_that_overlaps_the_range_is_refused(idle):
    idle.ip(f"route add 10.40.0.0/16 via {UNDERLAY}.1")
    refusal = refusal_of(idle)
    idle.ip("route del 10.40.0.0/16")
    assert "10.40.0.0/16" in refusal and RANGE in refusal


def test_missing_capability_is_named(idle):
    rights = ("setpriv", "--no-new-privs", "--bounding-set=-net_admin")
    assert "NET_ADMIN" in refusal_of(idle, rights=rights)


def test_run_directory_on_a_disk_is_refused(idle):
    idle.run("mkdir", "-p", "/run/weft", "/var/lib/disk")
    idle.run("mount", "--bind", "/var/lib/disk", "/run/weft")
    refusal = refusal_of(idle)
    idle.run("umount", "/run/weft")
    assert "/run/weft" in refusal


def test_lone_agent_knows_its_kernel(serving):
    assert os.uname().release in serving.weftctl("peers", "-v")


def test_weftctl_attaches_and_detaches_without_a_runtime(serving):
    pods = [serving.pod(name) for name in ("p1", "p2")]
    for pod in pods:
        serving.weftctl("attach", pod.path)
        pod.address, = addresses.read_pod(pod)
    assert traffic.ping(pods[0], pods[1].address) is None
    listed = serving.weftctl_json("pods")["pods"]
    assert sorted(pod["ip"] for pod in listed) == sorted(pod.address for pod in pods)
    for pod in pods:
        serving.weftctl("detach", pod.path)
        assert pod.run("ip", "link", "show", "eth0", check=False).returncode != 0
    assert serving.weftctl_json("pods")["pods"] == []


@pytest.mark.parametrize(("options", "prefix"), [
    pytest.param([], [], id="same range"),
    pytest.param([OTHER_RANGE], [], id="another range"),
    pytest.param(["--reset"], [], id="reset"),
    pytest.param([], ["unshare", "--pid", "--fork", "--kill-child"], id="in a container")])
def test_second_agent_is_refused_and_leaves_nothing(serving, screen, options, prefix):
    """Even with its own ports and directories it would take the first one's pods for strangers."""
    keys.provide(serving.root("/var/lib/two"))
    before = serving.state()
    refusal = refusal_of(serving, *ELSEWHERE, *options, rights=(*prefix, *CONFINE))
    screen(refusal.replace(str(serving.agent.pid), "N"))
    assert not any(os.path.exists(serving.root(path)) for path in ("/var/lib/two/lock", "/run/two"))
    assert serving.state() == before


@pytest.mark.parametrize("listens", [True, False], ids=["listening", "bound"])
def test_stranger_with_the_agents_name_keeps_no_agent_out(serving, screen, listens):
    """Anybody may take the abstract socket by which an agent knows that there is another."""
    sockets = [line.partition(" @")[2] for line in serving.run("cat", "/proc/net/unix").split("\n")]
    name = next(one for one in sockets if one.startswith("weftd"))
    serving.agent.stop()
    with serving.popen("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "python3",
                       "-c", TAKE_NAME, name, listens, stdin=subprocess.PIPE,
                       stdout=subprocess.PIPE) as stranger:
        traffic.wait_line(stranger, 30, "the stranger")
        start(serving)
        serving.agent.stop()
    screen(masked("\n".join(serving.agent.messages("warn"))))


def test_weftctl_after_a_stop(serving):
    serving.agent.stop()
    assert_weftctl_misses_the_agent(serving)


def test_allowed_overlap_reaches_pods(cluster, idle):
    inside = "10.47.255.1"  # another host's, and in the range
    cluster.router.ip(f"addr add {inside}/32 dev lo")
    idle.ip(f"route add {inside} via {UNDERLAY}.1")
    start(idle, "--allow-overlap=on", f"--allow-from={inside}/32")
    pod = idle.add_pod("overlapped")
    cluster.router.ip(f"route add {pod.address} via {idle.address}")
    assert traffic.ping(cluster.router, pod.address, traffic.PING_S, "-I", inside) is None
    pod.remove()
    idle.agent.stop()
    idle.ip(f"route del {inside}")


def test_disk_keeps_its_identity_in_a_new_machine(cluster, serving):
    uid = serving.agent.status()["uid"]
    cluster.power_off(serving)
    serving.macs = [mac[:-2] + "80" for mac in serving.macs]
    serving.change_machine_id()
    cluster.power_on(serving)
    assert start(serving)["uid"] == uid


def test_pods_of_another_range_are_left_alone(serving):
    """The agent cannot know them. They go on as they are, until the runtime deletes them."""
    pod = serving.add_pod("old")
    serving.agent.stop()
    refusal = refusal_of(serving, OTHER_RANGE)
    assert RANGE in refusal and "weftd --reset" in refusal
    serving.run("rm", "-r", "/var/lib/weft", "/run/weft")
    start(serving, OTHER_RANGE)
    assert pod.address in serving.agent.log_text(last_start_only=True)
    assert traffic.ping(serving, pod.address) is None
    pod.detach()
    wait_until(lambda: serving.weft_links() == ["weft-vx"], 30, "its interface to go")


@pytest.mark.parametrize("variables", [
    {"WEFT_ENCRPYT": "all"}, {"WEFT_IFACE": "lo", "WEFT_NODE_IP": f"{UNDERLAY}.11"}], ids=min)
def test_status_names_an_ignored_setting(variables):
    with Cluster(1, start=False) as own:
        node, = own.nodes
        node.agent.env = variables
        start(node)
        node.agent.wait_warning("setting", min(variables))
