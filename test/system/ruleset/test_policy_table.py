# SPDX-License-Identifier: Apache-2.0
"""The filter in table inet weft, without an agent (filter_test.c). After any changes the table is
as one made from scratch, and nft can load its own listing. Other programs' changes are repaired.
A new process keeps what it cannot know yet. 110,000 elements fit into one transaction."""

import contextlib
import json
import os
import random
import secrets
import subprocess
import tempfile

import pytest

from wefttest import build_directory, is_long, random_seed, step, traffic
from wefttest.place import Space
from wefttest.policies import block, pod, pods, policy, port, rule

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

T = "inet weft"
APPS = "abcd"
ALL_KNOWN = "known 10.32.0.0 1024 1"
PEERS = [pods(app=app) for app in APPS] + [
    pods(), block("0.0.0.0/0", "10.1.0.0/16"), block("192.0.2.0/24", "192.0.2.7/32"),
    block("::/0", "2001:db8::/32"), block("10.32.0.0/16")]
PORTS = [port(80), port(53, "UDP"), port(7, "SCTP", endPort=9), port("http"), {"protocol": "UDP"}]


class Table(contextlib.AbstractContextManager):
    """A network namespace, and one process after another in it."""

    def __init__(self):
        self.space = Space("table", f"weft-{secrets.token_hex(4)}-table",
                           'mount -t tmpfs "$0" /mnt')
        self.log, self.process = tempfile.TemporaryFile(), None
        self.start()

    def __exit__(self, kind, *_):
        if kind is None:
            self.stop()
        else:
            print(self.said()[-3000:])
        self.space.destroy()

    def stop(self):
        self.process.stdin.close()
        assert self.process.wait() == 0, f"the end of filter_test ({self.said()[-3000:]})"

    def start(self):
        if self.process:
            self.stop()
        self.process = self.space.popen(
            os.path.join(build_directory(), "test/drivers/filter_test"), stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, stderr=self.log)

    def said(self):
        return os.pread(self.log.fileno(), 1 << 24, 0).decode()

    def ask(self, *orders):
        self.process.stdin.write("".join(f"{order}\n" for order in orders).encode())
        self.process.stdin.flush()
        return json.loads(traffic.wait_line(self.process, 60, "filter_test"))

    def do(self, *orders):
        report = self.ask(*orders)
        assert report["error"] == "", f"the result of '{orders[-1]}'"
        return report

    def change(self, *orders):
        """No transaction may be rejected: then the table would be read."""
        report = self.do(*orders, "lend", "pass")
        assert (report["read"], report["repaired"]) == (0, 0), f"readings, repairs: {orders}"
        return report

    def listing(self):
        """{(kind, name): definition}, without handles and counts."""
        found = {}
        for item in self.space.json("nft", "-j", "list", "ruleset")["nftables"][1:]:
            (kind, body), = item.items()
            body = {key: sorted(map(str, value)) if key == "elem" else value
                    for key, value in body.items() if key not in ("handle", "packets", "bytes")}
            found.setdefault((kind, body.get("chain") or body["name"]), []).append(body)
        return found

    def must_be(self, wanted, what):
        have = self.listing()
        for key in sorted({*have, *wanted}):
            assert have.get(key) == wanted.get(key), f"{key} {what}"

    def isolated(self):
        """The host veths with a chain for ingress."""
        elements = self.listing().get(("map", "ingress_policy"), [{}])[0].get("elem", [])
        return [element.split("'")[1] for element in elements if "goto" in element]

    def named(self, kind, role):
        return min(name for k, name in self.listing()
                   if k == kind and name[:-17] == role)


def put(*arguments, **more):
    return f"put {json.dumps(policy(*arguments, **more))}"


def local(number, app, held=0):
    return f"local wf{number} 10.32.0.{number} {held} {json.dumps(pod(app=app)) if app else '-'}"


def remote(address, app, count=1):
    return f"remote {address} {count} {json.dumps(pod(app=app)) if app else '-'}"


def random_fact(rng):
    """Returns what it is about, and the order."""
    def rules():
        return rng.choice([None, [rule(rng.sample(PEERS, rng.randrange(3)),
                                       rng.sample(PORTS, rng.randrange(3)))
                                  for _ in range(rng.randrange(3))]])
    what, number, app = rng.randrange(3), rng.randint(1, 4), rng.choice([*APPS, None])
    if what == 0:
        order = put(f"p{number}", {"app": rng.choice(APPS)}, rules() or [], rules())
        return (what, number), order if app else order.replace("put", "gone", 1)
    return (what, number), local(number, app) if what == 1 else remote(f"10.32.1.{number}", app)


def check_random(rng, rounds):
    facts = {}
    with Table() as table:
        table.do(ALL_KNOWN, "lend", "pass")
        bare = table.listing()
        for _ in range(rounds):
            for _ in range(8):
                new = [random_fact(rng) for _ in range(rng.randint(1, 3))]
                facts.update(new)
                table.change(*(line for _, order in new
                               for line in (order, "lend")[:rng.randint(1, 2)]))
            with Table() as fresh:
                fresh.do(ALL_KNOWN, *facts.values(), "lend", "pass")
                table.must_be(fresh.listing(), "after changes and from scratch")
            assert table.do("audit")["sent"] == 0, "messages of an audit"
        table.change(*(local(number, None) for number in range(1, 5)))
        table.must_be(bare, "without pods")
        assert table.said() == "", "the log"
    step(f"{8 * rounds} random changes gave the table that a new process makes")


POLICIES = [put("in", {"app": "a"}, [rule(PEERS, PORTS)]),
            put("out", {"app": "b"}, None, [rule(PEERS[:1], PORTS), rule(PEERS[5:], PORTS[:1])])]
REMOTE = [remote("10.32.1.1", "a", 2), remote("10.32.2.1", "a", 2)]


def own(held):
    return [local(1, "a", held), local(2, "b", held), local(3, "c", held)]


def check_repairs(table, whole):
    chain, peers = table.named("chain", "ingress"), table.named("set", "named_ports")
    ranges, counter = table.named("set", "ip_blocks"), table.named("counter", "refused")
    saved = table.space.run("nft", "list", "ruleset")
    table.space.run("nft", "-c", "-f", "-", stdin=saved)
    first = next(item["rule"] for item in table.space.json(
        "nft", "-j", "list", "chain", *T.split(), chain)["nftables"] if "rule" in item)
    for deed in (
            f'replace rule {T} {chain} handle {first["handle"]} accept '
            f'comment "{first["comment"]}"',
            f"flush chain {T} {chain}", f"insert rule {T} {chain} accept",
            f"flush chain {T} policy_forward", f"flush chain {T} policy_exceptions",
            f"flush set {T} {peers}", f"add element {T} {peers} {{ 10.32.1.9 . 80 }}",
            f"flush set {T} {ranges}", f"flush map {T} ingress_policy",
            f"delete element {T} ingress_policy {{ wf1 }}\n"
            f"add element {T} ingress_policy {{ wf1 : accept }}",
            f"add element {T} egress_policy {{ wf9 : return }}",
            f"flush map {T} ingress_policy\ndelete chain {T} {chain}",
            f"flush table {T}\ndelete set {T} {peers}\ndelete counter {T} {counter}",
            f"flush table {T}\ndelete set {T} {peers}\nadd set {T} {peers} {{ type ether_addr; }}",
            f"add chain {T} egress_{'1' * 16}\n"
            f"add set {T} selected_pods_{'1' * 16} {{ type ipv4_addr; }}",
            f"add table {T} {{ flags dormant; }}", f"delete table {T}",
            f"flush ruleset\n{saved}"):
        table.space.nft(deed)
        assert table.do("pass")["repaired"] > 0, f"no repair is counted after '{deed[:200]}'"
        table.must_be(whole, f"after '{deed[:200]}'")
    step("nft can load its listing; each change by another program was repaired")


def check_restart(table, whole):
    def elements():
        return str([body for (kind, _), body in table.listing().items() if kind == "set"])
    table.start()
    assert table.do(*own(1), "pass")["sent"] == 0, "messages before the first filter"
    assert table.change()["sent"] == 0, "messages for held pods without policies"
    table.space.nft(f"flush map {T} ingress_policy\n"
                    f"flush set {T} {table.named('set', 'named_ports')}")
    table.do("pass")
    table.must_be(whole, "of held pods after a repair")
    table.space.nft(f"add chain {T} {'x' * 200}")
    assert table.ask("pass")["error"], "a table with held chains was made anew"
    assert table.ask("allow wf3 10.32.0.3")["error"], "an ADD succeeds without its transaction"
    table.space.nft(f"delete chain {T} {'x' * 200}")
    table.do("pass")
    assert table.change(*POLICIES, *own(0))["sent"] == 0, "messages while no block is known"
    table.space.nft(f"delete table {T}")
    table.do("pass")
    table.must_be(whole, "made anew while no block is known")
    table.change(remote("10.32.1.1", "a"), "known 10.32.1.0 1 1")
    assert ([address in elements() for address in ("10.32.1.1", "10.32.1.2", "10.32.2.2")] ==
            [True, False, True]), "elements after one block has become known"
    table.space.nft(f"flush chain {T} {table.named('chain', 'ingress')}\n"
                    f"add table {T} {{ flags dormant; }}")
    table.start()
    table.do("pass")
    assert (table.listing()["map", "ingress_policy"][0]["elem"] ==
            [str([f"wf{n}", {"return": None}]) for n in (2, 3)]), (
        "open host veths in a new table before the first filter")
    step("a new process keeps chains and elements until it knows better")


def check_open_pods():
    """The policies have come while no agent ran, and no block is known."""
    for neighbour in ("c", "b"):  # no filter in the kernel, and one for another pod
        with Table() as table:
            table.do(POLICIES[1], local(1, "a"), local(2, neighbour), "lend", "pass")
            table.do("allow wf1 10.32.0.1")
            table.do("allow wf2 10.32.0.2")
            for _ in range(2):
                table.start()
                table.do("pod wf1 10.32.0.1", "pod wf2 10.32.0.2", *POLICIES, local(1, "a", 1),
                         local(2, neighbour, 1), "lend", "pass")
                assert table.isolated() == [], "held pods that were open, and are isolated"
            table.change(local(1, "a"))
            assert table.isolated() == ["wf1"], "isolated pods after the hold"
            table.space.nft(f"delete table {T}")
            table.start()
            table.do(*POLICIES, local(1, "a", 1), "lend", "pass")
            assert table.isolated() == ["wf1"], "isolated pods after the table was lost"
    step("a held pod stays open if the former process has left it so")


def check_reused_address():
    """wf1 is held, and admits app a by sets that the new process wants, or does not know."""
    def sets_with(address):
        return sorted(name[:-17] for (kind, name), body in table.listing().items()
                      if kind == "set" and name.startswith(("selected_pods", "named_ports"))
                      and address in str(body))
    own_app = put("own", {"app": "a"}, [rule(PEERS[:1], PORTS[:1])], [rule(PEERS[:1], PORTS[3:4])])
    for policies in ([own_app], []):
        with Table() as table:
            table.do(ALL_KNOWN, own_app, *REMOTE, local(1, "a"), local(9, "a"), "lend", "pass")
            table.start()
            table.do(*policies, local(1, "a", 1), "lend", "pass")
            assert sets_with("10.32.0.9") == ["named_ports", "selected_pods"], (
                "sets with the former pod")
            table.do(local(9, "x"), "lend", "allow wf9 10.32.0.9")
            assert sets_with("10.32.0.9") + sets_with("a20:9") == [], "sets with the new pod"
            assert sets_with("10.32.1.1") == ["named_ports", "selected_pods"], (
                "sets with an unknown pod")
    step("a new pod does not inherit the elements that were kept for its address")


def check_without_conntrack():
    with Table() as table:
        table.do(*POLICIES, "pass")
        table.do("no-conntrack", local(3, "c"), "lend", "allow wf3 10.32.0.3")
        for number, app in ((1, "a"), (2, "b")):
            report = table.ask(local(number, app), "lend", f"allow wf{number} 10.32.0.{number}")
            assert "modprobe -a nf_conntrack" in report["error"], f"an isolated pod's ADD: {report}"
        table.do(local(4, "c"), "lend", "allow wf4 10.32.0.4")
    step("without conntrack the ADD of an isolated pod fails, and that of an open one does not")


ADMIN, BASELINE = 0, 2
ALLOW, DENY, PASS = range(3)


def outer(name, tier, action, first):
    rules = [rule([], [port(first, "UDP", endPort=9)])]
    return f"outer {tier} {action} {json.dumps(policy(name, {}, None, rules))}"


KNOCK = """
import os, select, socket, struct
os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])  # the packets stay in order
wire = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
head = bytes([0x45, 0, 0, 28, 0, 0, 0, 0, 64, 17, 0, 0, 10, 32, 0, 1, 192, 0, 2, 1])
head = head[:10] + struct.pack("!H", -sum(struct.unpack("!10H", head)) % 0xffff) + head[12:]
socks = {port: socket.socket(type=socket.SOCK_DGRAM) for port in (5, 6, 7, 8, 9, 1)}
for port, sock in socks.items():
    sock.bind(("192.0.2.1", port))
    wire.sendto(head + struct.pack("!4H", 999, port, 8, 0), ("pod", 0x800, 0, 0, bytes([2] * 6)))
socks[1].settimeout(30)
socks.pop(1).recv(1)
print(sorted(sock.getsockname()[1] for sock in select.select(socks.values(), [], [], 0)[0]))
"""


def passing_ports(table):
    """Of 5 to 9, from pod wf1 to its node. Port 1 is always allowed, and ends the wait."""
    return table.space.json("python3", "-c", KNOCK)


def check_pass():
    """Each rule is for its port and those above. Names give the order within a tier."""
    always = policy("0", {}, None, [rule([], [port(1, "UDP")])])
    tiers = [f"outer {ADMIN} {ALLOW} {json.dumps(always)}", outer("a", ADMIN, PASS, 7),
             outer("b", ADMIN, DENY, 6), outer("c", BASELINE, PASS, 9),
             outer("d", BASELINE, DENY, 8)]
    with Table() as table:
        table.do(ALL_KNOWN, "lend", "pass")
        bare = table.listing()
        table.space.run("ip", "-batch", "-", stdin=(
            "link add wf1 address 02:02:02:02:02:02 type veth peer name pod\nlink set wf1 up\n"
            "link set pod up\naddress add 192.0.2.1 peer 10.32.0.1 dev wf1\n"))
        table.change(*tiers, local(1, "a"))
        assert passing_ports(table) == [5, 7, 9], "ports that pass two tiers"
        table.change(put("p", {}, None, [rule(PEERS[5:6], [port(6, "UDP"), port(8, "UDP")])]))
        assert passing_ports(table) == [8], "ports that pass a NetworkPolicy, too"
        whole, passed = table.listing(), table.named("chain", "egress_after_pass")
        table.space.nft(f"flush table {T}\ndelete chain {T} {passed}")
        table.do("pass")
        table.must_be(whole, "after a repair")
        table.start()
        assert table.do(local(1, "a", 1), "pass")["sent"] == 0, "messages of a new process"
        table.space.nft(f"flush chain {T} {passed}")
        table.do("pass")
        assert "elem" not in table.listing()["map", "egress_policy"][0], "a damaged chain is kept"
        table.change(local(1, None))
        table.must_be(bare, "without pods")
    step("a Pass goes on with the next tier")


def check_size():
    """55 sets of 1,000 pods in two families."""
    with Table() as table:
        report = table.do(
            ALL_KNOWN, *(line for n in range(55) for line in (
                remote(f"10.32.{4 + 4 * n}.0", f"c{n}", 1000), local(n + 1, f"s{n}"),
                put(f"p{n}", {"app": f"s{n}"}, [rule([pods(app=f"c{n}")], [port(80)])], ns="rig"))),
            "lend", "pass")
        sets = [body[0] for (_, name), body in table.listing().items()
                if name.startswith("selected_pods")]
        assert sum(len(body["elem"]) for body in sets) == 110000, "elements"
        one = table.change(remote("10.32.4.1", None))
        assert one["sent"] == 2, "messages for one pod less"
        new = table.do(local(60, "s1"), "lend", "allow wf60 10.32.0.60")
        assert table.change()["sent"] == 0, "messages after an ADD"
        table.space.nft(f"flush chain {T} policy_exceptions")
        assert table.do("pass")["repaired"], "notifications are not heard after a large transaction"
        table.start()
        again = table.do(*(local(n + 1, f"s{n}", 1) for n in range(55)), local(60, "s1", 1), "pass")
        assert again["sent"] == 0, "messages of a new process"
    step(f"CPU time with 110,000 elements: {report['cpu_us']} us to write them, {again['cpu_us']} "
         f"to read them, {one['cpu_us']} for a peer, {new['cpu_us']} for an ADD")


def test_policy_table():
    check_random(random.Random(random_seed()), 200 if is_long() else 5)
    with Table() as table:
        table.do(ALL_KNOWN, *POLICIES, *REMOTE, *own(0), "lend", "pass")
        whole = table.listing()
        check_repairs(table, whole)
        check_restart(table, whole)
    check_open_pods()
    check_reused_address()
    check_without_conntrack()
    check_pass()
    check_size()
