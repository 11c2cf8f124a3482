# SPDX-License-Identifier: Apache-2.0
"""weftctl migrate clean, against the stand-in for Weave, when things go wrong: it is killed, runs
three times at once beside a stream between Weft's pods, meets what others have tied to Weave's
objects, and lacks rights or sight."""

import fcntl
import os
import signal
import subprocess

import pytest

from wefttest import Cluster, step, traffic, wait_until
from wefttest.doctors import Behind
from wefttest.weave import cleaning, weave_standin
from wefttest.weave.cleaning import COMMAND, clean, must_be, world
from wefttest.weave.weave_standin import BIN_DIR, CONF_DIR, DATABASE, STATE_DIR

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.25),
              pytest.mark.time_limit(900)]

LOG_BYTES = (1, 60, 100, 130, 170, 230, 290)
CONTAINER = "mount -t tmpfs lib /var/lib; export KUBERNETES_SERVICE_HOST=k"


def leave_weave(node):
    weave_standin.Weave([node]).install().stop()


def check_killed(node, before):
    """SIGXFSZ ends it as kill -9 would, at a chosen byte of its log."""
    for size in LOG_BYTES:
        leave_weave(node)
        with open(node.root("/tmp/log"), "wb") as log:
            code = node.popen("prlimit", "--core=0", f"--fsize={size}", *COMMAND,
                              stderr=log).wait()
        assert code == -signal.SIGXFSZ, f"the end of a cleaning with a log of {size} bytes"
        clean(node, 0, "this node is clean")
        must_be(node, before, f"after a kill at byte {size}")


def check_links(node, before):
    leave_weave(node)
    node.ip("link set weave2 master weave")
    clean(node, 1, "(link weave2)")
    clean(node, 0, flags=["--force"])
    must_be(node, before, "after another's link was on the bridge")
    node.ip("link add vethwl0123abcde type veth peer name vethwg0123abcde")
    clean(node, 1, "0123abcde)")
    clean(node, 0, flags=["--force"])
    must_be(node, before, "after a pair of the plugin for Docker")
    node.ip("link add weave type veth peer name vxlan-6784")
    clean(node, 0, "nothing of Weave Net")
    node.ip("link del weave")


def tampered(how):
    return ("strace", "-o", "/dev/null", "-e", f"inject={how}")


def check_uncounted(node, _):
    """The first request to the kernel fails: it is the one for the links."""
    weave = weave_standin.Weave([node]).install()
    weave.attach(node.pod("a"))
    weave.stop()
    clean(Behind(node, "", *tampered("sendto,sendmsg:error=EIO:when=1")), 1, "cannot be counted")
    node.run("test", "-e", f"{CONF_DIR}/10-weave.conflist")


def check_late_pod(node, _):
    """It comes after the count, while the first file is removed."""
    weave = weave_standin.Weave([node]).install()
    weave.stop()
    process = node.popen(*tampered("unlinkat:signal=STOP:when=1"), *COMMAND,
                         stderr=subprocess.PIPE, text=True)
    wait_until(lambda: not os.path.exists(node.root(f"{CONF_DIR}/10-weave.conflist")), 30,
               "the first removal", [process])
    end = weave.host_end(weave.attach(node.pod("late")))
    os.killpg(process.pid, signal.SIGCONT)
    said = process.communicate(timeout=60)[1]
    assert process.returncode == 1 and f"(link {end})" in said, f"with a late pod:\n{said}"
    node.ip(f"link show {end}")
    assert "0.0.0.0/1" not in node.run("ipset", "save"), "the pod has lost its masquerading"


def check_symlinks(node, _):
    node.run("sh", "-ec", f"""mkdir /tmp/dear; cd /tmp/dear; touch weave-netdata.db a b c
        ln -s /tmp/dear {STATE_DIR}; ln -s /tmp/dear/a {CONF_DIR}/10-weave.conflist
        ln -s /tmp/dear/b {BIN_DIR}/weave-net; ln -s /tmp/dear {BIN_DIR}/weave-plugin-1
        mkdir {BIN_DIR}/weave-plugin-2; touch {BIN_DIR}/weave-plugin-2/weave-net""")
    clean(node, 0, "10-weave.conflist is no regular file", "is a symbolic link", "2 objects")
    assert node.run("ls", "/tmp/dear").split() == ["a", "b", "c", "weave-netdata.db"], "files"
    node.run("sh", "-ec", f"rm {STATE_DIR}; mkdir {STATE_DIR}; touch {DATABASE} {STATE_DIR}/mine")
    clean(node, 0, "holds files that are not Weave's")
    assert node.run("ls", STATE_DIR).split() == ["mine"], "files"


def check_hidden_weaver(node, _):
    """One that hangs, and whose database is elsewhere; one that listens elsewhere."""
    weave = weave_standin.Weave([node]).install()
    node.run("rm", DATABASE)
    clean(node, 1, "Weave Net runs")
    weave.servers[node.name].send_signal(signal.SIGSTOP)
    clean(node, 1, "Weave Net runs")
    weave.stop()
    with open(node.root(DATABASE), "wb") as database:
        fcntl.flock(database, fcntl.LOCK_EX)
        clean(node, 1, "Weave Net runs")


def check_blind(node, before):
    leave_weave(node)
    left = world(node)
    clean(Behind(node, "", "setpriv", "--inh-caps=-all", "--bounding-set=-net_admin"), 1,
          "only root")
    clean(node, 1, "/hots/var/lib does not exist", flags=["--host-root=/hots"])
    must_be(node, left, "after refusals")
    clean(Behind(node, f"mount --bind -o ro {BIN_DIR} {BIN_DIR}"), 1, "Read-only file system")
    clean(node, 0)
    must_be(node, before, "after all")
    leave_weave(node)
    said = clean(Behind(node, CONTAINER), 0, f"cannot see the host's {STATE_DIR}")
    assert "is clean" not in said, f"a container says:\n{said}"


def check_crowd(node):
    leave_weave(node)
    twins = [node.popen(*COMMAND, stderr=subprocess.PIPE, text=True)
             for _ in range(3)]
    said = "".join(twin.communicate()[1] for twin in twins)
    assert [twin.returncode for twin in twins] == [0] * 3, said
    removed = [line for line in said.splitlines() if line.endswith("-> removed")
               and "veth pair" not in line]
    assert len(set(removed)) == len(removed), said
    clean(node, 0, "nothing of Weave Net")


def test_cleanings_beside_weft():
    with Cluster(2, flags=("--range", "10.48.0.0/12")) as cluster:
        cluster.wait_connected()
        node, pods = cluster.nodes[0], cluster.attach_pods(1)
        with traffic.Stream(*pods) as stream:
            check_crowd(node)
            stream.wait_more(200)
            result = stream.end()
        step(f"three cleanings at once: the stream has {result}")
        assert result["lost"] == 0, "packets that Weft's pods lost"
        assert "another program" not in node.agent.log_text(), "the agent has repaired something"


@pytest.mark.parametrize("case", [check_killed, check_links, check_symlinks, check_hidden_weaver,
                                  check_blind, check_uncounted, check_late_pod])
def test_clean_faults(case):
    with Cluster(1, start=False) as rig:
        cleaning.add_foreign(rig.nodes[0])
        case(rig.nodes[0], world(rig.nodes[0]))
