# SPDX-License-Identifier: Apache-2.0
"""weftd --reset: refused while an agent runs; otherwise it removes everything of Weft's and nothing
else, and restores forwarding. It works with CAP_NET_ADMIN alone, and completes a reset that was
killed. A node that left first gets its name back; one that did not is told. The only leader of a
ledger that others need is reset by force only."""

import signal
import subprocess

import pytest

from wefttest import Cluster, NotYet, step, traffic, wait_until
from wefttest.agent import CONFINE, READY_S
from wefttest.layout import TOOLS
from wefttest.place import fail_on_difference

pytestmark = [pytest.mark.root, pytest.mark.release, pytest.mark.cores(0.25)]

CONF_DIR, BIN_DIR = "/var/lib/cni/net.d", "/var/lib/cni/bin"
RUNTIME = ("--cni-conf-dir", CONF_DIR, "--cni-bin-dir", BIN_DIR, "--cni-shim", f"{TOOLS}/weft")
PLATFORM = {"WEFT_CNI_CONF_DIR": CONF_DIR, "WEFT_CNI_BIN_DIR": BIN_DIR}
WITHOUT_CAPABILITY = (*CONFINE, "setpriv", "--bounding-set=-net_admin")
STRANGER = "wf00000000beef"  # called like a host veth, and of nobody known
KILLS = 40


def world(node):
    """A reset must restore this: the state of the node before its agent started."""
    cards = [l["ifname"] for l in node.json("ip", "-j", "link", "show")]
    return {
        "links": node.run("ip", "-d", "link", "show"),
        "addresses": node.run("ip", "-4", "-o", "addr", "show"),
        "routes": node.run("ip", "-4", "route", "show", "table", "all"),
        "nftables": node.run("nft", "list", "ruleset"),
        "forwarding": {c: node.sysctl(f"net/ipv4/conf/{c}/forwarding") for c in cards},
        "files": sorted(node.run("find", "/var/lib", "/run", "-mindepth", "1", "-not", "-path",
                                 "/run/netns*").split()),
    }


def add_foreign(node):
    """Of others, each beside something of ours."""
    node.ip("""link add foreign0 type veth peer name foreign1
               link set foreign0 up
               link set foreign1 up
               addr add 203.0.113.1/24 dev foreign0
               route add 203.0.114.0/24 via 203.0.113.2 proto 99""")
    node.nft("table inet other { set forwarding_enabled { type ifname; elements = { eth0 }; }; }")
    node.run("mkdir", "-p", CONF_DIR, BIN_DIR, "/var/lib/weft")
    node.run("chown", "60785", "/var/lib/weft")  # weftd takes no new directory with other files
    for path in (f"{CONF_DIR}/99-other.conflist", f"{BIN_DIR}/portmap", "/var/lib/weft/notes"):
        node.run("tee", path, stdin="of somebody else\n")


class Runtimes(Cluster):
    """Agents that also serve a container runtime. In n2 the directories are mounts, as in a
    container, which cannot be removed from inside."""

    def start_agents(self, extra=()):
        self.before = {}
        for node in self.nodes:
            add_foreign(node)
        self.nodes[1].run("mkdir", "/run/weft")
        for path in ("/var/lib/weft", "/run/weft"):
            self.nodes[1].run("mount", "--bind", path, path)
        for node in self.nodes:
            self.before[node] = world(node)
        super().start_agents((*RUNTIME, *extra))


def reset(node, confine=CONFINE, how="--reset"):
    """As a container would run it: settings come from the environment."""
    return node.run(*confine, f"{TOOLS}/weftd", how, env=PLATFORM, check=False)


def must_reset(node):
    done = reset(node)
    assert done.returncode == 0, f"reset of {node.name} ended with {done.returncode}: {done.stderr}"
    return done.stderr


def must_say(said, *words):
    for word in words:
        assert word in said, f"'{word}' is not in what was said:\n{said}"


def must_not_say(said, *words):
    for word in words:
        assert word not in said, f"'{word}' is in what was said:\n{said}"


def routes_of(node):
    return len(node.json("ip", "-j", "-4", "route", "show", "table", "all", "proto", "87"))


# ---- refusal

def check_refused(cluster, pods):
    """With a running agent nothing is touched, not even in passing."""
    node = cluster.nodes[1]

    def lasting_files():
        """Without those that the agent writes by its own timers."""
        return [f for f in world(node)["files"] if not f.endswith((".new", "/ledger-backup"))]
    before = node.state()
    wait_until(lambda: "/var/lib/weft/cache" in lasting_files(), READY_S, "its last file")
    files = lasting_files()
    with traffic.Stream(pods[0], pods[-1]) as stream:
        done = reset(node)
        assert done.returncode == 1, "exit code of a reset with a running agent"
        must_say(done.stderr, f"another weftd (pid {node.agent.pid}) runs in this network",
                 "stop it first")
        stream.wait_more(200)
        assert stream.end()["lost"] == 0, "lost while a reset was refused"
    fail_on_difference(before, node.state(), "after a reset that was refused")
    assert lasting_files() == files, "files after a reset that was refused"


# ---- the whole

def check_gone(cluster, node, why):
    assert node.weft_links() == [], f"Weft's links {why}"
    fail_on_difference(cluster.before[node], world(node), why)


def check_reset(cluster):
    """Everything goes at once, what looks like ours stays, and once more there is nothing."""
    node = cluster.nodes[1]
    assert [node.sysctl(f"net/ipv4/conf/{c}/forwarding") for c in ("eth0", "eth1")] == ["1", "1"], (
        "forwarding that the agent switched on")
    node.agent.stop()
    node.ip(f"link add {STRANGER} type veth peer name stranger1")
    routes = routes_of(node)
    said = must_reset(node)
    must_say(said, f"2 pods' interfaces, tunnel weft-vx, {routes} routes, nftables table inet weft"
                   " -> removed", f"{CONF_DIR}/10-weft.conflist -> removed",
             f"{BIN_DIR}/weft -> removed", "forwarding of eth0, eth1", "switched off again",
             f"{STRANGER}: named like", "2 pods are without a network", "had not left", "4 blocks ")
    for pod in node.pods.values():
        assert pod.run("ip", "link", "show", "eth0", check=False).returncode, (
            f"{pod.name} still has its eth0")
    node.ip(f"link del {STRANGER}")
    check_gone(cluster, node, "after a reset")
    said = must_reset(node)
    must_say(said, "nothing of Weft was found")
    must_not_say(said, " -> removed", "switched off", "had not left")
    check_gone(cluster, node, "after a second reset")


def forget_pods(node):
    for pod in list(node.pods.values()):
        pod.remove_netns()


def serves(cluster, node, name):
    """Its agent takes in a pod, and every pair of pods reaches the other."""
    node.agent.wait_ready()
    node.pod(name).attach()
    cluster.wait_connected()
    traffic.assert_all_answer(traffic.matrix(cluster, [p for n in cluster.nodes
                                                 for p in n.pods.values()]))


def wait_state(node, state):
    def reached():
        status = node.agent.status()
        return bool(status and status["state"] == state) or NotYet(str(status))
    wait_until(reached, READY_S, f"state '{state}' of {node.name}")


def check_without_leave(cluster):
    """The ledger knows the old identity: the new one takes its name."""
    node = cluster.nodes[1]
    forget_pods(node)
    node.change_machine_id()
    node.agent.start()
    serves(cluster, node, "n2-new")
    old, = [peer["name"] for peer in node.agent.status("peers")["peers"] if ".old-" in peer["name"]]
    cluster.nodes[0].run("weftctl", "forget", old, "--yes")


def check_after_leave(cluster):
    """Left first: nothing stays taken, and the same name serves again with another identity."""
    node = cluster.nodes[1]
    uid = node.agent.status()["uid"]
    node.pods["n2-new"].remove()
    node.run("weftctl", "leave", "--yes")
    wait_state(node, "left")
    node.agent.stop()
    must_not_say(must_reset(node), "had not left")
    check_gone(cluster, node, "after leave and reset")
    node.agent.start()
    serves(cluster, node, "n2-newer")
    assert node.agent.status()["uid"] != uid, "the identity outlived a reset"


# ---- what can go wrong

def killed_reset(node, number):
    """One that is killed when it asks the kernel for its number-th change. False: it had ended."""
    done = node.run("strace", "-qq", "-o", "/dev/null", "-e",
                    f"inject=sendto,unlinkat:signal=KILL:when={number}", *CONFINE,
                    f"{TOOLS}/weftd", "--reset", env=PLATFORM, check=False)
    return done.returncode != 0


def check_killed(cluster):
    """kill -9 at every step in turn; whoever comes next goes on."""
    node = cluster.nodes[1]
    for letter in "xyz":
        node.pod(letter).attach()
    node.agent.kill()
    number = 1
    while killed_reset(node, number):
        number += 1
        assert number <= KILLS, f"a reset still gets killed at its {number}th step"
    assert number > 10, f"only {number} steps were tried"
    check_gone(cluster, node, f"after {number - 1} resets that were killed")
    must_say(must_reset(node), "nothing of Weft was found")
    return number - 1


def check_needed(cluster):
    """n1 keeps the ledger by which others live; one of them never left."""
    node = cluster.nodes[0]
    node.agent.stop()
    before, files = node.state(), world(node)["files"]
    done = reset(node)
    assert done.returncode == 1, "exit code of a reset of the only leader"
    must_say(done.stderr, "this node alone keeps its cluster's ledger", "the 1 other node",
             "nothing was removed", "--reset=force")
    fail_on_difference(before, node.state(), "after a reset of the only leader")
    assert world(node)["files"] == files, "files after a reset of the only leader"


def check_incapable(cluster):
    """Without the capability it does what it can and fails; what is left goes with the next."""
    node = cluster.nodes[0]
    done = reset(node, WITHOUT_CAPABILITY, "--reset=force")
    assert done.returncode == 1, "exit code of a reset without CAP_NET_ADMIN"
    must_say(done.stderr, "CAP_NET_ADMIN", "some parts of Weft could not be removed",
             "kept its cluster's ledger", f"{CONF_DIR}/10-weft.conflist -> removed")
    assert "weft-vx" in node.weft_links(), "the tunnel went without CAP_NET_ADMIN"
    assert node.weft_table(), "the table went without CAP_NET_ADMIN"


def watch(node):
    return node.popen(*CONFINE, f"{TOOLS}/weftd", "--reset=watch", env=PLATFORM,
                      stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)


def check_watch(node):
    """It stays while the node is clean, removes nothing, and tells when Weft was started again."""
    must_reset(node)
    watcher = watch(node)
    must_say(watcher.stderr.readline(), "-> watching for it to appear")
    node.agent.start()
    said = watcher.communicate(timeout=READY_S)[1]
    assert watcher.returncode == 1, "exit code of --reset=watch when Weft is back"
    must_say(said, "/var/lib/weft/identity exists: Weft was started here after the reset")
    node.agent.wait_listening()
    node.agent.stop()
    must_say(watch(node).communicate(timeout=READY_S)[1], "nothing is removed")
    assert node.run("test", "-e", "/var/lib/weft/identity", check=False).returncode == 0, (
        "is the identity still there?")
    must_reset(node)
    last = watch(node)
    must_say(last.stderr.readline(), "-> watching for it to appear")
    last.send_signal(signal.SIGTERM)
    last.communicate(timeout=READY_S)
    assert last.returncode == 0, "exit code of --reset=watch after SIGTERM"


def check_lone_leader(node):
    """It keeps a ledger that nobody else needs."""
    node.agent.creates, node.agent.peers = True, []
    node.agent.start("--name", "n1", "--secret-file=none", "--node-ip", node.address)
    node.agent.wait_ready()
    node.agent.stop()
    must_not_say(must_reset(node), "kept its cluster's ledger", "had not left")


def check_forwarding_host(cluster):
    """A host that was told meanwhile to forward goes on doing so."""
    node = cluster.nodes[0]
    node.sysctl("net/ipv4/ip_forward", 1)
    must_say(must_reset(node), "2 pods' interfaces", "left on, since net.ipv4.ip_forward is on")
    assert node.sysctl("net/ipv4/conf/eth0/forwarding") == "1", "forwarding of eth0"
    node.sysctl("net/ipv4/ip_forward", 0)
    node.run("rm", "/var/lib/weft/notes")
    must_reset(node)
    after, before = world(node), dict(cluster.before[node])
    before["files"] = [f for f in before["files"] if not f.startswith("/var/lib/weft")]
    fail_on_difference(before, after, "after the reset of a whole node")


def test_reset():
    with Runtimes(2) as cluster:
        pods = cluster.attach_pods(2)
        cluster.wait_connected()
        traffic.assert_all_answer(traffic.matrix(cluster, pods))
        check_refused(cluster, pods)
        step("refused while an agent runs")
        check_reset(cluster)
        step("all of Weft's is gone, nothing else; a second reset finds nothing")
        check_without_leave(cluster)
        step("without leave a new key takes the old name")
        check_after_leave(cluster)
        step("after leave the same name serves again")
        step(f"completed after {check_killed(cluster)} kills")
        check_needed(cluster)
        step("refused where others need the ledger")
        check_incapable(cluster)
        check_forwarding_host(cluster)
        step("completed after one that lacked the capability; a host that forwards goes on")
        check_watch(cluster.nodes[0])
        step("--reset=watch tells when Weft is back")
        check_lone_leader(cluster.nodes[0])
        step("the last node goes without force")
