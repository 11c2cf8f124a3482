# SPDX-License-Identifier: Apache-2.0
"""Cluster nodes on which a container runtime can run, and the image of their pods.

A runtime needs more than an agent does: control groups, and sysctls that it may write. So it lives
in an Engine: the node's network and files, with processes, mounts and control groups of its own.
The end of the Engine's PID 1 ends every container, which the cluster could not find by itself.

The runtimes read the configuration that the agent installs, and run the CNI program that it copies.
"""

import glob
import os
import shutil
import subprocess

from weftbuild.archive import write_image
from wefttest import Cluster, NotYet, RigError, Skip, wait_until
from wefttest.cluster import RECORDS
from wefttest.kube import groups
from wefttest.layout import TOOLS
from wefttest.place import Place, child_of, environment
from wefttest.runtimes import parts

CONF_DIR, BIN_DIR = "/var/lib/cni/net.d", "/var/lib/cni/bin"
CONFLIST = f"{CONF_DIR}/10-weft.conflist"
DEBIAN_PLUGINS = "/usr/lib/cni"
ARCHIVE = f"{TOOLS}/pod.tar"
PORT = 80  # every pod says its host name there
GROUPS = "weft-engines-"
# A runtime passes on only the text of an error, so this reason has no code to compare.
AGENT_IS_AWAY = "the agent is not running"

# Runtimes mount their pods' namespaces below /run/netns, where the node must see them too.
NODE_SETUP = f"""
mkdir -p {CONF_DIR} {BIN_DIR}
ln -s {DEBIAN_PLUGINS}/* {BIN_DIR}
rm -f {BIN_DIR}/weft
mount --bind /run/netns /run/netns
mount --make-shared /run/netns
"""

# $0 tag. For /sys and SIGCHLD see kube/host.py.
SETUP = f"""
umount -l /sys
mount -t sysfs sysfs /sys
{groups.MOUNT}
mount -t tmpfs "$0" /dev/shm
mount -t tmpfs "$0" /var/tmp
mount --bind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
trap '' CHLD
echo ready
exec cat >/dev/null
"""
UNSHARE = ("unshare", "--mount", "--ipc", "--pid", "--fork", "--kill-child=KILL",
           "--mount-proc", "--propagation", "unchanged")


class Engine(Place):
    def __init__(self, node, cluster_groups):
        self.node, self.name = node, node.name
        self.holder = subprocess.Popen(
            [*cluster_groups.boot(node.name), *node.enter, *UNSHARE, "sh", "-ec", SETUP, node.tag],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            env=environment(), start_new_session=True, cwd="/")
        if (said := self.holder.stdout.readline()) != "ready\n":
            raise RigError(f"no place for a runtime on {node.name}: {said}")
        self.enter = (*cluster_groups.join(node.name),
                      "nsenter", "-t", str(child_of(self.holder.pid)), "-a", "--")

    def end(self):
        """Before the cluster kills the rest. If an nsenter died first, its child would go to
        whoever adopts orphans, and PID 1 could not end before that one reaps it."""
        self.holder.stdin.close()
        self.holder.wait(60)


def write(node, path, text):
    with open(node.root(path), "w", encoding="utf-8") as f:
        f.write(text)


def read(node, path):
    with open(node.root(path), encoding="utf-8") as f:
        return f.read()


class CniCluster(Cluster):
    """Its agents install the CNI program and its configuration, as they do on a real machine."""

    def __init__(self, nodes, flags=(), programs=()):
        """`programs`: directories of the cache, whose programs nodes find before Debian's."""
        parts.installed("test", f"{DEBIAN_PLUGINS}/loopback")
        self.programs = programs
        super().__init__(nodes, ("--cni-conf-dir", CONF_DIR, "--cni-bin-dir", BIN_DIR,
                                 "--cni-shim", f"{TOOLS}/weft", *flags), default_via="eth0")

    def start_agents(self, extra=()):
        for directory in self.programs:
            for name in os.listdir(directory):
                os.symlink(os.path.join(directory, name), os.path.join(self.tools, name))
        for node in self.nodes:
            node.run("sh", "-ec", NODE_SETUP)
        super().start_agents(extra)
        for node in self.nodes:
            wait_until(lambda: os.path.exists(node.root(CONFLIST)) or NotYet("not written"), 60,
                       f"{CONFLIST} on {node.name}", [node.agent.process])
        self.wait_connected()


class EngineCluster(CniCluster):
    """Every node has an `engine`, and the archive of the image `image`."""

    def __init__(self, nodes, image, flags=(), programs=()):
        parts.installed("image", "runc", "busybox")
        if reason := groups.unsupported():
            raise Skip(reason)
        super().__init__(nodes, flags, programs)
        self.image = image
        self.groups = groups.Groups(GROUPS + self.id)

    def start_agents(self, extra=()):
        super().start_agents(extra)
        write_image(os.path.join(self.tools, os.path.basename(ARCHIVE)), self.image,
                    {"/bin/busybox": shutil.which("busybox")},
                    entrypoint=f"/bin/busybox nc -ll -p {PORT} -e /bin/busybox hostname".split())
        self.remove_dead_groups()
        self.groups.make()
        for node in self.nodes:
            node.engine = Engine(node, self.groups)

    def remove_dead_groups(self):
        """Of runs that were killed: the cluster has removed their processes and their records."""
        found = [path for top in self.groups.tops.values()
                 for path in glob.glob(top.replace(self.id, "*"))]
        groups.remove_trees([path for path in found
                             if not os.path.isdir(RECORDS.path(path.rpartition(GROUPS)[2]))])

    def remove(self):
        try:
            for node in self.nodes:
                if hasattr(node, "engine"):
                    node.engine.end()
        finally:
            super().remove()
            self.groups.remove()


def assert_fails(done, *values):
    """A command has failed, and names these values."""
    assert done.returncode != 0 and all(value in done.stderr for value in values), done


def who_answers(place, address, port=PORT):
    """The name of the pod behind an address and a port; NotYet with the reason if there is none."""
    done = place.run("timeout", 20, "busybox", "nc", address, port, check=False)
    return done.stdout.strip() or NotYet(done.stderr.strip() or "no answer")
