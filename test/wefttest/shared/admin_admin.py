# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/admin/test_admin.py."""


from wefttest import NotYet, step, traffic, wait_until
from wefttest.policies import pods, policy, rule

DB_ONLY = policy("db", {"app": "db"}, [rule([pods(app="web")])])


def must_refuse(node, words, *argv, **how):
    done = node.weftctl(*argv, check=False, **how)
    assert done.returncode and words in done.stderr, f"{argv}: {done}"
    step(done.stderr.splitlines()[-1])


def wait_rule(nodes, wanted):
    def shown():
        seen = {text for node in nodes for text in (node.agent.count("encryption", "rule"),
                                                    node.agent.status("set")["encrypt"])}
        return seen == {wanted} or NotYet(str(seen))
    wait_until(shown, 40, f"the rule {wanted} in all nodes and ledgers", poll_s=0.2)


def must_protect(node, name):
    db, web, job = (node.add_pod(f"{app}-{name}", app=app) for app in ("db", "web", "job"))
    traffic.assert_verdicts([traffic.Dial(web, db)], [traffic.Dial(job, db)], f"on {node.name}")
