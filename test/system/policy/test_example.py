# SPDX-License-Identifier: Apache-2.0
"""The example of test/README.md."""

import pathlib

import pytest

from wefttest import SOURCE
from wefttest.policies import load_policies, pods, policy, rule
from wefttest.traffic import Dial, assert_verdicts, wait_open

pytestmark = pytest.mark.cores(0.25)


def test_policy_holds_after_a_cut(cluster):  # three nodes, ready and connected
    n1, n2, n3 = cluster.nodes
    load_policies(cluster.nodes, [policy("db", {"app": "db"}, ingress=[rule([pods(app="web")])])])
    db = n1.add_pod("db", app="db")
    cluster.cut([n1], [n2, n3])
    web, other = n2.add_pod("web", app="web"), n3.add_pod("other")
    cluster.heal()
    wait_open(Dial(web, db, "tcp/80"), Dial(other, web, "tcp/80"))  # a Dial listens by itself
    assert_verdicts(allowed=[Dial(web, db, "tcp/80")], refused=[Dial(other, db, "tcp/80")])


def test_readme_shows_this_test(request):
    page = pathlib.Path(SOURCE, "test/README.md").read_text("utf-8")
    example = page.split("```python\n")[1].split("```")[0]
    for paragraph in example.split("\n\n\n"):
        assert paragraph in request.path.read_text("utf-8")
