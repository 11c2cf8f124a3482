#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=readme time=600 needs=root tier=normal
"""Types what README says, as it stands, on three machines that boot (boot.py): a stranger who does
no more than that has a network, also after a reboot, an upgrade and kill -9 of the agent, and can
take it off again. A block that is neither typed nor named here with the reason fails."""

import json
import os
import shlex
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path += [HERE, os.path.join(HERE, "..", "rig")]

import boot  # noqa: E402
import check  # noqa: E402
from blocks import Readme  # noqa: E402
from check import Skip, must, must_equal, source_directory, step  # noqa: E402
from space import NotYet, wait_until  # noqa: E402

READY_S = 60
NOT_READY = 3  # what weftctl status ends with until the cluster is there
TIMED_OUT = 124  # timeout(1)
REAL = "On real machines"
SECRET = "/etc/weft/secret"
CLONE = "/root/weft"
NOT_TYPED = {  # how the block begins, and why not
    "  node 1": "a picture",
    "deploy/try\n": "the test 'try' does, with Ctrl-C at the end",
    "test/run\n": "it runs this test",
    "scp -p": "these machines have no sshd: copy_secret() does the same",
    "ufw allow": "which firewall there is, and whether, is the reader's affair",
}
# Of the Kubernetes section: without a cluster only the files can be looked at that they name.
NEED_A_CLUSTER = ("ctr", "kubectl")


def clone(image):
    """Clones the source as it is here, with changes that are not committed yet."""
    source = source_directory()
    git = ("git", "-c", "safe.directory=*", "-C", source)
    if image.space.run(*git, "rev-parse", check=False).returncode:
        raise Skip(f"{source} is no git repository that could be cloned")
    bare = "/run/root/srv/weft.git"
    image.space.run(*git, "clone", "--quiet", "--bare", source, bare)
    # The checkout may be on no branch, as a CI's often is; whoever upgrades pulls from one.
    image.space.run("git", "-C", bare, "update-ref", "refs/heads/main", "HEAD")
    image.space.run("git", "-C", bare, "symbolic-ref", "HEAD", "refs/heads/main")
    image.type(f"git clone --quiet /srv/weft.git {CLONE}")
    changed = image.space.run(*git, "ls-files", "-z", "-m", "-o", "--exclude-standard")
    for name in filter(None, changed.split("\0")):
        if os.path.exists(os.path.join(source, name)):
            target = image.space.root(f"/run/root{CLONE}/{name}")
            os.makedirs(os.path.dirname(target), exist_ok=True)
            shutil.copy(os.path.join(source, name), target)


def install(cable, readme):
    """The disk of a machine where a stranger has cloned, built and installed."""
    image = boot.Machine(cable, "image")
    image.power_on()
    clone(image)
    image.directory = CLONE
    image.type(readme.take(REAL, "deploy/install-packages build"))
    step("built and installed from a fresh clone")
    check_kubernetes(image, readme)
    image.power_off()
    return image


def check_kubernetes(image, readme):
    for words in ("deploy/image/build", "kubectl -n weft logs"):
        for line in readme.take("In Kubernetes", words).splitlines():
            if line.startswith(NEED_A_CLUSTER):
                files = [word for word in shlex.split(line, comments=True) if "deploy/" in word]
                image.type("\n".join(f"test -f {path}" for path in files))
            else:
                image.type(f"export WEFT_BUILD=build\n{line}")


def plug_in(machine, net=10):
    """Sets the address as DHCP would, and as late: 192.0.2.11 for m1."""
    machine.ip(f"addr add 192.0.2.{net + int(machine.name[1:])}/24 dev eth0\nlink set eth0 up")


def must_be_ready(machines):
    def ready(machine):
        done = machine.run("weftctl", "status", "-o", "json", check=False)
        status = json.loads(done.stdout or "{}")
        return (status.get("state") == "ready" and status["links_up"] == 2
                or NotYet(f"{done.stdout}{done.stderr}"))
    for machine in machines:
        wait_until(lambda m=machine: ready(m), READY_S, f"{machine.name} ready, and linked to two")


def attach(machine):
    """A pod called "pod"; returns its address."""
    machine.type("ip netns add pod\nweftctl attach /run/netns/pod")
    link, = machine.json("ip", "-n", "pod", "-j", "-4", "addr", "show", "eth0")
    return link["addr_info"][0]["local"]


def must_lose_nothing(machine, address, what, act):
    """While its pod pings another node's."""
    pings = machine.popen("bash", "-c", f"ip netns exec pod ping -i 0.02 {address} | "
                          "{ read -r; read -r first; echo $first; tail -n 2; }",
                          stdout=subprocess.PIPE, text=True)
    must("bytes from" in pings.stdout.readline(), f"{address} does not answer")
    act()
    machine.type("kill -INT $(ip netns pids pod)")
    said = pings.communicate()[0]
    must(", 0% packet loss" in said, f"{what}: {said}")
    step(f"{what}: {said.splitlines()[0]}")


def copy_secret(machines):
    """In the place of README's scp."""
    secret = machines[0].run("cat", SECRET)
    for machine in machines[1:]:
        machine.type(f"umask 077; echo '{secret}' >{SECRET}")


def rotate(machines, readme):
    def all_have(n_keys):
        keys = [machine.json("weftctl", "status", "-o", "json")["keys"] for machine in machines]
        return all([key["nodes_with"] for key in one] == [3] * n_keys for one in keys) or \
            NotYet(str(keys))
    for words, n_keys in (("weftctl secret", 2), ("sed", 1)):
        machines[0].type(readme.take("Replacing the secret", words))
        copy_secret(machines)
        wait_until(lambda: all_have(n_keys), READY_S, f"{n_keys} keys on all nodes")


def start(machines, readme):
    settings, founder = readme.take(REAL, "cat >>/etc/weft"), readme.take(REAL, "echo WEFT_INIT")
    for machine in machines:
        machine.type(settings)
    machines[0].type(founder)
    copy_secret(machines)
    begin = readme.take(REAL, "systemctl enable")
    for machine in machines:
        done = machine.type(begin, check=False)
        must(done.returncode in (0, NOT_READY) and "auth=secret" in done.stdout, f"{begin}: {done}")
    must_be_ready(machines)
    for path in ("/usr/lib/cni/weft", "/etc/cni/net.d/10-weft.conflist"):
        machines[1].run("test", "-s", path)


def kill_agent(machine):
    machine.run("systemctl", "kill", "-s", "KILL", "weftd")
    wait_until(lambda: machine.run("systemctl", "show", "-P", "NRestarts", "weftd") == "1\n" or
               NotYet("no"), READY_S, "systemd starts the agent again")
    must_be_ready([machine])


def try_policy(machine, readme):
    """The block fails unless its last line says "allowed". No port is open, so a connection that
    gets through is reset at once."""
    machine.type(readme.take("Network policy", "cat >policies.yaml"))
    link, = machine.json("ip", "-n", "db", "-j", "-4", "addr", "show", "eth0")
    connect = f"bash -c '</dev/tcp/{link['addr_info'][0]['local']}/5432'"
    said = machine.type(f"ip netns exec web timeout {READY_S} {connect}", check=False)
    must("refused" in said.stderr, f"web does not reach db: {said}")
    said = machine.type(f"ip netns exec job timeout 1 {connect}", check=False)
    must_equal(said.returncode, TIMED_OUT, "job's connection to db")
    machine.type("for app in db web job; do weftctl detach $app; ip netns del $app; done")


def reboot(machines):
    """All of them at once, and nobody types anything. The founder comes back at another address."""
    for machine in machines:
        machine.power_off()
    for machine in machines:
        machine.power_on()
        must_equal(machine.run("systemctl", "is-active", "weftd"), "active\n", "without an address")
    for machine in machines:
        plug_in(machine, 20 if machine is machines[0] else 10)
    must_be_ready(machines)
    for machine in machines:
        said = machine.run("journalctl", "--boot", "--unit=weftd")
        must("denied" not in said, f"{machine.name} after a reboot:\n{said}")
    step("ready after a reboot, with addresses that came late")


def uninstall(machines, readme):
    """The last node cannot leave, as README says."""
    leave, remove = readme.take("Uninstall", "weftctl leave"), readme.take("Uninstall", "systemctl")
    for machine in reversed(machines):
        machine.type("weftctl detach /run/netns/pod")
        if machine is machines[0]:
            refused = machine.type(leave, check=False)
            must("last node" in refused.stderr, f"the founder leaves: {refused}")
        else:
            machine.type(leave)
        machine.type(remove)
        left = machine.type("find /etc /run /usr/lib/cni /usr/local /var/lib -name '*weft*'\n"
                            "ip -o link | grep weft || true\nnft list tables | grep weft || true")
        must_equal(left, "", f"left of Weft on {machine.name}")


def test():
    if reason := boot.why_not():
        raise Skip(reason)
    readme = Readme()
    with boot.Cable() as cable:
        image = install(cable, readme)
        machines = [boot.Machine(cable, f"m{number}", image) for number in (1, 2, 3)]
        for machine in machines:
            machine.directory = CLONE
            machine.power_on()
            plug_in(machine)
        start(machines, readme)
        step("three machines are ready")
        address = attach(machines[0])
        attach(machines[1])
        machines[0].type(readme.take("When something is wrong", "systemctl status"))
        upgrade = readme.take(REAL, "git pull")
        must_lose_nothing(machines[1], address, "an upgrade", lambda: machines[1].type(upgrade))
        must_lose_nothing(machines[1], address, "kill -9", lambda: kill_agent(machines[1]))
        must_lose_nothing(machines[1], address, "a new key", lambda: rotate(machines, readme))
        try_policy(machines[2], readme)
        reboot(machines)
        addresses = [attach(machine) for machine in machines]
        machines[2].type(f"ip netns exec pod ping -c 1 {addresses[0]}")
        uninstall(machines, readme)
        step("uninstalled")
    unknown = [str(block) for block in readme.left() if not block.text.startswith(tuple(NOT_TYPED))]
    must_equal(unknown, [], "blocks of README that nobody types")


if __name__ == "__main__":
    check.main(test)
