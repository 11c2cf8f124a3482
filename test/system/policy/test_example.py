# SPDX-License-Identifier: Apache-2.0
"""The example of test/README.md."""

import pathlib

import pytest

from wefttest import SOURCE
from wefttest.policies import load_policies, pods, policy, rule
from wefttest.traffic import Dial, assert_verdicts, wait_open

pytestmark = pytest.mark.cores(0.25)


def test_only_web_reaches_db(cluster):                      # three nodes, ready and connected
    n1, n2, _ = cluster.nodes
    web, db = n1.add_pod("web", app="web"), n2.add_pod("db", app="db")
    load_policies(cluster.nodes, [policy("db", {"app": "db"}, ingress=[rule([pods(app="web")])])])
    wait_open(Dial(web, db, "tcp/80"))
    assert_verdicts(allowed=[Dial(web, db)], refused=[Dial(n1.add_pod("other"), db)])


def test_readme_shows_this_test(request):
    page = pathlib.Path(SOURCE, "test/README.md").read_text("utf-8")
    example = page.split("```python\n")[1].split("```")[0]
    for paragraph in example.split("\n\n\n"):
        assert paragraph in request.path.read_text("utf-8")
