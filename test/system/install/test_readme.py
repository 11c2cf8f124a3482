# SPDX-License-Identifier: Apache-2.0
"""Types what the manual says, as it stands, on three machines that boot (boot.py): a stranger who
does no more than that has a network, also after a reboot, an upgrade and kill -9 of the agent, and
can take it off again. A block of these pages that is neither typed nor named here with the reason
fails, and so does a command of README that they do not have."""

import os
import shlex
import subprocess

import pytest

from wefttest import NotYet, Skip, build_directory, step, wait_until
from wefttest.install import boot
from wefttest.install.blocks import ENCRYPTION, INSTALL, UNINSTALL, Manual, blocks_of
from wefttest.install.person import (
    CLONE,
    READY_S,
    attach,
    clone,
    copy_secret,
    must_be_clean,
    must_be_ready,
    must_lose_nothing,
    plug_in,
)

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.time_limit(600)]

HERE = os.path.dirname(os.path.abspath(__file__))

TIMED_OUT = 124  # timeout(1)
KUBERNETES, POLICY = "docs/install/kubernetes.md", "docs/guides/network-policy.md"
SECRETS, UPGRADE = "docs/operate/secrets.md", "docs/operate/upgrade.md"
TROUBLE = "docs/operate/troubleshooting.md"
PAGES = (INSTALL, KUBERNETES, ENCRYPTION, POLICY, SECRETS, UPGRADE, TROUBLE, UNINSTALL,
         "docs/install/requirements.md")
PROGRAMS = ("agent/weftd", "agent/cli/weftctl", "agent/kube/weft-kube", "cni-shim/weft",
            "agent/weft-helper")
NOT_TYPED = {  # how the block begins, and why not
    "deploy/try": "the test 'try' does, with Ctrl-C at the end",
    "test/run": "it runs this test",
    "docker": "the journey 'first-day' does",
    "podman network": "likewise",
    "podman": "these machines have no registry to get a base image from",
    "weftctl set encrypt": "the test 'encrypt-readme' does, on a kernel with WireGuard",
    "weftctl rotate-key": "likewise",
    "ufw allow": "the test 'firewall-profiles' does",
    "firewall-cmd": "likewise",
    "kubectl apply -f deploy/kubernetes/reset.yaml": "it needs a cluster: see the suite 'kube'",
    "helm upgrade": "likewise",
}
# Of the Kubernetes page: without a cluster only the files can be looked at that they name.
NEED_A_CLUSTER = ("ctr", "kubectl")


def build(cable, manual):
    """The disk of a machine where a stranger has cloned, and built the package."""
    image = boot.Machine(cable, "image")
    image.power_on()
    clone(image)
    image.type(manual.take(INSTALL, "deploy/install-packages"))
    step("built from a fresh clone")
    check_kubernetes(image, manual)
    image.power_off()
    return image


def check_kubernetes(image, manual):
    """The image is made of the programs that test/run has built: a second build takes a minute."""
    for name in PROGRAMS:
        image.put(os.path.join(build_directory(), name), f"build/{name}")
    for words in ("deploy/image/build", "kubectl -n weft logs"):
        for line in manual.take(KUBERNETES, words).splitlines():
            if line.startswith(NEED_A_CLUSTER):
                files = [word for word in shlex.split(line, comments=True) if "deploy/" in word]
                image.type("\n".join(f"test -f {path}" for path in files))
            else:
                image.type(f"export WEFT_BUILD=build\n{line}")


def rotate(machines, manual):
    def all_have(n_keys):
        keys = [machine.json("weftctl", "status", "-o", "json")["keys"] for machine in machines]
        return all([key["nodes_with"] for key in one] == [3] * n_keys for one in keys) or \
            NotYet(str(keys))
    for words, n_keys in (("weftctl secret", 2), ("sed", 1)):
        machines[0].type(manual.take(SECRETS, words))
        copy_secret(machines)
        wait_until(lambda: all_have(n_keys), READY_S, f"{n_keys} keys on all nodes")


def start(machines, manual):
    for machine in machines:
        machine.type(manual.take(INSTALL, "apt install ./"))
    init = manual.take(INSTALL, "weftctl init").strip() + " 192.0.2.11"  # no default route here
    printed = machines[0].type(init).split()[-2:]
    join = manual.take(INSTALL, "weftctl join").replace("ADDRESS TOKEN", " ".join(printed))
    for machine in machines[1:]:
        assert "all is well" in (said := machine.type(join)), said
    must_be_ready(machines)
    for path in ("/usr/lib/cni/weft", "/etc/cni/net.d/10-weft.conflist"):
        machines[1].run("test", "-s", path)


def kill_agent(machine):
    machine.run("systemctl", "kill", "-s", "KILL", "weftd")
    wait_until(lambda: machine.run("systemctl", "show", "-P", "NRestarts", "weftd") == "1\n" or
               NotYet("no"), READY_S, "systemd starts the agent again")
    must_be_ready([machine], links=2)


def try_policy(machine, manual):
    """The block fails unless its last line says "allowed". No port is open, so a connection that
    gets through is reset at once."""
    machine.type(manual.take(POLICY, "cat >policies.yaml"))
    link, = machine.json("ip", "-n", "db", "-j", "-4", "addr", "show", "eth0")
    connect = f"bash -c '</dev/tcp/{link['addr_info'][0]['local']}/5432'"
    said = machine.type(f"ip netns exec web timeout {READY_S} {connect}", check=False)
    assert "refused" in said.stderr, f"web does not reach db: {said}"
    said = machine.type(f"ip netns exec job timeout 1 {connect}", check=False)
    assert said.returncode == TIMED_OUT, "job's connection to db"
    machine.type("for app in db web job; do weftctl detach $app; ip netns del $app; done")


def reboot(machines):
    """All of them at once, and nobody types anything. The creator comes back at another address."""
    for machine in machines:
        machine.power_off()
    for machine in machines:
        machine.power_on()
        assert machine.run("systemctl", "is-active", "weftd") == "active\n", "without an address"
    for machine in machines:
        plug_in(machine, 20 if machine is machines[0] else 10)
    must_be_ready(machines)
    for machine in machines:
        said = machine.run("journalctl", "--boot", "--unit=weftd")
        assert "denied" not in said, f"{machine.name} after a reboot:\n{said}"
    step("ready after a reboot, with addresses that came late")


def uninstall(machines, manual):
    for machine in machines:
        said = machine.type("exec 2>&1; " + manual.take(UNINSTALL, "apt purge"))
        assert "had not left" not in said, said
        must_be_clean(machine)


def check_readme():
    """README shortens the manual, so its commands are typed where the manual has them."""
    known = {line for page in PAGES for text in blocks_of(page) for line in text.splitlines()}
    assert [line for text in blocks_of("README.md") for line in text.splitlines()
            if line not in known and not line.startswith(("#", *NOT_TYPED))] == [], (
        "commands of README that the manual lacks")


def test_readme():
    check_readme()
    if reason := boot.why_not():
        raise Skip(reason)
    manual = Manual()
    # The machines have no network, but they see this one's cache.
    subprocess.run([os.path.join(HERE, "../../deploy/image/build"), "--download"], check=True)
    with boot.Cable() as cable:
        image = build(cable, manual)
        machines = [boot.Machine(cable, f"m{number}", image) for number in (1, 2, 3)]
        for machine in machines:
            machine.directory = CLONE
            machine.power_on()
            plug_in(machine)
        start(machines, manual)
        step("three machines are ready")
        pods = [attach(machine) for machine in machines[:2]]
        machines[0].type(manual.take(TROUBLE, "systemctl status"))
        machines[0].type(manual.take("docs/install/requirements.md", "nft list ruleset"))
        upgrade = manual.take(UPGRADE, "apt install --reinstall")
        must_lose_nothing(pods, "an upgrade", lambda: machines[1].type(upgrade))
        must_lose_nothing(pods, "kill -9", lambda: kill_agent(machines[1]))
        must_lose_nothing(pods, "a new key", lambda: rotate(machines, manual))
        try_policy(machines[2], manual)
        reboot(machines)
        pods = [attach(machine) for machine in machines]
        pods[2].run("ping", "-c", "1", pods[0].address)
        uninstall(machines, manual)
        step("uninstalled")
    unknown = [text for text in manual.left(*PAGES) if not text.startswith(tuple(NOT_TYPED))]
    assert unknown == [], "blocks of the manual that nobody types"
