# SPDX-License-Identifier: Apache-2.0
"""Runs `weftctl trace`, and the commands that it prints.

`traffic` is a pod, an address and perhaps a port. The pod then sends datagrams there while the
trace watches, and each begins a new flow. Without it, the trace sends its own packet.
"""

import itertools
import json
import subprocess

from wefttest import NotYet, step, wait_until
from wefttest.traffic import udp_socket

EXIT_CODES = {"arrives": 0, "unknown": 1, "dropped": 3}
WAIT_S = 60
TCP_IN_TUNNEL = "udp dport 6785 @th,312,8 6 drop"
# The kernel picks source ports at random, and may pick one that conntrack still remembers. Such a
# datagram continues the old flow, and bypasses the NAT rules that a test has added since.
UNUSED_PORTS = itertools.cycle(range(20000, 30000))


def start_trace(node, *words):
    return node.popen("weftctl", "trace", *words, text=True, stdout=subprocess.PIPE,
                      stderr=subprocess.PIPE)


def trace_once(node, words, traffic=None):
    """Returns the exit code and the output."""
    with start_trace(node, *words, *(["--watch"] if traffic else [])) as process:
        def has_ended():
            if traffic:
                pod, address, port = (*traffic, 53)[:3]
                with udp_socket(pod, address) as sock:
                    sock.bind(("", next(UNUSED_PORTS)))
                    sock.sendto(b"?", (address, port))
            return process.poll() is not None
        wait_until(has_ended, WAIT_S, "weftctl trace to end")
        return process.returncode, "".join(process.communicate())


def trace(node, words, verdict, traffic=None, next_command=None):
    """Asserts the verdict, and returns the JSON. An agent that is starved for seconds is left out
    of a trace, which is then repeated. Such a trace may be "unknown", so a test that expects this
    verdict tells its reason by `next_command`."""
    assert verdict in EXIT_CODES and (verdict == "unknown") == bool(next_command)

    def complete_report():
        code, text = trace_once(node, [*words, "-o", "json"], traffic)
        if not text.startswith("{"):
            return NotYet(text)
        report = json.loads(text)
        assert code == EXIT_CODES[report["verdict"]], text
        expects_packet = traffic or verdict != "unknown"
        if expects_packet and any(hop["result"] == "unknown" for hop in report["hops"][:2]):
            return NotYet(text)
        commands = (report["next"], (report["answer"] or {}).get("next"))
        if report["verdict"] == "unknown" and not (next_command and next_command in commands):
            return NotYet(text)
        return report
    report = wait_until(complete_report, WAIT_S, "a trace in which all nodes take part")
    assert report["verdict"] == verdict, json.dumps(report, indent=1)
    return report


def assert_dropped_at(report, node, *values):
    """The last hop is a drop on this node, and names these values."""
    hop = report["hops"][-1]
    assert (hop["node"], hop["result"], report["next_node"]) == (node.name, "dropped", node.name)
    for value in values:
        assert value in f"{hop['text']} {hop['detail']}"


def assert_hint_works(report, node, words, traffic):
    """The packet is dropped on this node, and arrives after the printed command has run there."""
    assert_dropped_at(report, node)
    step(f"{node.name}# {report['next']}")
    node.run("sh", "-ec", report["next"])
    trace(traffic[0].node, words, "arrives", traffic)
