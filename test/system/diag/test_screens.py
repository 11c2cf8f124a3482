# SPDX-License-Identifier: Apache-2.0
"""weftctl's screens with a cloud's node names and IPv6: their size, config, pods --all, and the
verbs that go on watching."""

import contextlib
import json
import re
import subprocess

import pytest

from wefttest import NotYet, RigError, dual, wait_until
from wefttest.layout import CONF, SECRET
from wefttest.policies import policy

pytestmark = [pytest.mark.root, pytest.mark.cores(0.25)]

NAMES = ("ip-10-0-143-201.eu-central-1.compute.internal",
         "gke-production-europe-default-pool-5f2b8c1d-x7k2",
         "gke-production-europe-default-pool-5f2b8c1d-9qzw")
POD = "kube-prometheus-stack-kube-state-metrics-7d9c6b5f48-"
SCREENS = ("status", "status -v", "status --all", "peers", "peers -v", "pods", "pods --all",
           "events", "events --all", "doctor -v", f"test {NAMES[1]}", f"trace {POD}1 {POD}2",
           "test", f"who {POD}2", "policy", "policy list", f"policy explain {POD}1 {POD}2 80",
           "config", "set", "reload", "secret", "ipam", "leader", "migrate", "version",
           "help", "forget nobody-" + NAMES[1] * 2)
# These print one sentence, or a command to paste.
CHANGING = {"init", "token", "join", "leave", "attach", "detach", "rotate-key", "range", "ledger"}


class Cloud(dual.DualCluster):
    """48 blocks are more than one page of `pods --all`."""

    def start_agent(self, node, extra=()):
        node.run("tee", CONF, stdin="WEFT_BLOCKS=16\nWEFT_LOG_LEVEL=info\nWEFT_NAME=overruled")
        node.agent.env.update(WEFT_BLOCKS="2", WEFT_BE_RELAY="off", WEFT_RANGE="10.32.0.0/13")
        super().start_agent(node, (*extra, "--name", NAMES[node.number - 1], "--conf", CONF))


def screen(node, words):
    command = f"stty cols 80; NO_COLOR=1 weftctl {words}"
    return node.run("script", "-qc", command, "/dev/null", check=False, timeout_s=120).stdout


def check_sizes(node):
    verbs = {line.split("\t")[0] for line in node.run("weftctl", "--complete", "").splitlines()}
    assert {words.split()[0] for words in SCREENS} | CHANGING == verbs, "the verbs under test"
    node.run("weftctl", "status", "--wait", "60", timeout_s=90)
    shown = {words: screen(node, words) for words in SCREENS}
    print("".join(f"$ weftctl {words}\n{text}" for words, text in shown.items()))
    assert all(shown.values()), "a screen is empty"
    listed = re.findall(r"(?m)^  ([a-z-]+(?: [a-z]+)?) ", shown["help"].split("Options")[0])
    shown |= {f"help {verb}": node.run("weftctl", "help", *verb.split()) for verb in listed}
    assert [(words, line) for words, text in shown.items() for line in text.splitlines()
            if len(line) > 80] == [], "lines above 80 columns"
    assert shown["status"].startswith("all is well") and shown["status"].count("\n") <= 8, "status"
    for words in ("peers", "status --all", "pods --all"):
        assert all(part in shown[words] for part in ("143-201", "x7k2", "9qzw")), (
            f"{words} cuts off what tells the nodes apart")


def check_config(cluster):
    n1, n2, n3 = cluster.nodes
    n1.run("tee", "-a", CONF, stdin="\nWEFT_LOG_LEVEL=warn")
    n1.run("weftctl", "set", "max-blocks", "40")
    want = {"WEFT_NAME": (NAMES[0], "flag"), "WEFT_PEER": (f"{n2.address},{n3.address}", "flag"),
            "WEFT_BLOCKS": ("16", "file"), "WEFT_LOG_LEVEL": ("info", "file"),
            "WEFT_BE_RELAY": ("off", "environment"),
            "WEFT_RANGE": ("10.32.0.0/13", "environment"),
            "WEFT_PORT": ("6785", "default"), "WEFT_IFACE": ("eth0", "detected"),
            "max-blocks": ("40", "cluster")}

    def compare(when):
        have = n1.agent.status("config")
        assert {name: (have[name]["value"], have[name]["from"]) for name in want} == want, when
        assert n1.run("cat", SECRET).strip() not in str(have), "config shows the secret"
    compare("the settings before the reload")
    n1.run("weftctl", "reload")
    n1.run("weftctl", "range", "10.32.0.0/12", "--yes")
    want |= {"WEFT_LOG_LEVEL": ("warn", "file"), "WEFT_RANGE": ("10.32.0.0/12", "cluster")}
    compare("the settings after it")


@contextlib.contextmanager
def watching(node, *words):
    with node.popen("weftctl", *words, stdout=subprocess.PIPE) as process:
        try:
            yield process.stdout
            process.stdout.close()
            process.wait(30)  # It ends with its reader.
        finally:
            process.kill()


def read_until(pipe, words):
    lines = []
    for line in pipe:
        lines.append(line.decode())
        if words in lines[-1]:
            return lines
    raise RigError(f"the output ended without '{words}': {lines}")


def check_watching(node):
    with (watching(node, "status", "--watch") as status,
          watching(node, "events", "-f", "-o", "json") as events):
        read_until(status, "1 here")
        read_until(events, "attached as")
        for count in (1, 2):
            node.run("weftctl", "reload")
            lines = read_until(events, "was read again")
            assert ((json.loads(lines[-1])["count"], "attached as" in str(lines)) ==
                    (count, False)), "the new event, and old ones"
        node.agent.kill()
        read_until(events, '"code":')
        node.agent.start()
        node.agent.wait_ready()
        node.run("weftctl", "reload")
        read_until(events, "was read again")
        node.pod("late").attach()
        read_until(status, "2 here")


def test_screens():
    with Cloud(3, ipv6_lan=True) as cluster:
        n1, n2, _ = cluster.nodes
        want = []
        for node, name in zip(cluster.nodes, NAMES):
            pod = f"{POD}{node.number}"
            ip = node.agent.status("attach", node.pod("a").name, "--id", pod)["ip"]
            want.append({"ip": ip, "pod": pod, "node": name})
        n1.run("weftctl", "policy", "load", "-", stdin=json.dumps(
            policy(POD + "ingress", {"app.kubernetes.io/name": POD + "x"}, [], [])))

        def listed():
            have = sorted(n1.agent.status("pods", "--all")["pods"], key=lambda row: row["pod"])
            return have == want or NotYet(str(have))
        wait_until(listed, 60, "the pods of all nodes")
        check_sizes(n1)
        assert "dialled" not in n1.run("weftctl", "events"), "events about connections"
        check_watching(n2)
        check_config(cluster)
