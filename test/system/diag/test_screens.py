# SPDX-License-Identifier: Apache-2.0
"""weftctl's screens with a cloud's node names and IPv6: their size, `config`, `pods --all`, and the
verbs that go on watching."""

import contextlib
import json
import re
import subprocess

import pytest

from wefttest import RigError, dual
from wefttest.layout import CONF, SECRET
from wefttest.policies import policy

pytestmark = pytest.mark.cores(0.1)

NAMES = ("ip-10-0-143-201.eu-central-1.compute.internal",
         "gke-production-europe-default-pool-5f2b8c1d-x7k2",
         "gke-production-europe-default-pool-5f2b8c1d-9qzw")
POD = "kube-prometheus-stack-kube-state-metrics-7d9c6b5f48-"
SCREENS = ("status", "status -v", "status --all", "peers", "peers -v", "pods", "pods --all",
           "events", "events --all", "doctor -v", "test {node}", "trace {pod}1 {pod}2 -v",
           "test", "who {pod}2", "policy", "policy list", "policy explain {pod}1 {pod}2 80",
           "config", "set", "reload", "secret", "ipam", "leader", "version", "help", "names",
           "client list", "route list", "publish list", "multicast list", "flows", "page",
           "help --all", "forget nobody-{node}{node}")
# These print one sentence, or a command to paste.
CHANGING = {"init", "token", "join", "leave", "attach", "detach", "rotate-key", "range", "ledger",
            "promote", "demote", "recover", "agree"}


@pytest.fixture(scope="module")
def cluster():
    """Settings come from all sources. 48 blocks are more than one page of `pods --all`."""
    with dual.DualCluster(3, ipv6_lan=True, start=False) as made:
        for node, name in zip(made.nodes, NAMES):
            node.run("tee", CONF, stdin="WEFT_BLOCKS=16\nWEFT_LOG_LEVEL=info\nWEFT_NAME=overruled")
            node.agent.env.update(WEFT_BLOCKS="2", WEFT_BE_RELAY="off", WEFT_RANGE="10.32.0.0/13")
            node.sysctl(dual.FORWARDING, 1)
            made.start_agent(node, (*dual.FLAGS, "--name", name, "--conf", CONF))
        for node in made.nodes:
            node.agent.wait_ready()
        for node in made.nodes:
            pod = node.pod("a")
            pod.address = node.weftctl_json("attach", pod.name, "--id", f"{POD}{node.number}")["ip"]
        first = made.nodes[0]
        first.weftctl("policy", "apply", "--prune", "-", stdin=json.dumps(
            policy(POD + "ingress", {"app.kubernetes.io/name": POD + "x"}, [], [])))
        first.agent.wait_status(lambda answer: len(answer["pods"]) == 3, "the pods of all nodes",
                                "pods", "--all")
        first.weftctl("status", "--wait", 60, timeout_s=90)
        yield made


def on_terminal(node, words):
    command = f"stty cols 80; NO_COLOR=1 weftctl {words}"
    return node.run("script", "-qc", command, "/dev/null", check=False, timeout_s=120).stdout


def long_lines(text):
    return [line for line in text.splitlines() if len(line) > 80]


def test_pods_of_all_nodes_are_listed(cluster):
    rows = cluster.nodes[0].weftctl_json("pods", "--all")["pods"]
    assert sorted(rows, key=lambda row: row["pod"]) == [
        {"ip": node.pods["a"].address, "pod": f"{POD}{node.number}", "node": name}
        for node, name in zip(cluster.nodes, NAMES)]


def test_route_fits_80_columns(cluster):
    node, prefix = cluster.nodes[0], "2001:db8:1234:5678::/64"
    node.weftctl("route", "add", prefix, "via", ",".join(NAMES[1:]), "--namespace=monitoring,shop")
    text = on_terminal(node, "route list") + on_terminal(node, "status")
    node.weftctl("route", "remove", prefix)
    assert long_lines(text) == []


def test_published_ports_fit_80_columns(cluster):
    node, ports = cluster.nodes[0], "25,443,8000-8010:9000,25565/udp"
    text = on_terminal(node, f"publish {ports} app.kubernetes.io/name=kube-state-metrics "
                       f"--namespace=monitoring via {NAMES[1]},{NAMES[2]}")
    text += on_terminal(node, "publish list") + on_terminal(node, "status")
    node.weftctl("publish", "remove", ports)
    assert long_lines(text) == []


def test_no_verb_is_left_out(cluster):
    offered = cluster.nodes[0].weftctl("--complete", "").splitlines()
    assert ({words.split()[0] for words in SCREENS} | CHANGING ==
            {line.split("\t")[0] for line in offered})


@pytest.mark.parametrize("words", SCREENS)
def test_screen_fits_80_columns(cluster, words):
    text = on_terminal(cluster.nodes[0], words.format(node=NAMES[1], pod=POD))
    assert text
    assert long_lines(text) == []


def test_help_of_each_verb_fits_80_columns(cluster):
    node = cluster.nodes[0]
    listed = node.weftctl("help", "--all").split("Options")[0]
    verbs = re.findall(r"(?m)^  ([a-z-]+(?: [a-z]+)?) ", listed)
    assert "status" in verbs
    for verb in verbs:
        assert long_lines(node.weftctl("help", *verb.split())) == []


def test_healthy_status_is_short(cluster):
    node = cluster.nodes[0]
    verdict = node.agent.wait_code("well")["verdict"]
    text = on_terminal(node, "status")
    assert text.startswith(verdict)
    assert text.count("\n") <= 8


@pytest.mark.parametrize("words", ["peers", "status --all", "pods --all"])
def test_shortened_names_still_differ(cluster, words):
    text = on_terminal(cluster.nodes[0], words)
    assert [part for part in ("143-201", "x7k2", "9qzw") if part not in text] == []


def test_connections_are_no_events(cluster):
    assert "dialled" not in cluster.nodes[0].weftctl("events")


@contextlib.contextmanager
def watching(node, *words):
    with node.popen("weftctl", *words, stdout=subprocess.PIPE) as process:
        try:
            yield process.stdout
            process.stdout.close()
            process.wait(30)  # It ends with its reader.
        finally:
            process.kill()


def read_until(pipe, value):
    lines = []
    for line in pipe:
        lines.append(line.decode())
        if value in lines[-1]:
            return lines
    raise RigError(f"the output ended without '{value}': {lines}")


def test_watching_goes_on_across_a_restart(cluster):
    """The event of a reload names the file."""
    node = cluster.nodes[1]
    with (watching(node, "status", "--watch") as status,
          watching(node, "events", "-f", "-o", "json") as events):
        read_until(status, "1 container here")
        oldest = json.loads(events.readline())["text"]
        for count in (1, 2):
            node.weftctl("reload")
            lines = read_until(events, CONF)
            assert json.loads(lines[-1])["count"] == count
            assert oldest not in [json.loads(line)["text"] for line in lines]
        node.agent.kill()
        read_until(events, '"code":')
        node.agent.restart()
        node.weftctl("reload")
        read_until(events, CONF)
        node.add_pod("late")
        read_until(status, "2 containers here")


def test_config_names_the_source_of_each_value(cluster):
    n1, n2, n3 = cluster.nodes
    n1.run("tee", "-a", CONF, stdin="\nWEFT_LOG_LEVEL=warn")
    n1.weftctl("set", "max-blocks", "40")
    want = {"WEFT_NAME": (NAMES[0], "flag"), "WEFT_PEER": (f"{n2.address},{n3.address}", "flag"),
            "WEFT_BLOCKS": ("16", "file"), "WEFT_LOG_LEVEL": ("info", "file"),
            "WEFT_BE_RELAY": ("off", "environment"),
            "WEFT_RANGE": ("10.32.0.0/13", "environment"),
            "WEFT_PORT": ("6785", "default"), "WEFT_IFACE": ("eth0", "detected"),
            "max-blocks": ("40", "cluster")}

    def shown():
        config = n1.weftctl_json("config")
        assert n1.run("cat", SECRET).strip() not in str(config)
        return {name: (config[name]["value"], config[name]["from"]) for name in want}
    assert shown() == want
    n1.weftctl("reload")
    n1.weftctl("range", "10.32.0.0/12", "--yes")
    assert shown() == want | {"WEFT_LOG_LEVEL": ("warn", "file"),
                              "WEFT_RANGE": ("10.32.0.0/12", "cluster")}
