# SPDX-License-Identifier: Apache-2.0
"""Whatever another program does to table inet weft is repaired, logged and counted; only the
damaged part is written; and other programs' tables are neither touched nor a reason to read."""

import json
import string
import subprocess

import pytest

from wefttest import Cluster, traffic, wait_until

pytestmark = pytest.mark.cores(0.25)

T = "inet weft"
COMMITS = 1000
THEIR_NAMES = ("ip weft", "inet kube-proxy")
THEIRS = """table ip weft { chain input { type filter hook input priority 0; counter; }; }
table inet kube-proxy {
    set ips { type ipv4_addr; elements = { 192.0.2.1 }; }
    chain services { ip daddr @ips return; }
    chain forward { type filter hook forward priority 0; jump services; }
}
"""
ANY = None
# For each damage: the commands, what the log must name, and the chains that may be written anew.
DAMAGES = {
    "rule-replaced": (f'replace rule {T} from_pods handle $from_pods accept comment "$comment"',
                      "from_pods", ["from_pods"]),
    "rule-deleted": (f"delete rule {T} input handle $input", "chain input", ["input"]),
    "rule-added": (f"insert rule {T} input tcp dport {{ 1, 2 }} accept", "chain input", ["input"]),
    "chain-policy": (f"add chain {T} input {{ policy drop; }}", "policy drop", ["input"]),
    "chain-deleted": (f"flush chain {T} output; delete chain {T} output", "output", ["output"]),
    "chain-priority": (f"""flush chain {T} output; delete chain {T} output
                           add chain {T} output {{ type filter hook output priority 7; }}""",
                       "priority 7", ["output"]),
    "objects-added": (f"""
        add chain {T} a; add chain {T} b; add rule {T} b jump a
        add map {T} m {{ type ipv4_addr : verdict; elements = {{ 192.0.2.1 : jump b }}; }}
        add quota {T} q 1 mbytes; insert rule {T} input ip saddr vmap @m""", "set m ", ["input"]),
    "pod-deleted": (f"delete element {T} pods {{ $veth . $pod }}", "$pod", []),
    "members-flushed": (f"flush set {T} members", "$peer", []),
    "links-flushed": (f"flush set {T} forwarding_enabled", "eth0", []),
    "member-added": (f"add element {T} members {{ 192.0.2.9 }}", "192.0.2.9", []),
    "wildcard-added": (f"add element {T} members {{ * }}", "* ", ANY),
    "long-name": (f"add chain {T} {'x' * 200}", "xxx", ANY),
    "set-type": (f"""flush table {T}; delete set {T} members
                     add set {T} members {{ type ether_addr; }}""", "set members", ANY),
    "counter-deleted": (f"flush table {T}; delete counter {T} drop_spoofed_by_pod", "rule", ANY),
    "dormant": (f"add table {T} {{ flags dormant; }}", "flags 1", ANY),
    "table-deleted": (f"delete table {T}", T, ANY),
}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(2) as made:
        made.attach_pods(1)
        made.wait_connected()
        yield made


@pytest.fixture
def node(cluster):
    """It has new tables of other programs."""
    node = cluster.nodes[1]
    replace_theirs(node)
    return node


def replace_theirs(node):
    node.nft("".join(f"table {name}\ndelete table {name}\n" for name in THEIR_NAMES) + THEIRS)


def objects(node):
    """Our table as {(kind, chain, name or place): (definition, handle)}, without counts."""
    found, places = {}, {}
    for item in node.weft_table():
        (kind, body), = item.items()
        if kind == "metainfo":
            continue
        chain = body.get("chain", body["name"] if kind == "chain" else None)
        places[chain] = places.get(chain, 0) + (kind == "rule")
        key = (kind, chain, places[chain] if kind == "rule" else body["name"])
        handle = body.pop("handle")
        if "timeout" in body.get("flags", ()):
            body.pop("elem", None)  # Traffic fills such a set, and its elements expire.
        body = {name: sorted(map(str, value)) if name == "elem" else value
                for name, value in body.items() if name not in ("packets", "bytes")}
        found[key] = (json.dumps(body, sort_keys=True), handle)
    return found


def theirs(node):
    return [node.run("nft", "-a", "-s", "list", "table", *name.split())
            for name in THEIR_NAMES]


def repairs(node):
    return node.agent.count("kernel", "repairs", "table")


def assert_repaired(node, commands, named, written=ANY):
    before, counted, logged = objects(node), repairs(node), len(node.agent.log_text())
    node.nft(commands)
    wait_until(lambda: repairs(node) > counted, 30, "the repair")
    after = objects(node)
    assert ({key: value[0] for key, value in after.items()} ==
            {key: value[0] for key, value in before.items()})
    if written is not ANY:
        assert {key[1] for key in after if after[key] != before[key]} <= set(written)
    assert named in node.agent.log_text()[logged:]


def reads_during_commits(node):
    """How often the agent reads its table while another program commits, and a pod comes."""
    def reads():
        return node.agent.count("counters", "nft_table_reads")
    before, own = reads(), objects(node)
    lines = "".join(f"add rule inet kube-proxy services tcp dport {n + 1} return\n" if n % 2 else
                    f"add chain inet kube-proxy svc{n}\n" for n in range(COMMITS))
    program = node.popen("nft", "-i", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    with program.stdin:
        program.stdin.write(lines.encode())
    wait_until(lambda: reads() and program.poll() is not None, 120, f"{COMMITS} commits")
    services = node.run("nft", "list", "chain", "inet", "kube-proxy", "services")
    assert services.count("dport") == COMMITS // 2
    node.pod("late").attach().remove()
    wait_until(lambda: reads() and objects(node) == own, 30, "our table to be as before")
    return reads() - before


def test_commits_of_others_cause_no_reading(node):
    if reads_during_commits(node) > 0:  # the audit of each minute may fall into one round
        replace_theirs(node)
        assert reads_during_commits(node) == 0


@pytest.mark.parametrize("damage", DAMAGES)
def test_damage_is_repaired_alone(cluster, node, damage):
    commands, named, written = DAMAGES[damage]
    pod, table, before = node.pods["n2-a"], objects(node), theirs(node)
    first_rule, handle = table["rule", "from_pods", 1]
    values = {"pod": pod.address, "veth": pod.host_end, "peer": cluster.nodes[0].address,
              "from_pods": handle, "comment": json.loads(first_rule)["comment"],
              "input": table["rule", "input", 1][1]}
    assert_repaired(node, *(string.Template(text).substitute(values) for text in (commands, named)),
                    written)
    assert theirs(node) == before


def test_flushed_table_keeps_its_sets_and_counters(node):
    assert_repaired(node, f"flush table {T}", "rule", {key[1] for key in objects(node)} - {None})


def test_reload_without_our_table_is_repaired(node):
    assert_repaired(node, f"flush ruleset\n{THEIRS}", T)


@pytest.mark.parametrize("first", [pytest.param("flush ruleset", id="as-nftables.service"),
                                   pytest.param("", id="each-rule-twice")])
def test_reload_of_a_saved_ruleset_is_repaired(node, first):
    assert_repaired(node, f"{first}\n{node.run('nft', 'list', 'ruleset')}", "chain")


def test_pods_work_after_the_repairs(cluster):
    pods = [node.pods[f"{node.name}-a"] for node in cluster.nodes]
    traffic.assert_all_answer(traffic.matrix(cluster, pods))
