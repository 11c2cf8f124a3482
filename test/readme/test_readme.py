#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# weft-test: name=readme time=600 needs=root tier=long
"""Types what README says, as it stands, on three machines that boot (boot.py): a stranger who does
no more than that has a network, also after a reboot, an upgrade and kill -9 of the agent, and can
take it off again. A block that is neither typed nor named here with the reason fails."""

import os
import shlex
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path += [HERE, os.path.join(HERE, "..", "rig")]

import boot  # noqa: E402
import check  # noqa: E402
from blocks import Readme  # noqa: E402
from check import Skip, must, must_equal, step  # noqa: E402
from person import (CLONE, READY_S, attach, clone, copy_secret, must_be_clean,  # noqa: E402
                    must_be_ready, must_lose_nothing, plug_in)
from space import NotYet, wait_until  # noqa: E402

NOT_READY = 3  # what weftctl status ends with until the cluster is there
TIMED_OUT = 124  # timeout(1)
REAL = "On real machines"
PROGRAMS = ("agent/weftd", "agent/cli/weftctl", "agent/kube/weft-kube", "cni-shim/weft")
NOT_TYPED = {  # how the block begins, and why not
    "  node 1": "a picture",
    "deploy/try\n": "the test 'try' does, with Ctrl-C at the end",
    "test/run\n": "it runs this test",
    "scp -p": "these machines have no sshd: copy_secret() does the same",
    "echo WEFT_ENCRYPT": "the test 'encrypt-readme' does, on a kernel with WireGuard",
    "weftctl rotate-key": "likewise",
    "ufw allow": "which firewall there is, and whether, is the reader's affair",
}
# Of the Kubernetes section: without a cluster only the files can be looked at that they name.
NEED_A_CLUSTER = ("ctr", "kubectl")


def build(cable, readme):
    """The disk of a machine where a stranger has cloned, and built the package."""
    image = boot.Machine(cable, "image")
    image.power_on()
    clone(image)
    image.type(readme.take(REAL, "deploy/install-packages"))
    step("built from a fresh clone")
    check_kubernetes(image, readme)
    image.power_off()
    return image


def check_kubernetes(image, readme):
    """The image is made of the programs that test/run has built: a second build takes a minute."""
    for name in PROGRAMS:
        image.put(os.path.join(check.build_directory(), name), f"build/{name}")
    for words in ("deploy/image/build", "kubectl -n weft logs"):
        for line in readme.take("In Kubernetes", words).splitlines():
            if line.startswith(NEED_A_CLUSTER):
                files = [word for word in shlex.split(line, comments=True) if "deploy/" in word]
                image.type("\n".join(f"test -f {path}" for path in files))
            else:
                image.type(f"export WEFT_BUILD=build\n{line}")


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
        machine.type(readme.take(REAL, "apt install ./"))
        machine.type(settings)
    machines[0].type(founder)
    copy_secret(machines)
    begin = readme.take(REAL, "systemctl start")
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
    must_be_ready([machine], links=2)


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
    leave, remove = readme.take("Uninstall", "weftctl leave"), readme.take("Uninstall", "apt purge")
    for machine in reversed(machines):
        machine.type("weftctl detach /run/netns/pod")
        if machine is machines[0]:
            refused = machine.type(leave, check=False)
            must("last node" in refused.stderr, f"the founder leaves: {refused}")
        else:
            machine.type(leave)
        machine.type(remove)
        must_be_clean(machine)


def test():
    if reason := boot.why_not():
        raise Skip(reason)
    readme = Readme()
    # The machines have no network, but they see this one's cache.
    subprocess.run([os.path.join(HERE, "../../deploy/image/build"), "--download"], check=True)
    with boot.Cable() as cable:
        image = build(cable, readme)
        machines = [boot.Machine(cable, f"m{number}", image) for number in (1, 2, 3)]
        for machine in machines:
            machine.directory = CLONE
            machine.power_on()
            plug_in(machine)
        start(machines, readme)
        step("three machines are ready")
        pods = [attach(machine) for machine in machines[:2]]
        machines[0].type(readme.take("When something is wrong", "systemctl status"))
        upgrade = readme.take(REAL, "apt install --reinstall")
        must_lose_nothing(pods, "an upgrade", lambda: machines[1].type(upgrade))
        must_lose_nothing(pods, "kill -9", lambda: kill_agent(machines[1]))
        must_lose_nothing(pods, "a new key", lambda: rotate(machines, readme))
        try_policy(machines[2], readme)
        reboot(machines)
        pods = [attach(machine) for machine in machines]
        pods[2].run("ping", "-c", "1", pods[0].address)
        uninstall(machines, readme)
        step("uninstalled")
    unknown = [str(block) for block in readme.left() if not block.text.startswith(tuple(NOT_TYPED))]
    must_equal(unknown, [], "blocks of README that nobody types")


if __name__ == "__main__":
    check.main(test)
