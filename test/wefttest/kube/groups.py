# SPDX-License-Identifier: Apache-2.0
"""Control groups of a cluster, in the one hierarchy of version 2 or in each of version 1:

    CLUSTER/MACHINE         the root that the machine's kubelet or runtime sees
    CLUSTER/MACHINE/system  its PID 1 and its daemons

In version 2 only the host's root may both hold processes and pass controllers on. That is why
`system` exists, and why CLUSTER is below the host's root there, and not below our own group.

The groups prove that a cluster is gone: a process that survived everything would still be in
one of them, and a group with a process in it cannot be removed.
"""

import os

from wefttest import NotYet, RigError, wait_until

MOUNTS = "/sys/fs/cgroup"
V2 = os.path.exists(f"{MOUNTS}/cgroup.controllers")
V2_CONTROLLERS = ("cpu", "cpuset", "io", "memory", "pids")
V1_HIERARCHIES = ("cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids",
                  "name=systemd")
ENABLE = " ".join(f"+{name}" for name in V2_CONTROLLERS)
# By default a whole cluster is worth one busy process of the host, and misses every deadline
# beside a build.
CPU_FACTOR = 4

# Shell commands that mount a machine's groups in its fresh /sys.
MOUNT_V2 = f"""
mount -t cgroup2 cgroup2 {MOUNTS}
echo {ENABLE} >{MOUNTS}/cgroup.subtree_control
"""
MOUNT_V1 = f"""
mount -t tmpfs -o mode=755 tmpfs {MOUNTS}
for hierarchy in {" ".join(V1_HIERARCHIES)}; do
	name=${{hierarchy#name=}}
	mkdir "{MOUNTS}/$name"
	[ "$name" = "$hierarchy" ] || hierarchy="none,$hierarchy"
	mount -t cgroup -o "$hierarchy" cgroup "{MOUNTS}/$name"
done
"""
MOUNT = MOUNT_V2 if V2 else MOUNT_V1

# Puts the shell into the groups of $1 (by blanks), then becomes the rest of its arguments.
JOIN = 'for d in $1; do echo $$ >"$d/cgroup.procs" || exit 1; done; shift; exec "$@"'


def parents():
    """Hierarchy -> the group in which clusters are made."""
    if V2:
        return {"unified": MOUNTS}
    with open("/proc/self/cgroup", encoding="ascii") as f:
        fields = (line.rstrip("\n").split(":", 2) for line in f)
        return {name: os.path.join(MOUNTS, name.removeprefix("name="), own.strip("/"))
                for _, name, own in fields if name in V1_HIERARCHIES}


def unsupported():
    """Why no cluster can be made here, in a sentence; "" when it can."""
    if not V2:
        if missing := sorted(set(V1_HIERARCHIES) - set(parents())):
            return ("needs control groups of version 2, or of version 1 with a separate hierarchy "
                    f"for each of {', '.join(missing)}")
    elif missing := sorted(set(V2_CONTROLLERS) - set(read(MOUNTS, "cgroup.controllers").split())):
        return f"needs these controllers in {MOUNTS}: {', '.join(missing)}"
    elif os.path.exists(f"{MOUNTS}/cgroup.type") and read(MOUNTS, "cgroup.procs"):
        return f"{MOUNTS} is a container's group and holds processes: move them to a group below it"
    return ""


def write(directory, name, text):
    with open(os.path.join(directory, name), "w", encoding="ascii") as f:
        f.write(str(text))


def read(directory, name):
    with open(os.path.join(directory, name), encoding="ascii") as f:
        return f.read()


def make(path, hierarchy):
    os.mkdir(path)
    if hierarchy == "cpuset":  # a new one has no CPU and takes no process
        for name in ("cpuset.cpus", "cpuset.mems"):
            write(path, name, read(os.path.dirname(path), name))


def remove_trees(tops, seconds=10):
    """Remove groups with what is below them, as soon as their processes are gone."""
    def gone():
        left = []
        for top in tops:
            for where, _, _ in os.walk(top, topdown=False):
                try:
                    os.rmdir(where)
                except FileNotFoundError:
                    pass
                except OSError:
                    left.append(where)
        return not left or NotYet(f"{left[0]} has processes {pids_in(left)}")
    wait_until(gone, seconds, "removal of control groups")


def pids_in(directories):
    found = set()
    for top in directories:
        for where, _, _ in os.walk(top):
            try:
                found.update(map(int, read(where, "cgroup.procs").split()))
            except OSError:
                pass  # removed meanwhile
    return sorted(found)


def joining(directories):
    return ("sh", "-c", JOIN, "join", " ".join(directories))


class Groups:
    def __init__(self, name):
        reason = unsupported()
        if reason:
            raise RigError(reason)
        self.tops = {hierarchy: os.path.join(parent, name)
                     for hierarchy, parent in parents().items()}

    def make(self):
        for hierarchy, top in self.tops.items():
            make(top, hierarchy)
        if V2:
            # They stay enabled in the root, as after runc: others may have begun to use them.
            for group in (MOUNTS, self.tops["unified"]):
                write(group, "cgroup.subtree_control", ENABLE)
            write(self.tops["unified"], "cpu.weight", CPU_FACTOR * 100)
        else:
            write(self.tops["cpu"], "cpu.shares", CPU_FACTOR * 1024)

    def boot(self, machine):
        """Makes the machine's groups. Returns the command that leads its first process into them,
        in a new cgroup namespace. Those of an earlier boot are removed: their root would refuse
        that process, and a kubelet would wait for seconds at the group of each dead container."""
        roots = [os.path.join(top, machine) for top in self.tops.values()]
        remove_trees(roots)
        for hierarchy, root in zip(self.tops, roots):
            make(root, hierarchy)
            make(os.path.join(root, "system"), hierarchy)
        return (*joining(roots), "unshare", "--cgroup", *self.join(machine))

    def join(self, machine):
        """The command that leads into the groups of a machine that has booted."""
        return joining(os.path.join(top, machine, "system") for top in self.tops.values())

    def pids(self):
        return pids_in(self.tops.values())

    def remove(self):
        remove_trees(list(self.tops.values()))
