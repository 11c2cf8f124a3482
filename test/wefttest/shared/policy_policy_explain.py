# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/policy/test_policy_explain.py."""

import json
import socket

from wefttest import traffic


def weftctl(node, *words, code=0, stdin=None):
    done = node.run("weftctl", *words, check=False, stdin=stdin)
    assert done.returncode == code, f"exit status of weftctl {words}: {done.stdout}{done.stderr}"
    if "json" not in words:
        assert [line for line in done.stdout.splitlines() if len(line) > 80] == [], "long lines"
    return done.stdout + done.stderr


def attach(node, name, *options):
    pod = node.pod(name)
    pod.address = json.loads(weftctl(node, "attach", name, "--namespace", "shop", "--label",
                                     f"app={name}", *options, "-o", "json"))["ip"]
    return pod


def send(source, to, ports):
    with traffic.new_socket(source, False, socket.SOCK_DGRAM) as sock:
        sock.setblocking(True)
        for port in ports:
            sock.sendto(b"?", (to.address, port))
