# SPDX-License-Identifier: Apache-2.0
"""Any manager changes the ledger: settings, range, policies and the leader. A ledger that goes back
lowers neither encryption nor policies."""

import json
import random

import pytest

from wefttest import Cluster
from wefttest.ledger import DB_ONLY, assert_db_only_is_enforced, wait_encrypt_rule, wait_leader
from wefttest.policies import load_policies, policy

pytestmark = [pytest.mark.story, pytest.mark.cores(0.1)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, ("--range", "10.32.0.0/16"), managers=True) as made:
        yield made


def boot(cluster, node, ready=True):
    """With the rule `all`, a node is not ready if this kernel has no WireGuard."""
    cluster.power_on(node)
    node.agent.restart(ready=ready)


def incompressible_policies(count):
    names = random.Random(count)
    return [policy(f"p{names.randbytes(30).hex()}", {"app": "none"}, []) for _ in range(count)]


@pytest.mark.parametrize(("command", "code"), [
    ("set colour red", 2), ("set max-blocks 65", 2), ("set reclaim-after 1d", 1),
    ("range 10.33.0.0/16", 1)])
def test_wrong_change_is_refused(cluster, screen, command, code):
    screen(cluster.nodes[1].weftctl_refusal(*command.split(), code=code))


def test_members_change_settings_and_range(cluster):
    _, n2, n3 = cluster.nodes
    n2.weftctl("set", "max-blocks", "20")
    n3.weftctl("range", "10.32.0.0/15", "--yes")
    assert n3.weftctl_json("set")["max-blocks"] == "20"
    assert "max-blocks" in n3.weftctl("set")


def test_member_moves_the_leader(cluster):
    n3 = cluster.nodes[2]
    n3.weftctl("leader", "move", "n2")
    assert n3.weftctl_json("leader")["leader"] == "n2"


def test_force_lets_a_leader_that_answers_hand_over(cluster):
    n1, n2, _ = cluster.nodes
    n1.weftctl("leader", "move", "--force")
    assert "handed over" in n2.agent.log_text()


def test_too_many_policies_are_refused(cluster):
    policies = json.dumps({"kind": "List", "items": incompressible_policies(1000)})
    assert "32 KiB" in cluster.nodes[1].weftctl_refusal("policy", "apply", "-", stdin=policies)


def test_large_policies_reach_a_node_that_was_off(cluster):
    _, n2, n3 = cluster.nodes
    cluster.power_off(n3)
    load_policies([n2], [DB_ONLY, *incompressible_policies(800)])
    boot(cluster, n3)
    assert_db_only_is_enforced(n3)


def test_large_policies_reach_a_new_node(cluster):
    n3, n4 = cluster.nodes[2], cluster.add_node(4)
    cluster.start_agent(n4, cluster.flags)
    n4.agent.wait_ready()
    assert_db_only_is_enforced(n4)
    cluster.power_off(n4)
    n3.weftctl("forget", "n4", "--yes")
    load_policies([n3], [])


def test_encryption_is_not_required_of_a_node_that_is_off(cluster):
    """So this is refused on a kernel with WireGuard, too."""
    n1, n2, n3, _ = cluster.nodes
    cluster.power_off(n3)
    assert "back at 'auto'" in n2.weftctl_refusal("set", "encrypt", "all", timeout_s=90)
    wait_encrypt_rule([n1, n2], "auto")


def test_interrupted_test_of_encryption_is_taken_back(cluster):
    """A signal that is blocked and pending survives exec, so weftctl cannot miss it."""
    n1, n2, *_ = cluster.nodes
    done = n2.run("env", "--block-signal=TERM", "bash", "-c",
                  "kill -TERM $$; exec weftctl set encrypt all", check=False)
    assert "interrupted" in done.stderr
    wait_encrypt_rule([n1, n2], "auto")


def set_encrypt_all_unanswered(node, connections):
    """The first three connections read the ledger and the status, and set the rule."""
    return node.run("strace", "-qq", "-o", "/dev/null", "-e",
                    f"inject=connect:error=EACCES:when={connections}",
                    "weftctl", "set", "encrypt", "all", check=False).stderr


def test_unanswered_test_of_encryption_is_taken_back(cluster):
    n1, n2, *_ = cluster.nodes
    assert "back at 'auto'" in set_encrypt_all_unanswered(n2, "4")
    wait_encrypt_rule([n1, n2], "auto")


def test_rule_that_cannot_be_taken_back_is_reported(cluster):
    n1, n2, *_ = cluster.nodes
    assert "weftctl set encrypt auto" in set_encrypt_all_unanswered(n2, "4+")
    n2.weftctl("set", "encrypt", "auto")
    wait_encrypt_rule([n1, n2], "auto")


def test_member_raises_encryption_and_loads_policies(cluster):
    n1, n2, *_ = cluster.nodes
    n2.weftctl("set", "encrypt", "all", "--force")
    load_policies([n2], [DB_ONLY])
    wait_encrypt_rule([n1, n2], "all")


def test_move_without_the_leader_advises_force(cluster):
    n1, n2, *_ = cluster.nodes
    cluster.power_off(n1)
    refusal = n2.weftctl_json("leader", "move", code=1)
    assert refusal["code"] == "leader-missing"
    assert "leader move --force" in refusal["error"]


def test_forced_term_on_an_old_ledger_lowers_nothing(cluster):
    """n3 was off while encryption was raised and the policies were loaded."""
    _, n2, n3, _ = cluster.nodes
    cluster.power_off(n2)
    boot(cluster, n3)
    n3.weftctl("leader", "move", "--force")
    wait_encrypt_rule([n3], "auto")

    (n2.state_directory / "ledger-backup").unlink()
    boot(cluster, n2, ready=False)
    wait_leader([n2, n3], leader="n3")
    wait_encrypt_rule([n2, n3], "all")
    assert "rule is 'auto'" not in n2.agent.log_text(last_start_only=True), "n2 lowered its rule"
    assert "weftctl policy apply" in str(n2.agent.warnings("policy"))


def test_operator_lowers_encryption_also_for_a_node_that_was_off(cluster):
    n1, n2, n3, _ = cluster.nodes
    n2.weftctl("set", "encrypt", "auto")
    boot(cluster, n1)
    wait_encrypt_rule([n1, n2, n3], "auto")


def test_policies_that_the_ledger_has_lost_are_still_enforced(cluster):
    assert_db_only_is_enforced(cluster.nodes[1])
