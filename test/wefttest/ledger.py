# SPDX-License-Identifier: Apache-2.0
"""What the ledger of a cluster holds: the leader, the rule of encryption, and the policies."""

from wefttest import traffic
from wefttest.policies import pods, policy, rule

DB_ONLY = policy("db", {"app": "db"}, [rule([pods(app="web")])])


def wait_leader(nodes, **wanted):
    """Until `weftctl leader` shows these values on all nodes."""
    for node in nodes:
        node.agent.wait_status(lambda shown: wanted.items() <= shown.items(), str(wanted), "leader")


def wait_encrypt_rule(nodes, wanted):
    """Until each node has this rule in its copy of the ledger, and follows it."""
    for node in nodes:
        node.agent.wait_status(lambda settings: settings["encrypt"] == wanted,
                               f"the rule {wanted} in the ledger", "set")
        node.agent.wait_status(lambda status: status["encryption"]["rule"] == wanted,
                               f"the rule {wanted} in force")


def assert_db_only_is_enforced(node):
    db, web, job = (node.add_pod(app, app=app) for app in ("db", "web", "job"))
    traffic.assert_verdicts([traffic.Dial(web, db)], [traffic.Dial(job, db)], f"on {node.name}")
