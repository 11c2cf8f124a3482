# SPDX-License-Identifier: Apache-2.0
"""Policies and labels outlive kill -9. A full disk or a damaged policy.log opens no pod."""

import secrets

import pytest

from wefttest import Cluster, RigError
from wefttest.agent import stopped
from wefttest.policies import load_policies, pods, policy, rule, wait_enforcement
from wefttest.traffic import Dial, assert_verdicts, wait_open

pytestmark = pytest.mark.cores(0.25)

STATE = "/var/lib/small"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2, start=False, managers=True) as made:
        for node in made.nodes:
            node.run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=1m,mode=700", "weft-d", STATE)
        made.start_agents(("--state", STATE))
        yield made


@pytest.fixture(scope="module")
def node(cluster):
    """A manager that is not the leader. Its pod `db` admits `web`, and not `job`."""
    node = cluster.nodes[1]
    load_policies([node], admit("web"))
    for app in ("db", "web", "job"):
        node.add_pod(app, app=app)
    return node


def admit(app):
    """Several pages long, so that a full disk has no room for it."""
    return [policy("db", {"app": "db"}, [rule([pods(app=app)])]),
            *(policy(f"idle-{secrets.token_hex(60)}", {"app": "none"}, []) for _ in range(100))]


def assert_admits(node, app):
    dials = {name: Dial(node.pods[name], node.pods["db"]) for name in ("web", "job")}
    assert_verdicts(allowed=[dials.pop(app)], refused=list(dials.values()))


def fill_disk(node):
    node.run("cp", "/dev/zero", f"{STATE}/filler", check=False)


def load_error(node, objects):
    with pytest.raises(RigError) as error:
        load_policies([node], objects)
    return str(error.value).partition("weftctl: ")[2]


def test_policies_outlive_a_kill(node):
    node.agent.restart(kill=True, ready=False)
    wait_enforcement(node)
    assert_admits(node, "web")
    assert node.agent.status()["policy"]["policies"] == 101
    assert "101, enforcing" in node.weftctl("status")


def test_full_disk_of_the_leader_refuses_a_load(cluster, node, screen):
    leader = cluster.nodes[0]
    fill_disk(leader)
    screen(load_error(node, admit("job")))
    assert_admits(node, "web")
    leader.run("rm", f"{STATE}/filler")


def test_full_disk_of_a_member_delays_no_policy(cluster, node, screen):
    """After a restart, the old policy.log must not come back into force."""
    fill_disk(node)
    screen(load_error(node, admit("job")))
    assert_admits(node, "job")
    with stopped(cluster.nodes[0].agent):
        node.agent.restart(kill=True, ready=False)
        wait_enforcement(node, "holding")
        node.agent.wait_status(lambda s: s["state"] != "ready" and "policies" in s["detail"],
                               "not ready for want of policies")
        assert_admits(node, "job")
    wait_enforcement(node)
    node.run("rm", f"{STATE}/filler")
    load_policies([node], admit("web"))
    assert_admits(node, "web")


def test_damaged_log_is_rebuilt_from_the_ledger(node):
    with open(node.root(f"{STATE}/policy.log"), "r+b") as log:
        log.seek(100)
        log.write(b"damage")
    node.agent.restart(kill=True, ready=False)
    assert_admits(node, "web")
    node.agent.wait_ready()


def test_policy_off_opens_the_pods_until_the_next_start(node):
    options = node.agent.options
    node.agent.restart(*options, "--policy=off", kill=True, ready=False)
    wait_open(*(Dial(node.pods[name], node.pods["db"]) for name in ("web", "job")))
    node.agent.restart(*options, kill=True, ready=False)
    wait_enforcement(node)
    assert_admits(node, "web")


def test_reset_leaves_no_file(node):
    node.agent.kill()
    node.run("weftd", "--reset=force", "--state", STATE)
    assert node.run("ls", STATE) == ""
