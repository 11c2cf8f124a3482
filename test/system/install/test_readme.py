# SPDX-License-Identifier: Apache-2.0
"""Types what the manual says, as it stands, on three machines that boot (boot.py): a stranger who
does no more than that has a network, also after a reboot, an upgrade and kill -9 of the agent, and
can take it off again. A block of these pages that is neither typed nor named here with the reason
fails, and so does a command of README that they do not have."""

import os
import shlex
import subprocess

import pytest

from wefttest import SOURCE, build_directory, wait_until
from wefttest.install import boot
from wefttest.install.blocks import ENCRYPTION, INSTALL, UNINSTALL, blocks_of
from wefttest.install.person import CLONE, READY_S, clone, lossless, plug_in, traces, wait_ready

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(900)]

TIMED_OUT = 124  # timeout(1)
KUBERNETES, POLICY = "docs/install/kubernetes.md", "docs/guides/network-policy.md"
MANAGERS, UPGRADE = "docs/operate/managers.md", "docs/operate/upgrade.md"
TROUBLE = "docs/operate/troubleshooting.md"
PAGES = (INSTALL, KUBERNETES, ENCRYPTION, POLICY, MANAGERS, UPGRADE, TROUBLE, UNINSTALL,
         "docs/install/requirements.md")
PROGRAMS = ("agent/weftd", "agent/cli/weftctl", "agent/kube/weft-kube", "cni-shim/weft",
            "agent/weft-helper", "agent/fast/weft-fast")
NOT_TYPED = {  # how the block begins, and why not
    "deploy/try": "harness/test_try.py does",
    "test/run": "it runs this test",
    "docker": "journey/test_first_day.py does",
    "DOCKER_BUILDKIT=1 docker build": "package/test_container.py does",
    "curl": "release/test_machines.py does",
    "podman network": "likewise",
    "podman": "these machines have no registry to get a base image from",
    "weftctl set encrypt": "encrypt/test_guide.py does",
    "weftctl rotate-key": "likewise",
    "ufw allow": "firewall/test_firewall_profiles.py does",
    "firewall-cmd": "likewise",
    "kubectl apply -f reset.yaml": "it needs a cluster: see the suite 'kube'",
    "helm upgrade": "likewise",
    "deploy/packaging/image/push": "it needs a registry and a cluster",
}
# Of the Kubernetes page: without a cluster only the files can be looked at that they name.
NEED_A_CLUSTER = ("ctr", "kubectl")


@pytest.fixture(scope="module")
def image(cable, manual):
    """A machine where a stranger has cloned, and built the package."""
    # The machines have no network, but they see this one's cache.
    subprocess.run([f"{SOURCE}/deploy/packaging/image/build", "--download"], check=True)
    made = boot.NspawnHost(cable, "image")
    made.power_on()
    clone(made)
    made.type(manual.take(INSTALL, "deploy/packaging/install-packages"))
    return made


@pytest.fixture(scope="module")
def machines(cable, image):
    """They begin with copies of the image's disk."""
    image.power_off()
    made = [boot.NspawnHost(cable, f"m{number}", image) for number in (1, 2, 3)]
    for machine in made:
        machine.directory = CLONE
        machine.power_on()
        plug_in(machine)
    return made


def test_readme_has_only_commands_of_the_manual():
    """README shortens the manual, so its commands are typed where the manual has them."""
    known = {line for page in (*PAGES, "docs/tutorials/public.md")
             for text in blocks_of(page) for line in text.splitlines()}
    assert [line for text in blocks_of("README.md") for line in text.splitlines()
            if line not in known and line.partition(" #")[0].strip() not in known
            and not line.startswith(("#", *NOT_TYPED))] == []


def test_kubernetes_page_builds_an_image_and_names_real_files(image, manual):
    """The image is made of the programs that test/run has built: a second build takes a minute."""
    for name in PROGRAMS:
        image.put(os.path.join(build_directory(), name), f"build/{name}")
    for words in ("deploy/packaging/image/build", "kubectl -n weft exec"):
        for line in manual.take(KUBERNETES, words).splitlines():
            if line.startswith(NEED_A_CLUSTER):
                files = [word for word in shlex.split(line, comments=True) if "deploy/" in word]
                image.type("\n".join(f"test -f {path}" for path in files))
            else:
                image.type(f"export WEFT_BUILD=build\n{line}")


def test_install_init_and_join(machines, manual):
    for machine in machines:
        machine.type(manual.take(INSTALL, "apt install ./"))
    init = manual.take(INSTALL, "weftctl init").strip() + " 192.168.2.11"  # no default route here
    printed = machines[0].type(init).split()[-2:]
    join = manual.take(INSTALL, "weftctl join").replace("ADDRESS TOKEN", " ".join(printed))
    for machine in machines[1:]:
        assert "all is well" in machine.type(join)
    wait_ready(machines)
    for path in ("/usr/lib/cni/weft", "/etc/cni/net.d/10-weft.conflist"):
        machines[1].run("test", "-s", path)


@pytest.mark.usefixtures("pods")
def test_commands_for_looking_around(machines, manual):
    machines[0].type(manual.take(TROUBLE, "systemctl status"))
    machines[0].type(manual.take("docs/install/requirements.md", "nft list ruleset"))


def test_upgrade(machines, manual, pods):
    with lossless(pods):
        machines[1].type(manual.take(UPGRADE, "apt install --reinstall"))


def test_systemd_replaces_a_killed_agent(machines, pods):
    machine = machines[1]
    with lossless(pods):
        machine.run("systemctl", "kill", "-s", "KILL", "weftd")
        wait_until(lambda: machine.unit("weftd", "NRestarts") == "1", READY_S, "a new agent")
        wait_ready([machine], links=2)


def test_second_manager_forgets_a_node_and_lets_it_back(machines, manual):
    m1, m2, m3 = machines
    m1.type(manual.take(MANAGERS, "weftctl promote").replace("NODE", m2.name))
    m2.type(manual.take(MANAGERS, "weftctl forget").replace("NODE", f"{m3.name} --yes"))
    wait_ready([m1, m2])
    m3.type(m2.type(manual.take(MANAGERS, "weftctl token")))
    wait_ready(machines)


def test_recovery_keeps_the_addresses_of_pods(machines, manual, pods):
    printed = machines[0].type(manual.take(MANAGERS, "weftctl recover").strip() + " --yes")
    for machine in machines[1:]:
        machine.type(printed.splitlines()[-1])
    wait_ready(machines)
    pods[0].run("ping", "-c", "1", "-w", READY_S, pods[1].address)


def test_manager_returns_from_its_backup(machines, manual):
    manager = machines[0]
    manager.type("systemctl stop weftd\n" + manual.take(MANAGERS, "(umask 077"))
    manager.type("rm -r /etc/weft/* /var/lib/weft/*\n" + manual.take(MANAGERS, "tar -C / -xf"))
    wait_ready(machines)
    manager.type("rm weft-backup.tar; weftctl token")


def test_policy_of_the_guide(machines, manual):
    """The block fails unless its last line says "allowed". No port is open, so a connection that
    gets through is reset at once."""
    machine = machines[0]
    machine.type(manual.take(POLICY, "cat >policies.yaml"))
    link, = machine.json("ip", "-n", "db", "-j", "-4", "addr", "show", "eth0")
    connect = f"bash -c '</dev/tcp/{link['addr_info'][0]['local']}/5432'"
    web = machine.type(f"ip netns exec web timeout {READY_S} {connect}", check=False)
    assert "refused" in web.stderr
    job = machine.type(f"ip netns exec job timeout 1 {connect}", check=False)
    assert job.returncode == TIMED_OUT
    machine.type("for app in db web job; do weftctl detach $app; ip netns del $app; done")


def test_reboot_with_addresses_that_come_late(machines):
    """All of them at once, and nobody types anything. The creator comes back at another address."""
    for machine in machines:
        machine.power_off()
    for machine in machines:
        machine.power_on()
        assert machine.unit("weftd", "ActiveState") == "active"
    for machine in machines:
        plug_in(machine, 20 if machine is machines[0] else 10)
    wait_ready(machines)
    for machine in machines:
        assert "denied" not in machine.run("journalctl", "--boot", "--unit=weftd")
    first, _, last = [machine.add_pod("pod") for machine in machines]
    last.run("ping", "-c", "1", first.address)


def test_uninstall_leaves_nothing(machines, manual):
    for machine in reversed(machines):  # the only manager goes last
        said = machine.type("exec 2>&1; " + manual.take(UNINSTALL, "apt purge"))
        assert "had not left" not in said
        assert traces(machine) == []


@pytest.mark.usefixtures("machines")
def test_every_block_of_the_pages_was_typed(manual):
    assert [text for text in manual.left(*PAGES) if not text.startswith(tuple(NOT_TYPED))] == []
