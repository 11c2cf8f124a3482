# SPDX-License-Identifier: Apache-2.0
"""The arm64 image runs on Debian's arm64 kernel, in one cluster with amd64 agents. The emulated
machine has the image's files, busybox and the kernel's modules. Each architecture reads a ledger
that the other has signed; `char` is unsigned on one and signed on the other."""

import glob
import io
import json
import os
import shlex
import shutil
import subprocess
import tarfile
import time

import pytest

from weftbuild import caches, cross
from wefttest import Cluster, NotYet, build_directory, image, step, traffic, wait_until
from wefttest.layout import SECRET, UNDERLAY
from wefttest.pod import CONFIG, cni_config
from wefttest.policies import pods, policy, rule
from wefttest.vm import initramfs
from wefttest.vm.kernels import Kernel, read_file

pytestmark = [pytest.mark.root, pytest.mark.search("builds"), pytest.mark.story,
              pytest.mark.time_limit(1500)]

ADDRESS = f"{UNDERLAY}.64"
SLOW_S = 400
MODULES = ("virtio_mmio", "virtio_net", "veth", "vxlan", "crc32c")
# Each line of the console is a command; "@@ CODE" ends its output.
INIT = f"""#!/busybox sh
/busybox tar -xf /image.tar && /busybox tar -xf /modules.tar
/busybox mkdir -p /bin /sbin /proc /sys /run /tmp /var/lib && /busybox --install -s /bin
ln -s /busybox /sbin/modprobe
export PATH=/usr/sbin:/usr/bin:/bin
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev
mount -t tmpfs -o mode=755 run /run
chmod 755 /; chmod 600 /secret
modprobe -a virtio_mmio virtio_net
ip link set lo up; ip link set eth0 up; ip addr add {ADDRESS}/24 dev eth0
echo 00000000000000000000000000000064 >/etc/machine-id
stty -echo
echo @@ 0
while read -r line; do eval "$line" </dev/null; echo "@@ $?"; done
"""


def debian_parts():
    """(the kernel, the path of busybox)"""
    top = os.path.join(caches.root("vm"), "arm64-packages")
    with caches.locked(caches.root("vm")):
        if not os.path.isdir(top):
            with caches.appearing(top) as out, cross.apt("arm64") as apt_get:
                wanted = cross.versions(apt_get, ["linux-image-cloud-arm64", "busybox-static"])
                cross.output(*apt_get, "download", *(name for name in wanted if name.startswith(
                    ("linux-image-6", "busybox-static"))), cwd=out)
                cross.output("dpkg-deb", "-x", *glob.glob(f"{out}/busybox*.deb"), out)
    return Kernel(*glob.glob(f"{top}/linux-image*.deb")), f"{top}/bin/busybox"


def modules_archive(kernel):
    top = os.path.join(kernel.top, "lib", "modules", kernel.version)
    netfilter = [os.path.basename(path).partition(".")[0]
                 for path in glob.glob(f"{top}/kernel/net/netfilter/nf*")]
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        for path in (*kernel.module_files([*MODULES, *netfilter]), f"{top}/modules.dep",
                     f"{top}/modules.alias"):
            archive.add(path, os.path.relpath(path, kernel.top))
    return content.getvalue()


class ArmConsole:
    """The emulated machine, with a cable to the cluster's LAN."""

    def __init__(self, cluster, layer, tmp):
        kernel, busybox = debian_parts()
        with open(os.path.join(tmp, "initramfs"), "wb") as out:
            initramfs.write(out, {
                "init": INIT.encode(), "busybox": read_file(busybox), "image.tar": layer,
                "modules.tar": modules_archive(kernel),
                "secret": read_file(os.path.join(cluster.tools, "secret"))})
        cluster.underlay.ip("tuntap add arm mode tap\nlink set arm master lan up")
        self.qemu = cluster.underlay.popen(
            "qemu-system-aarch64", "-M", "virt", "-accel", "tcg", "-cpu", "cortex-a72", "-m", 512,
            "-nodefaults", "-display", "none", "-no-reboot", "-serial", "stdio",
            "-kernel", kernel.image, "-initrd", out.name,
            "-append", "console=ttyAMA0 quiet panic=-1 oops=panic cryptomgr.notests",
            "-netdev", "tap,id=lan,ifname=arm,script=no,downscript=no",
            "-device", "virtio-net-device,netdev=lan",
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        print(self.answer()[1], end="")
        self.run(f"date -s @{time.time():.0f}")

    def answer(self):
        text = ""
        while not (line := traffic.wait_line(self.qemu, SLOW_S, f"arm64, after {text!r}")
                   ).rpartition("@@ ")[1]:
            text += line + "\n"
        rest, _, code = line.rpartition("@@ ")
        return int(code), text + rest

    def attempt(self, command):
        """(exit code, output)"""
        self.qemu.stdin.write(f"{{ {command}; }}\n".encode())
        self.qemu.stdin.flush()
        return self.answer()

    def run(self, command):
        code, said = self.attempt(command)
        assert code == 0, f"on arm64 '{command}' ended with {code}: {said}"
        return said

    def wait(self, command):
        """Repeats it until it works: weftctl and the CNI program give up by the wall clock."""
        def works():
            code, said = self.attempt(command)
            return [said] if code == 0 else NotYet(said)
        return wait_until(works, SLOW_S, f"'{command}' on arm64", poll_s=2)[0]

    def join(self, peer):
        self.run("printf 'WEFT_NAME=arm\\nWEFT_SECRET_FILE=/secret\\n' >/conf")
        self.wait(f"WEFT_CONF=/conf weftctl join {peer.address} {peer.invitation()[2]}")

    def start_agent(self, peer):
        self.run(f"weftd --name arm --node-ip {ADDRESS} --secret-file /secret --peer {peer.address}"
                 " >>/log 2>&1 & agent=$!")
        self.wait("weftctl status -o json | grep -q '\"state\":.\"ready\"'")

    def add_pod(self, name, config=None):
        """By the image's CNI program. Returns the address; $NAME is a process of the pod."""
        self.run(f"unshare -n sleep 1d & {name}=$!")
        self.wait(f"[ $(readlink /proc/${name}/ns/net) != $(readlink /proc/1/ns/net) ]")
        result = self.wait(f"echo {shlex.quote(json.dumps(config or CONFIG))} | CNI_COMMAND=ADD "
                           f"CNI_CONTAINERID={name} CNI_NETNS=/proc/${name}/ns/net CNI_IFNAME=eth0 "
                           f"CNI_PATH=/ CNI_ARGS='K8S_POD_NAMESPACE=rig;K8S_POD_NAME={name}' "
                           "/usr/lib/weft/weft")
        return json.loads(result)["ips"][0]["address"].removesuffix("/32")


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    """The image, and the path of its bill of materials."""
    if lacking := [name for name in ("qemu-system-aarch64", "qemu-aarch64", "aarch64-linux-gnu-gcc")
                   if not shutil.which(name)]:
        pytest.skip(f"{', '.join(lacking)} not installed: run "
                    "deploy/packaging/install-packages vm cross")
    directory = tmp_path_factory.mktemp("image")
    bill = f"{directory}/sbom.json"
    return image.build(f"{directory}/arm64.tar", "--arch", "arm64", "--sbom", bill,
                       "--build-dir", build_directory() + "-arm64"), bill


@pytest.fixture(scope="module")
def cluster(built):
    """n1 has created it, and n2 joins later."""
    with Cluster(2, start=False) as made:
        made.nodes[0].start_agent([], init=True)
        made.nodes[0].agent.wait_ready()
        yield made


@pytest.fixture(scope="module")
def console(cluster, built, tmp_path_factory):
    if not os.path.exists("/dev/net/tun"):
        pytest.skip("there is no /dev/net/tun for the virtual machine's cable")
    return ArmConsole(cluster, built[0].layer, tmp_path_factory.mktemp("arm64"))


@pytest.fixture
def arm(console):
    """pytest shows the agent's log if the test has failed."""
    yield console
    print("--- agent on arm64\n" + console.attempt("tail -n 40 /log")[1])


@pytest.fixture(scope="module")
def near(cluster):
    return cluster.nodes[0].pod("near").attach()


@pytest.fixture(scope="module")
def address(console):
    """Of the pod $first on arm64."""
    return console.add_pod("first")


def wait_full_packet(place, address):
    wait_until(lambda: not (why := traffic.ping(place, address, 5, "-s", "1422", "-M", "do"))
               or NotYet(why), SLOW_S, f"{place.name} reaches {address}")


def test_image_passes_the_checks_of_the_amd64_image(built):
    archive, bill = built
    assert archive.config["architecture"] == "arm64"
    archive.assert_entries()
    archive.assert_contents()
    archive.assert_sizes()
    archive.assert_sbom(bill)
    assert caches.root("cross").encode() not in archive.layer, "the image names the sysroot"


def test_agent_joins_an_amd64_cluster(cluster, arm):
    step(arm.run("uname -mr; weftd --version; weft-kube --version"))
    arm.join(cluster.nodes[0])
    arm.start_agent(cluster.nodes[0])


def test_pods_reach_each_other(arm, near, address):
    second = arm.add_pod("second")
    wait_full_packet(near, address)
    for target in (second, near.address, near.node.address):
        arm.wait(f"nsenter -t $first -n ping -c 1 -W 5 {target}")


def test_policy_tells_amd64_pods_apart(cluster, arm):
    """Labels cross the architectures, and the filter has the byte order that the kernel wants."""
    def connects(pod, port):
        return not pod.run("bash", "-c", f"timeout 3 bash -c ': </dev/tcp/{db}/{port}'",
                           check=False).returncode
    rules = policy("db", {"app": "db"}, [rule([pods(app="web")], [{"port": 5432}])])
    cluster.nodes[0].weftctl("promote", "arm", timeout_s=SLOW_S)
    arm.wait(f"echo {shlex.quote(json.dumps(rules))} >/policy && weftctl policy apply /policy")
    db = arm.add_pod("db", cni_config(app="db"))
    arm.run("for port in 5432 5433; do nsenter -t $db -n nc -ll -p $port -e true & done")
    web, job = (cluster.nodes[0].add_pod(app, app=app) for app in ("web", "job"))
    wait_until(lambda: connects(web, 5432), SLOW_S, "the allowed connection")
    assert not connects(job, 5432)
    assert not connects(web, 5433)


@pytest.mark.usefixtures("arm")
def test_arm64_leader_gives_blocks_to_a_new_node(cluster, address):
    old, late = cluster.nodes
    old.weftctl("leader", "move", "arm", timeout_s=SLOW_S)
    late.agent.start("--name", late.name, "--node-ip", late.address, "--peer", ADDRESS,
                     "--secret-file", SECRET)
    late.agent.wait_ready(SLOW_S)
    wait_full_packet(late.pod("late").attach(), address)


def test_agent_reads_its_files_after_a_kill(arm, near, address):
    arm.run("kill -9 $agent; wait $agent; true")
    wait_full_packet(near, address)
    arm.start_agent(near.node)
    assert address in arm.wait("weftctl pods")
    wait_full_packet(near, arm.add_pod("third"))
    status = json.loads(arm.wait("weftctl status -o json 2>/dev/null || [ $? = 3 ]"))
    assert status["kernel"]["failed"] == 0
