# SPDX-License-Identifier: Apache-2.0
"""weftctl migrate clean, against the stand-in for Weave, when things go wrong: it is killed, runs
three times at once beside a stream between Weft's pods, meets what others have tied to Weave's
objects, and lacks rights or sight."""

import errno
import fcntl
import os
import signal
import subprocess

import pytest

from wefttest import Cluster, traffic, wait_until
from wefttest.doctors import Behind
from wefttest.weave import cleaning, weave_standin
from wefttest.weave.cleaning import CLEAN, COMMAND, NOTHING, RUNS, clean, refusal, world
from wefttest.weave.weave_standin import BIN_DIR, CONF_DIR, DATABASE, STATE_DIR

pytestmark = [pytest.mark.slow, pytest.mark.release, pytest.mark.cores(0.5)]

CONTAINER = "mount -t tmpfs lib /var/lib; export KUBERNETES_SERVICE_HOST=k"


@pytest.fixture
def node():
    with Cluster(1, start=False) as cluster:
        cleaning.add_foreign(cluster.nodes[0])
        yield cluster.nodes[0]


@pytest.fixture
def before(node):
    return world(node)


def leave_weave(node):
    weave_standin.Weave([node]).install().stop()


@pytest.mark.parametrize("log_bytes", [1, 60, 100, 130, 170, 230, 290])
def test_killed_cleaning_is_taken_up_again(node, before, log_bytes):
    """SIGXFSZ ends it as kill -9 would, at a chosen byte of its log."""
    leave_weave(node)
    with open(node.root("/tmp/log"), "wb") as log:
        killed = node.popen("prlimit", "--core=0", f"--fsize={log_bytes}", *COMMAND, stderr=log)
    assert killed.wait() == -signal.SIGXFSZ
    assert CLEAN in clean(node)
    assert world(node) == before


def test_foreign_link_on_the_bridge_needs_force(node, before):
    leave_weave(node)
    node.ip("link set weave2 master weave")
    assert "weave2" in refusal(node)
    clean(node, "--force")
    assert world(node) == before


def test_pair_of_the_plugin_for_docker_needs_force(node, before):
    node.ip("link add vethwl0123abcde type veth peer name vethwg0123abcde")
    assert "0123abcde" in refusal(node)
    clean(node, "--force")
    assert world(node) == before


def test_links_of_another_type_are_not_weaves(node):
    node.ip("link add weave type veth peer name vxlan-6784")
    assert NOTHING in clean(node)
    node.ip("link del weave")


def tampered(how):
    return ("strace", "-o", "/dev/null", "-e", f"inject={how}")


def test_nothing_is_removed_if_pods_cannot_be_counted(node, screen):
    """The first request to the kernel fails: it is the one for the links."""
    weave = weave_standin.Weave([node]).install()
    weave.attach(node.pod("a"))
    weave.stop()
    screen(refusal(Behind(node, "", *tampered("sendto,sendmsg:error=EIO:when=1"))))
    node.run("test", "-e", f"{CONF_DIR}/10-weave.conflist")


def test_late_pod_keeps_its_link(node):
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
    assert process.returncode == 1 and end in said, said
    node.ip(f"link show {end}")
    assert "0.0.0.0/1" not in node.run("ipset", "save"), "the pod has lost its masquerading"


def test_symbolic_links_are_not_followed(node, screen):
    node.run("sh", "-ec", f"""mkdir /tmp/dear; cd /tmp/dear; touch weave-netdata.db a b c
        ln -s /tmp/dear {STATE_DIR}; ln -s /tmp/dear/a {CONF_DIR}/10-weave.conflist
        ln -s /tmp/dear/b {BIN_DIR}/weave-net; ln -s /tmp/dear {BIN_DIR}/weave-plugin-1
        mkdir {BIN_DIR}/weave-plugin-2; touch {BIN_DIR}/weave-plugin-2/weave-net""")
    screen("\n".join(sorted(clean(node).splitlines())), "links")
    assert node.run("ls", "/tmp/dear").split() == ["a", "b", "c", "weave-netdata.db"]
    node.run("sh", "-ec", f"rm {STATE_DIR}; mkdir {STATE_DIR}; touch {DATABASE} {STATE_DIR}/mine")
    screen("\n".join(sorted(clean(node).splitlines())), "foreign file")
    assert node.run("ls", STATE_DIR).split() == ["mine"]


def test_hidden_weaver_is_found(node):
    """One that hangs, and whose database is elsewhere; one that listens elsewhere."""
    weave = weave_standin.Weave([node]).install()
    node.run("rm", DATABASE)
    assert RUNS in refusal(node)
    weave.servers[node.name].send_signal(signal.SIGSTOP)
    assert RUNS in refusal(node)
    weave.stop()
    with open(node.root(DATABASE), "wb") as database:
        fcntl.flock(database, fcntl.LOCK_EX)
        assert RUNS in refusal(node)


def test_refused_without_rights_or_host_root(node, screen):
    leave_weave(node)
    left = world(node)
    screen(refusal(Behind(node, "", "setpriv", "--inh-caps=-all", "--bounding-set=-net_admin")))
    assert "/hots/var/lib" in refusal(node, "--host-root=/hots")
    assert world(node) == left


def test_read_only_directory_is_cleaned_later(node, before):
    leave_weave(node)
    assert os.strerror(errno.EROFS) in refusal(
        Behind(node, f"mount --bind -o ro {BIN_DIR} {BIN_DIR}"))
    clean(node)
    assert world(node) == before


def test_container_names_what_it_cannot_see(node):
    leave_weave(node)
    said = clean(Behind(node, CONTAINER))
    assert STATE_DIR in said and CLEAN not in said


def clean_three_times_at_once(node):
    leave_weave(node)
    twins = [node.popen(*COMMAND, stderr=subprocess.PIPE, text=True)
             for _ in range(3)]
    said = "".join(twin.communicate()[1] for twin in twins)
    assert [twin.returncode for twin in twins] == [0] * 3, said
    removed = [line for line in said.splitlines() if line.endswith("-> removed")
               and "veth pair" not in line]
    assert len(set(removed)) == len(removed), said
    assert NOTHING in clean(node)


def test_cleanings_beside_weft():
    with Cluster(2, flags=("--range", "10.48.0.0/12")) as cluster:
        cluster.wait_connected()
        node, pods = cluster.nodes[0], cluster.attach_pods(1)
        with traffic.Stream(*pods) as stream:
            clean_three_times_at_once(node)
            stream.wait_more(200)
            stream.assert_no_loss()
        assert node.agent.count("kernel", "repaired") == 0
