# SPDX-License-Identifier: Apache-2.0
"""weftd.conf while the agent runs: `weftctl reload` and SIGHUP apply all changes or none.
test/readme/test_systemd.py has the real systemd."""

import os
import secrets
import signal

import pytest

from wefttest import Cluster, NotYet, doctors, step, wait_until
from wefttest.doctors import CONF, write

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.cores(0.25)]

SECRET = "/etc/weft/secret"
APPLIED = "was read again -> applied "
REFUSED = (  # more lines, and words of the refusal
    ("WEFT_PORT=5", "only a restart changes WEFT_PORT: run 'systemctl restart weftd'"),
    ("WEFT_RANGE=10.64.0.0/12", "WEFT_RANGE cannot move in a cluster: restore it"),
    ("WEFT_RANGE=10.2.0.0/15", "only a restart changes WEFT_RANGE:"),
    ("WEFT_CNI_STATUS=on\nWEFT_PEER=", "only a restart changes WEFT_CNI_STATUS:"),
    ("WEFT_PEER=a b", "WEFT_PEER: expected an address"),
    ("WEFT_PEER='a", f"{CONF}: line 5 has a quote that is not closed"),
    ("WEFT_SECRET_FILE=/etc/weft/none", "/etc/weft/none"),
    ("WEFT_SECRET_FILE=/etc/weft/other\nWEFT_BLOCKS=5", "only a restart changes WEFT_BLOCKS"),
)


def configure(node, text):
    write(node, CONF, f"WEFT_NODE_IP={node.address}\n{text}\n", 0o600)


def reload(node, text):
    configure(node, text)
    node.run("weftctl", "reload")


def must_not_start(node, text, words):
    configure(node, text)
    node.agent.start()
    assert node.agent.process.wait(30) == 1, "the exit status"
    assert words in node.agent.log_text(True), f"'{words}' is not logged"


def start_pair(n1, n2, base, key):
    for node, peer in ((n1, ""), (n2, n1.address)):
        configure(node, f"{base}\nWEFT_PEER={peer}")
        write(node, SECRET, f"{key}\n", 0o600)
        node.agent.start()
    assert n2.agent.wait_ready()["range"] == "10.2.0.0/16", "the range"
    n1.run("weftctl", "doctor", "--bundle", "/tmp/bundle", check=False)
    assert base in doctors.read(n1, "/tmp/bundle"), "doctor does not know the range"
    step("the file alone makes a cluster")


def check_missing_secret(node, key):
    os.unlink(node.root(SECRET))
    node.agent.wait_log("the old keys stay in use")
    assert node.run("weftctl", "reload", check=False).returncode == 1, "without the file"
    wait_keys(node, [2])
    write(node, SECRET, f"{key}\n", 0o600)
    step("the keys stay in use while the secret's file is missing")


def wait_keys(node, nodes_with):
    def have():
        keys = node.agent.status()["keys"]
        return [key["nodes_with"] for key in keys] == nodes_with or NotYet(str(keys))
    wait_until(have, 60, f"keys on {nodes_with} nodes")


def start_under_signals(node):
    """From the moment when the program has blocked it, long before its loop runs."""
    def holds():
        with open(f"/proc/{node.agent.pid}/status", encoding="ascii") as f:
            fields = dict(line.split(":\t", 1) for line in f if ":\t" in line)
        return fields["Name"] == "weftd\n" and int(fields["SigBlk"], 16) & 1

    def answers():
        node.agent.process.send_signal(signal.SIGHUP)
        return node.agent.status()
    node.agent.start()
    wait_until(holds, 30, "weftd to block SIGHUP", [node.agent.process], poll_s=0.001)
    wait_until(answers, 60, "an answer", [node.agent.process])
    node.agent.wait_log("was read again -> no setting has changed")


def check_peers(node, first, base):
    """The resolver waits for a silent server, with the names of an earlier file."""
    os.unlink(node.root("/etc/resolv.conf"))
    write(node, "/etc/resolv.conf", f"nameserver {first.address}\noptions timeout:3 attempts:1\n")
    write(node, "/etc/hosts", f"{first.address} first\n")
    first.nft("table ip dns { chain c { type filter hook input priority 0; udp dport 53 drop; }; }")
    start_under_signals(node)
    for peer in ("slow.example", "slower.example,192.0.2.1", "first"):
        reload(node, f"{base}\nWEFT_PEER={peer}")
    node.agent.wait_ready()
    assert "slow" not in node.agent.log_text().rpartition(APPLIED)[2], "a removed name is in use"

    def targets():
        return str(node.agent.status()["targets"])
    reload(node, f"{base}\nWEFT_PEER=first,192.168.56.99")
    wait_until(lambda: "56.99" in targets(), 60, "the new peer to be dialled")
    reload(node, f"{base}\nWEFT_PEER=first")
    assert "56.99" not in targets(), "the removed peer is still wanted"
    step("a node without peers joins by a reload; another peer comes and goes")


def check_refusals(node, base, key):
    write(node, "/etc/weft/other", f"{key}\n{secrets.token_hex(32)}\n", 0o600)
    for lines, words in REFUSED:
        configure(node, f"{base}\nWEFT_LOG_LEVEL=debug\n{lines}")
        done = node.run("weftctl", "reload", check=False)
        assert done.returncode == 1 and words in done.stderr, f"{lines}: {done}"
        assert "traffic" not in done.stderr, f"a promise that depends on the setting: {done.stderr}"
        status = node.agent.status()
        assert any(words in text for text in status["warnings"]), f"{lines}: {status['warnings']}"
        assert (status["state"], len(status["keys"])) == ("ready", 1), "state and keys"
        assert node.agent.log_text().count(words) == 1, f"lines with '{words}'"
    assert any("reload was refused" in f["fact"] for f in doctors.troubles(node)), (
        "doctor is silent")
    assert " debug " not in node.agent.log_text(), "a refused file was applied in part"
    step(f"{len(REFUSED)} files are refused whole, and log, status and doctor say why")


def check_ignored(node, base):
    for line, words in (("WEFT_POLCY=off", "did you mean WEFT_POLICY?"),
                        ("WEFT_RESET=on", "WEFT_RESET is a command")):
        configure(node, f"{base}\n{line}")
        said = " ".join(node.run("weftctl", "reload").split())
        assert words in said, f"{line}: {said}"
    step("a reload names a line that has no effect")


def check_reset(node):
    write(node, "/tmp/cni/10-weft.conflist", "{}")
    configure(node, "WEFT_CNI_CONF_DIR=/tmp/cni\nWEFT_LOG_LEVEL=loud")
    node.run("weftd", "--reset")
    assert os.listdir(node.root("/tmp/cni")) == [], "what a bare reset leaves"
    step("a bare reset finds the directories in the file, beside a wrong setting")


def check_signal(node, base):
    """Nothing listens on port 9: each retry there is a line of the level debug."""
    configure(node, f"{base},first:9\nWEFT_LOG_LEVEL=debug\nWEFT_SECRET_FILE=/etc/weft/other")
    node.agent.process.send_signal(signal.SIGHUP)
    node.agent.wait_log(f"{APPLIED}WEFT_PEER, WEFT_SECRET_FILE, WEFT_LOG_LEVEL")
    wait_keys(node, [3, 1])
    assert "reload" not in str(node.agent.status()["warnings"]), "the refusal is still shown"
    node.agent.wait_log(" debug ")
    step("SIGHUP applies the log level and another secret file")


def test_reload():
    with Cluster(3, start=False) as rig:
        n1, n2, n3 = rig.nodes
        for node in rig.nodes:
            node.run("sh", "-ec", doctors.OWN_ETC)
            node.agent.env = {"WEFT_CONF": CONF}
        n1.agent.creates = True
        base, key = "WEFT_RANGE=10.2.0.0/16", secrets.token_hex(32)
        start_pair(n1, n2, base, key)
        check_missing_secret(n1, key)
        configure(n3, base)
        write(n3, SECRET, f"{key}\n", 0o600)
        check_peers(n3, n1, base)
        check_refusals(n3, f"{base}\nWEFT_PEER=first", key)
        check_ignored(n3, f"{base}\nWEFT_PEER=first")
        check_signal(n3, f"{base}\nWEFT_PEER=first")
        n3.agent.stop()
        os.unlink(n3.root(SECRET))  # a member needs no peer, and systemd must retry
        must_not_start(n3, base, f"{SECRET} does not exist: copy it")
        write(n3, SECRET, f"{key}\n", 0o600)

        n3.agent.env = {}
        n3.agent.start("--node-ip", n3.address, "--range", "10.2.0.0/16")
        n3.agent.wait_listening()
        n3.agent.process.send_signal(signal.SIGHUP)
        n3.agent.wait_log("started without --conf")
        assert n3.run("weftctl", "reload", check=False).returncode == 1, "without a file"
        n3.agent.stop()
        check_reset(n3)
