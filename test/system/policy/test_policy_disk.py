# SPDX-License-Identifier: Apache-2.0
"""Policies and labels outlive kill -9. A full disk or a damaged policy.log opens no pod.
--policy=off opens all, and a reset leaves no file."""

import secrets

import pytest

from wefttest import Cluster, step, traffic, wait_until
from wefttest.agent import stopped
from wefttest.policies import load_policies, pods, policy, rule
from wefttest.traffic import Dial

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

STATE = "/var/lib/small"
LOG = f"{STATE}/policy.log"


def admit(app):
    """Several pages long, so that a full disk has no room for it."""
    return [policy("db", {"app": "db"}, [rule([pods(app=app)])]),
            *(policy(f"idle-{secrets.token_hex(60)}", {"app": "none"}, []) for _ in range(100))]


def restart(node, *flags):
    node.agent.kill()
    node.agent.start(*(word for word in node.agent.options if "--policy" not in word), *flags)
    node.agent.wait_listening()


def wait_state(node, state):
    wait_until(lambda: node.agent.status()["policy"]["state"] == state, 30, f"the state {state}")


def must_not_load(node, words):
    try:
        load_policies([node], admit("job"))
        raise AssertionError("a load succeeds on a full disk")
    except AssertionError as error:
        assert words in str(error), str(error)


def check_full_disk(leader, node, web, job):
    leader.run("sh", "-c", f"cp /dev/zero {STATE}/filler || true")
    must_not_load(node, "the leader's disk")
    traffic.assert_verdicts([web], [job], "after a refused load")
    leader.run("rm", f"{STATE}/filler")
    node.run("sh", "-c", f"cp /dev/zero {STATE}/filler || true")
    must_not_load(node, "this node cannot store them")
    traffic.assert_verdicts([job], [web], "on a full disk")
    with stopped(leader.agent):
        restart(node)
        wait_state(node, "holding")
        wait_until(lambda: "has lost its network policies" in node.agent.status()["detail"], 30,
                   "a node that is not ready")
        traffic.assert_verdicts([job], [web], "with an old policy.log")
    wait_state(node, "enforcing")
    node.run("rm", f"{STATE}/filler")
    load_policies([node], admit("web"))
    traffic.assert_verdicts([web], [job], "with room again")
    step("a member's full disk delays no policy, and the old file does not come back")


def check_damage(node, web, job):
    with open(node.root(LOG), "r+b") as log:
        log.seek(100)
        log.write(b"damage")
    restart(node)
    traffic.assert_verdicts([web], [job], "with a damaged policy.log")
    node.agent.wait_ready()
    step("a damaged policy.log is rebuilt from the ledger")


def check_off(node, web, job):
    restart(node, "--policy=off")
    traffic.wait_open(web, job)
    restart(node)
    wait_state(node, "enforcing")
    traffic.assert_verdicts([web], [job], "without --policy=off")
    step("--policy=off opens the pods, and the next start closes them")


class OnSmallDisk(Cluster):
    def start_agent(self, node, extra=()):
        node.run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=1m,mode=700", "weft-d", STATE)
        super().start_agent(node, ("--state", STATE))


def test_policy_disk():
    with OnSmallDisk(2) as cluster:
        leader, node = cluster.nodes
        load_policies([node], admit("web"))
        db, web, job = (node.add_pod(app, app=app) for app in ("db", "web", "job"))
        web, job = Dial(web, db), Dial(job, db)
        restart(node)
        wait_state(node, "enforcing")
        traffic.assert_verdicts([web], [job], "after kill -9")
        assert "101, enforcing" in node.run("weftctl", "status"), "status has no policies"
        check_full_disk(leader, node, web, job)
        check_damage(node, web, job)
        check_off(node, web, job)
        node.agent.kill()
        node.run("weftd", "--reset=force", "--state", STATE)
        assert node.run("ls", STATE) == "", "files after a reset"
