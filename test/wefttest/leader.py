# SPDX-License-Identifier: Apache-2.0
"""What `weftctl leader` shows."""

from wefttest import NotYet, wait_until


def wait_all(nodes, seconds=60, **wanted):
    def shown():
        seen = [node.agent.status("leader") or {} for node in nodes]
        return all(wanted.items() <= one.items() for one in seen) or NotYet(str(seen))
    wait_until(shown, seconds, f"all to show {wanted}", [node.agent.process for node in nodes])


def must_refuse(node, words, *args):
    done = node.run("weftctl", "leader", *args, check=False)
    assert done.returncode == 1 and words in done.stderr, f"leader {args}: {done}"
