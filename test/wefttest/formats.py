# SPDX-License-Identifier: Apache-2.0
"""What test/formats/freeze and the tests of its samples share: where the samples are, and how
they are recorded."""

import json
import pathlib
import re
import shutil
import subprocess

from wefttest import SOURCE, Cluster, access, build_directory, flows, metrics, names
from wefttest.policies import load_policies, pods, policy, port, rule
from wefttest.traffic import Dial, wait_open

HOME = pathlib.Path(SOURCE, "test/formats")
COMMANDS = ("status", "status --all", "peers", "names", "pods", "pods --all", "events", "doctor",
            "test", "trace web db 80", "who db", "token", "token list", "policy", "policy show",
            "policy explain web db 80", "flows", "client list", "route list", "multicast list",
            "config", "set", "ipam", "leader", "version", "who nobody", "publish list", "page")


def frozen():
    """The directory of each frozen version, oldest first."""
    return sorted(HOME.glob("[0-9]*"), key=lambda path: [*map(int, path.name.split("."))])


def wire_samples(verb, lines=""):
    return subprocess.check_output([f"{build_directory()}/test/formats/wire_samples", verb],
                                   input=lines, text=True)


def fields(proto):
    """Lists the fields and enum values of a .proto file, such as "Endpoint: uint32 port = 2"."""
    found, scopes = set(), []
    for words, end in re.findall(r"([^{};]*)([{};])", re.sub("//.*", "", proto.read_text())):
        if end == "{":
            scopes.append(words.split()[-1])
        elif end == "}":
            scopes.pop()
        elif "=" in words and scopes:
            found.add(f"{'.'.join(scopes)}: {' '.join(words.split())}")
    return found


def run_application(cluster):
    """Gives the commands something to report."""
    n1, n2 = cluster.nodes
    web, db = names.add_container(n1, "web", "shop"), names.add_container(n2, "db", "shop")
    flows.start_recording(cluster.nodes)
    wait_open(Dial(web, db, "tcp/80"))
    n1.agent.wait_status(lambda report: report["flows"], "the flow", "flows")


def answer(cluster, command):
    return json.loads(cluster.nodes[0].weftctl(*command.split(), "-o", "json", check=False).stdout)


def metric_names(cluster):
    return {line.removeprefix("# TYPE ") for line in
            metrics.fetch(cluster, cluster.nodes[0]).splitlines() if line.startswith("# TYPE ")}


def create_state(cluster):
    n1, n2 = cluster.nodes
    for node in cluster.nodes:
        node.install(f"WEFT_METRICS_ADDRESS={metrics.OPEN.partition('=')[2]}",
                     f"WEFT_NODE_IP={node.address}", "WEFT_NAMES=on")
    n1.enrol("init", n1.address)
    n2.enrol(*n1.invitation())
    run_application(cluster)
    load_policies([n1], [policy("http", {}, [rule([pods()], [port(80)])], ns="default")])
    for command in ("promote n2", "route add 192.168.1.0/24 via n2 --network shop",
                    "publish 443,8000-8001:9000/udp db --network shop via n1",
                    "route add default --network blog",
                    "multicast on --network shop", "ledger save /tmp/ledger"):
        access.offer(n1, [n2], *command.split())


def write_samples(cluster, out):
    answers = {command: answer(cluster, command) for command in COMMANDS}
    (out / "weftctl.json").write_text(json.dumps(answers, indent=1) + "\n")
    (out / "metrics").write_text("\n".join(sorted(metric_names(cluster))) + "\n")
    for node in cluster.nodes:
        node.agent.stop()
        (node.state_directory / "lock").unlink()
        shutil.copytree(node.state_directory.parent, out / node.name)
    lines = wire_samples("write")
    for kind, path in (("pods-log", "/run/weft/pods.log"), ("flows", "/var/lib/weft/flows"),
                       ("saved-ledger", "/tmp/ledger")):
        lines += f"{kind} 0 {pathlib.Path(cluster.nodes[0].root(path)).read_bytes().hex()}\n"
    (out / "wire.txt").write_text(lines)
    for path in pathlib.Path(SOURCE, "proto").glob("*.proto"):
        (out / f"{path.stem}-fields").write_text("\n".join(sorted(fields(path))) + "\n")


def record(out):
    """Fills this directory with samples of this build's formats."""
    with Cluster(2, start=False) as cluster:
        create_state(cluster)
        write_samples(cluster, out)
