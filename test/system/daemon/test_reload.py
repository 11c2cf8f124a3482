# SPDX-License-Identifier: Apache-2.0
"""weftd.conf while the agent runs: `weftctl reload` and SIGHUP apply all changes or none.
install/test_systemd.py has the real systemd."""

import os
import signal

import pytest

from wefttest import Cluster, doctors, wait_until
from wefttest.doctors import CONF, write

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.cores(0.15)]

SECRET, OTHER_SECRET = "/etc/weft/secret", "/etc/weft/other"
KEY, OTHER_KEY = "1a" * 32, "2b" * 32
RANGE = "10.2.0.0/16"
PEER = "WEFT_PEER=first"


def configure(node, *lines):
    text = "\n".join((f"WEFT_NODE_IP={node.address}", f"WEFT_RANGE={RANGE}", *lines, ""))
    write(node, CONF, text, 0o600)


def reload(node, *lines):
    configure(node, *lines)
    return node.weftctl("reload")


def write_secret(node):
    write(node, SECRET, f"{KEY}\n", 0o600)


def wait_keys(node, *nodes_with):
    node.agent.wait_status(lambda status: tuple(key["nodes_with"] for key in status["keys"]) ==
                           nodes_with, f"keys on {nodes_with} nodes")


@pytest.fixture(scope="module")
def cluster():
    """The agents have no flags, and are not started."""
    with Cluster(3, start=False) as made:
        for node in made.nodes:
            node.run("sh", "-ec", doctors.OWN_ETC)
            node.agent.env = {"WEFT_CONF": CONF}
            configure(node)
            write_secret(node)
            write(node, OTHER_SECRET, f"{KEY}\n{OTHER_KEY}\n", 0o600)
        made.nodes[0].agent.creates = True
        yield made


def test_file_alone_makes_a_cluster(cluster):
    n1, n2, _ = cluster.nodes
    configure(n1, "WEFT_PEER=")
    n1.agent.start()
    configure(n2, f"WEFT_PEER={n1.address}")
    assert n2.agent.restart()["range"] == RANGE
    n1.weftctl("doctor", "--bundle", "/tmp/bundle", check=False)
    assert f"WEFT_RANGE={RANGE}" in doctors.read(n1, "/tmp/bundle")


def test_keys_stay_in_use_while_their_file_is_missing(cluster):
    n1 = cluster.nodes[0]
    os.unlink(n1.root(SECRET))
    wait_until(lambda: SECRET in str(n1.agent.messages("warn", "err")), 60, "a line in the log")
    assert SECRET in n1.weftctl_refusal("reload")
    wait_keys(n1, 2)
    write_secret(n1)


def test_sighup_during_the_start_is_harmless(cluster, screen):
    """From the moment when the program has blocked it, long before its loop runs."""
    n1, _, n3 = cluster.nodes
    agent = n3.agent
    os.unlink(n3.root("/etc/resolv.conf"))  # for the next test
    write(n3, "/etc/resolv.conf", f"nameserver {n1.address}\noptions timeout:3 attempts:1\n")
    write(n3, "/etc/hosts", f"{n1.address} first\n")

    def blocks_sighup():
        with open(f"/proc/{agent.pid}/status", encoding="ascii") as f:
            fields = dict(line.split(":\t", 1) for line in f if ":\t" in line)
        return fields["Name"] == "weftd\n" and int(fields["SigBlk"], 16) & 1

    def answers_after_sighup():
        agent.process.send_signal(signal.SIGHUP)
        return agent.status()
    agent.start()
    wait_until(blocks_sighup, 30, "weftd to block SIGHUP", [agent.process], poll_s=0.001)
    wait_until(answers_after_sighup, 60, "an answer", [agent.process])
    screen(wait_until(lambda: [line for line in agent.messages() if line.startswith(CONF)], 30,
                      "a reload")[-1])


def test_node_without_peers_joins_by_a_reload(cluster):
    """Meanwhile the resolver waits for a silent server, with the names of an earlier file."""
    n1, _, n3 = cluster.nodes
    n1.nft("table ip dns { chain c { type filter hook input priority 0; udp dport 53 drop; }; }")
    for peers in ("slow.example", "slower.example,192.0.2.1", "first"):
        reload(n3, f"WEFT_PEER={peers}")
    n3.agent.wait_ready()
    assert ".example" not in n3.agent.log_text().rpartition(CONF)[2], "a removed name is in use"


def test_peer_comes_and_goes(cluster):
    n3, absent = cluster.nodes[2], "192.168.56.99"
    reload(n3, f"{PEER},{absent}")
    n3.agent.wait_status(lambda status: absent in str(status["targets"]), "the new peer")
    reload(n3, PEER)
    assert absent not in str(n3.agent.status()["targets"])


@pytest.mark.parametrize("lines", [
    pytest.param(["WEFT_PORT=5"], id="needs a restart"),
    pytest.param(["WEFT_RANGE=10.64.0.0/12"], id="moved range"),
    pytest.param(["WEFT_RANGE=10.2.0.0/15"], id="larger range"),
    pytest.param(["WEFT_CNI_STATUS=on", "WEFT_PEER="], id="beside a new peer"),
    pytest.param([f"WEFT_SECRET_FILE={OTHER_SECRET}", "WEFT_PORT=5"], id="beside a new key"),
    pytest.param(["WEFT_PEER=a b"], id="wrong value"),
    pytest.param(["WEFT_PEER='a"], id="open quote"),
    pytest.param(["WEFT_SECRET_FILE=/etc/weft/none"], id="missing secret")])
def test_wrong_file_is_refused_whole(cluster, screen, lines):
    n3 = cluster.nodes[2]
    errors = len(n3.agent.messages("err"))
    configure(n3, PEER, "WEFT_LOG_LEVEL=debug", *lines)
    refusal = n3.weftctl_refusal("reload")
    status = n3.agent.status()
    logged, = n3.agent.messages("err")[errors:]
    screen(f"{refusal}status: {status['warnings'][0]['text']}\nlog: {logged}")
    assert (status["state"], len(status["keys"])) == ("ready", 1)
    assert n3.agent.messages("debug") == []


def test_doctor_repeats_the_refusal(cluster):
    assert any("reload" in finding["what"] for finding in doctors.troubles(cluster.nodes[2]))


@pytest.mark.parametrize("line", ["WEFT_POLCY=off", "WEFT_RESET=on"])
def test_reload_names_a_line_without_effect(cluster, screen, line):
    screen(reload(cluster.nodes[2], PEER, line))


def test_sighup_applies_peers_keys_and_log_level(cluster, screen):
    """Nothing listens on port 9: each retry there is a line of the level debug."""
    n3 = cluster.nodes[2]
    configure(n3, f"{PEER},first:9", "WEFT_LOG_LEVEL=debug", f"WEFT_SECRET_FILE={OTHER_SECRET}")
    n3.agent.process.send_signal(signal.SIGHUP)
    wait_keys(n3, 3, 1)
    screen("\n".join(line for line in n3.agent.messages() if "WEFT_LOG_LEVEL" in line))
    assert n3.agent.warnings("reload") == []
    wait_until(lambda: n3.agent.messages("debug"), 60, "a line of the level debug")


def test_member_without_its_secret_fails_so_that_systemd_retries(cluster):
    n3 = cluster.nodes[2]
    n3.agent.stop()
    os.unlink(n3.root(SECRET))
    configure(n3)
    n3.agent.start()
    assert n3.agent.process.wait(30) == 1
    assert SECRET in n3.agent.messages("err")[-1]
    write_secret(n3)


def test_agent_without_a_file_refuses_to_reload(cluster):
    n3 = cluster.nodes[2]
    n3.agent.env = {}
    n3.agent.restart("--node-ip", n3.address, "--range", RANGE, ready=False)
    n3.agent.process.send_signal(signal.SIGHUP)
    n3.agent.wait_log("--conf")
    assert "--conf" in n3.weftctl_refusal("reload")
    n3.agent.stop()


def test_bare_reset_reads_the_file_in_spite_of_a_wrong_setting(cluster):
    n3 = cluster.nodes[2]
    write(n3, "/tmp/cni/10-weft.conflist", "{}")
    write(n3, CONF, "WEFT_CNI_CONF_DIR=/tmp/cni\nWEFT_LOG_LEVEL=loud\n", 0o600)
    n3.run("weftd", "--reset")
    assert os.listdir(n3.root("/tmp/cni")) == []
