# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/diag/test_trace.py."""

import contextlib
import json
import socket
import subprocess

from wefttest import NotYet, wait_until
from wefttest.traffic import new_socket

CODES = {"arrives": 0, "unknown": 1, "dropped": 3}
PATIENCE_S = 60
TCP_IN_TUNNEL = "udp dport 6785 @th,312,8 6 drop"


def begin(node, *words):
    return node.popen("weftctl", "trace", *words, text=True, stdout=subprocess.PIPE,
                      stderr=subprocess.PIPE)


def run_once(node, words, traffic):
    """`traffic` is a pod, an address and perhaps a port. Each datagram begins a flow."""
    with begin(node, *words, *["--watch"] * bool(traffic)) as process:
        def is_over():
            if traffic:
                with new_socket(traffic[0], ":" in traffic[1], socket.SOCK_DGRAM) as sock:
                    sock.sendto(b"?", (*traffic[1:], 53)[:2])
            return process.poll() is not None
        wait_until(is_over, PATIENCE_S, "weftctl trace to end")
        return process.returncode, "".join(process.communicate())


def trace(node, words, summary, traffic=None):
    """An agent that is starved for seconds is left out of a trace, which then is repeated."""
    def is_whole():
        code, text = run_once(node, [*words, "-o", "json"], traffic)
        said = json.loads(text) if text.startswith("{") else None
        if not said or "not watched" in text:
            return NotYet(text)
        assert code == CODES[said["verdict"]], f"exit status for {text}"
        unseen = traffic and any("no such packet" in hop["text"] for hop in said["hops"][:2])
        unsure = said["verdict"] == "unknown" and said["summary"] != summary
        return NotYet(text) if unseen or unsure else said
    said = wait_until(is_whole, PATIENCE_S, "a trace in which all nodes take part")
    assert said["summary"] == summary, f"the summary of {json.dumps(said, indent=1)}"
    return said


def must_end(said, node, *words):
    hop = said["hops"][-1]
    assert (hop["node"], hop["result"], said["next_node"]) == (node.name, "dropped", node.name), (
        "the last hop")
    for word in words:
        assert word in f"{hop['text']} {hop['detail']}", f"{word!r} is not in {hop}"


@contextlib.contextmanager
def firewall(node, hook, rules):
    node.nft(f"table inet fw {{ chain gate {{ type filter hook {hook} priority 5; {rules}; }}; }}")
    yield
    node.nft("delete table inet fw")


def follow_hint(said, node, words, traffic):
    """Runs the command as a person would, and the packet arrives."""
    assert said["next_node"] == node.name, f"where to run {said['next']}"
    node.run("sh", "-ec", said["next"])
    trace(traffic[0].node, words, "arrives", traffic)
    print(f"  on {node.name}: {said['next']}")
