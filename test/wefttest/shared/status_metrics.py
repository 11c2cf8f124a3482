# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/status/test_metrics.py."""


from wefttest import NotYet, wait_until

OPEN = "--metrics-address=0.0.0.0:6786"
GET = """import socket, sys
s = socket.create_connection((sys.argv[1], int(sys.argv[2])))
s.sendall(f"GET {sys.argv[3]} HTTP/1.0\\r\\nHost: {sys.argv[4]}\\r\\n\\r\\n".encode())
sys.stdout.buffer.write(s.makefile("rb").read())
"""


def get(place, address, port, path, host="weft.example"):
    """(status, body); status 0 if nobody answers."""
    answer = place.run("python3", "-IS", "-c", GET, address, port, path, host, check=False).stdout
    head, _, body = answer.partition("\n\n")
    return int(head.split()[1]) if head else 0, body


def scrape(cluster, node):
    text = get(cluster.router, node.address, 6786, "/metrics")[1]
    rows = [line.rsplit(" ", 1) for line in text.splitlines() if line[0] != "#"]
    assert len(dict(rows)) == len(rows), "the number of different series"
    return {series.replace('"', ""): float(value) for series, value in rows}


def wait_samples(cluster, node, want):
    """A value of `want` is a number, or a function that judges one."""
    def seen():
        have = scrape(cluster, node)
        wrong = {series: have.get(series) for series, value in want.items() if series not in have
                 or not (value(have[series]) if callable(value) else value == have[series])}
        return NotYet(f"{wrong}") if wrong else have
    return wait_until(seen, 40, f"the metrics of {node.name}", [node.agent.process], 0.5)
