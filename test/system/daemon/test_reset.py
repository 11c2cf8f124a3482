# SPDX-License-Identifier: Apache-2.0
"""weftd --reset: refused while an agent runs; otherwise it removes everything of Weft's and nothing
else, and restores forwarding. It works with CAP_NET_ADMIN alone, and completes a reset that was
killed. A node that left first gets its name back; one that did not is told. The only leader of a
ledger that others need is reset by force only."""

import re
import signal
import subprocess

import pytest

from wefttest import Cluster, traffic, wait_until
from wefttest.agent import CONFINE, READY_S, WEFTD_UID
from wefttest.ebpf import SYSCTLS
from wefttest.layout import TOOLS
from wefttest.screens import masked

pytestmark = [pytest.mark.unsanitized, pytest.mark.story, pytest.mark.cores(0.5)]

CONF_DIR, BIN_DIR = "/var/lib/cni/net.d", "/var/lib/cni/bin"
RUNTIME = ("--cni-conf-dir", CONF_DIR, "--cni-bin-dir", BIN_DIR, "--cni-shim", f"{TOOLS}/weft")
ENVIRONMENT = {"WEFT_CNI_CONF_DIR": CONF_DIR, "WEFT_CNI_BIN_DIR": BIN_DIR}  # as in a container
WEFTD = f"{TOOLS}/weftd"
STRANGER = "wf00000000beef"  # named like a host veth, and of nobody known


def snapshot(node):
    cards = [link["ifname"] for link in node.json("ip", "-j", "link", "show")]
    return {
        "links": node.run("ip", "-d", "link", "show"),
        "addresses": node.run("ip", "-4", "-o", "addr", "show"),
        "routes": node.run("ip", "-4", "route", "show", "table", "all"),
        "nftables": node.run("nft", "list", "ruleset"),
        "forwarding": {card: node.sysctl(f"net/ipv4/conf/{card}/forwarding") for card in cards},
        "conntrack": [node.sysctl(name) for name in SYSCTLS],
        "files": files(node),
    }


def files(node):
    return sorted(node.run("find", "/var/lib", "/run", "-mindepth", "1", "-not", "-path",
                           "/run/netns*").split())


def add_foreign_objects(node):
    """Each is beside something of Weft's."""
    node.ip("""link add foreign0 type veth peer name foreign1
               link set foreign0 up
               link set foreign1 up
               addr add 203.0.113.1/24 dev foreign0
               route add 203.0.114.0/24 via 203.0.113.2 proto 99""")
    node.nft("table inet other { set forwarding_enabled { type ifname; elements = { eth0 }; }; }")
    node.run("mkdir", "-p", CONF_DIR, BIN_DIR, "/var/lib/weft")
    node.run("chown", WEFTD_UID, "/var/lib/weft")  # weftd takes no new directory with other files
    for path in (f"{CONF_DIR}/99-other.conflist", f"{BIN_DIR}/portmap", "/var/lib/weft/notes"):
        node.run("tee", path, stdin="of somebody else\n")


@pytest.fixture(scope="module")
def cluster():
    """On n2 the directories are mounts, as in a container, which cannot be removed from inside."""
    with Cluster(2, start=False) as made:
        for node in made.nodes:
            add_foreign_objects(node)
        made.nodes[1].run("mkdir", "/run/weft")
        for path in ("/var/lib/weft", "/run/weft"):
            made.nodes[1].run("mount", "--bind", path, path)
        yield made


@pytest.fixture(scope="module", autouse=True)
def pristine(cluster):
    """Starts agents and pods. Returns what a reset must restore: each node's state before that."""
    before = {node: snapshot(node) for node in cluster.nodes}
    cluster.start_agents(RUNTIME)
    cluster.attach_pods(2)
    assert_all_pods_work(cluster)
    return before


def assert_all_pods_work(cluster):
    cluster.wait_connected()
    pods = [pod for node in cluster.nodes for pod in node.pods.values()]
    traffic.assert_all_answer(traffic.matrix(cluster, pods))


def as_screen(log):
    """The routes depend on the blocks, which are random, some files on the agent's timers, and
    conntrack's sysctls on whether this machine runs eBPF."""
    log = re.sub(r".* net\.netfilter\..*\n", "", log)
    return re.sub(r"\d+ (routes|files)", r"N \1", masked(log))


def reset(node, how="--reset", code=0, rights=CONFINE):
    """Returns its log."""
    done = node.run(*rights, WEFTD, how, env=ENVIRONMENT, check=False)
    assert done.returncode == code, done.stderr
    return done.stderr


def test_reset_beside_a_running_agent_touches_nothing(cluster, screen):
    n1, n2 = cluster.nodes

    def lasting_files():
        """Without those that the agent writes by its own timers."""
        return [path for path in files(n2) if not path.endswith((".new", "/ledger-backup"))]
    wait_until(lambda: "/var/lib/weft/cache" in lasting_files(), READY_S, "its last file")
    before = n2.state(), lasting_files()
    with traffic.Stream(n1.pods["n1-a"], n2.pods["n2-b"]) as stream:
        log = reset(n2, code=1)
        stream.wait_more(200)
        stream.assert_no_loss()
    assert str(n2.agent.pid) in log
    screen(as_screen(log))
    assert (n2.state(), lasting_files()) == before


def test_reset_removes_all_of_weft_and_nothing_else(cluster, pristine, screen):
    n2 = cluster.nodes[1]
    assert [n2.sysctl(f"net/ipv4/conf/{card}/forwarding") for card in ("eth0", "eth1")] == ["1"] * 2
    n2.agent.stop()
    n2.ip(f"link add {STRANGER} type veth peer name stranger1")
    routes = len(n2.json("ip", "-j", "-4", "route", "show", "table", "all", "proto", "87"))
    log = reset(n2)
    assert f" {routes} routes" in log
    screen(as_screen(log))
    for pod in list(n2.pods.values()):
        assert pod.run("ip", "link", "show", "eth0", check=False).returncode != 0
        pod.remove_netns()
    n2.ip(f"link del {STRANGER}")
    assert snapshot(n2) == pristine[n2]


def test_second_reset_finds_nothing(cluster, pristine, screen):
    n2 = cluster.nodes[1]
    screen(as_screen(reset(n2)))
    assert snapshot(n2) == pristine[n2]


def test_new_identity_takes_the_name_of_one_that_never_left(cluster):
    n1, n2 = cluster.nodes
    n2.change_machine_id()
    n2.agent.restart()
    n2.add_pod("new")
    assert_all_pods_work(cluster)
    old, = (peer["name"] for peer in n2.weftctl_json("peers")["peers"] if ".old-" in peer["name"])
    n1.weftctl("forget", old, "--yes")


def test_after_leave_and_reset_the_name_serves_again(cluster, pristine):
    n2 = cluster.nodes[1]
    uid = n2.agent.status()["uid"]
    n2.pods["new"].remove()
    n2.weftctl("leave", "--yes")
    n2.agent.wait_status(lambda status: status["state"] == "left", "it has left")
    n2.agent.stop()
    assert "weftctl forget" not in reset(n2)
    assert snapshot(n2) == pristine[n2]
    cluster.nodes[0].invite(n2)
    assert n2.agent.restart()["uid"] != uid
    n2.add_pod("newer")
    assert_all_pods_work(cluster)


def test_next_reset_completes_one_that_was_killed(cluster, pristine, screen):
    """Each is killed one request to the kernel later than the one before."""
    n2 = cluster.nodes[1]
    for name in "xyz":
        n2.add_pod(name)
    n2.agent.kill()

    def ends_by_itself(request):
        return n2.run("strace", "-qq", "-o", "/dev/null", "-e",
                      f"inject=sendto,unlinkat:signal=KILL:when={request}", *CONFINE, WEFTD,
                      "--reset", env=ENVIRONMENT, check=False).returncode == 0
    assert next(filter(ends_by_itself, range(1, 41)), 0) > 10
    assert snapshot(n2) == pristine[n2]
    screen(as_screen(reset(n2)))


def test_only_leader_of_a_needed_ledger_is_not_reset(cluster, screen):
    n1 = cluster.nodes[0]
    n1.agent.stop()
    before = n1.state(), files(n1)
    screen(as_screen(reset(n1, code=3)))
    assert (n1.state(), files(n1)) == before


def test_without_the_capability_it_does_what_it_can_and_fails(cluster, screen):
    n1 = cluster.nodes[0]
    rights = (*CONFINE, "setpriv", "--bounding-set=-net_admin")
    screen(as_screen(reset(n1, "--reset=force", code=1, rights=rights)))
    assert "weft-vx" in n1.weft_links() and n1.weft_table()


def test_host_that_was_told_to_forward_goes_on_doing_so(cluster, screen):
    n1 = cluster.nodes[0]
    n1.sysctl("net/ipv4/ip_forward", 1)
    screen(as_screen(reset(n1)))
    assert n1.sysctl("net/ipv4/conf/eth0/forwarding") == "1"
    n1.sysctl("net/ipv4/ip_forward", 0)


def test_state_directory_goes_with_the_last_foreign_file(cluster, pristine):
    n1 = cluster.nodes[0]
    n1.run("rm", "/var/lib/weft/notes")
    reset(n1)
    remaining = [path for path in pristine[n1]["files"] if not path.startswith("/var/lib/weft")]
    assert snapshot(n1) == pristine[n1] | {"files": remaining}


def watch(node):
    return node.popen(*CONFINE, WEFTD, "--reset=watch", env=ENVIRONMENT, text=True,
                      stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)


def test_watch_stays_on_a_clean_node_until_sigterm(cluster, screen):
    watcher = watch(cluster.nodes[0])
    first_line = watcher.stderr.readline()
    watcher.send_signal(signal.SIGTERM)
    watcher.communicate(timeout=READY_S)
    screen(as_screen(first_line))
    assert watcher.returncode == 0


def test_watch_tells_when_weft_is_back_and_removes_nothing(cluster, screen):
    n1 = cluster.nodes[0]
    watcher = watch(n1)
    watcher.stderr.readline()
    n1.agent.start()
    screen(as_screen(watcher.communicate(timeout=READY_S)[1]), "started meanwhile")
    assert watcher.returncode == 1
    n1.agent.wait_listening()
    n1.agent.stop()
    screen(as_screen(watch(n1).communicate(timeout=READY_S)[1]), "started before")
    assert (n1.state_directory / "identity").exists()
    reset(n1)


def test_leader_that_nobody_needs_goes_without_force(cluster, screen):
    n1 = cluster.nodes[0]
    n1.start_agent([], init=True)
    n1.agent.wait_ready()
    n1.agent.stop()
    screen(as_screen(reset(n1)))
