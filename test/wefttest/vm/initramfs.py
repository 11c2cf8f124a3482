# SPDX-License-Identifier: Apache-2.0
"""The archive of files that a guest's kernel unpacks into its memory."""

import glob
import os
import re
import shutil
import stat
import subprocess

from wefttest.place import PATH

# What the tests start again and again, and what those programs read at each start.
PROGRAMS = ("sh", "env", "cat", "tee", "mkdir", "touch", "hostname", "mount", "umount", "unshare",
            "nsenter", "setpriv", "ip", "tc", "nft", "conntrack", "ping", "wg", "modprobe",
            "python3")
SETTINGS = ("/etc/ld.so.cache", "/etc/iproute2/*", "/usr/share/iproute2/*", "/etc/protocols",
            "/etc/nsswitch.conf", "/etc/passwd", "/etc/group", "/etc/localtime")


def write(out, files):
    """`files`: name -> the bytes of a program, or (mode, bytes). The format is in Linux's
    Documentation/driver-api/early-userspace/buffer-format.rst."""
    for inode, (name, entry) in enumerate({**files, "TRAILER!!!": b""}.items(), 1):
        mode, data = entry if isinstance(entry, tuple) else (stat.S_IFREG | 0o755, entry)
        fields = (inode, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(name.encode()) + 1, 0)
        head = f"070701{''.join(f'{field:08x}' for field in fields)}{name}\0".encode()
        for part in (head, data):
            out.write(part + bytes(-len(part) % 4))
    out.flush()


def add_path(files, path):
    """Adds it with each directory and symbolic link on the way. Returns its real path."""
    if path == "/":
        return path
    path = os.path.normpath(os.path.join(add_path(files, os.path.dirname(path)),
                                         os.path.basename(path)))
    mode = os.lstat(path).st_mode
    if stat.S_ISLNK(mode):
        files[path] = mode, os.fsencode(target := os.readlink(path))
        return add_path(files, os.path.join(os.path.dirname(path), target))
    if stat.S_ISDIR(mode):
        files[path] = mode, b""
    elif path not in files:
        with open(path, "rb") as f:
            files[path] = mode, f.read()
    return path


def often_used(top):
    """Copies of this machine's files, below `top`. A guest that starts `ip` from this machine's
    file system (9p) asks QEMU dozens of times, since it caches neither links nor open files."""
    programs = list(filter(None, (shutil.which(name, path=PATH) for name in PROGRAMS)))
    listed = subprocess.run(["ldd", *programs], capture_output=True, text=True).stdout
    files = {}
    for path in (*programs, *set(re.findall(r"(/\S+) \(0x", listed)),
                 *(path for pattern in SETTINGS for path in glob.glob(pattern))):
        if os.path.exists(path):
            add_path(files, path)
    return {top: (stat.S_IFDIR | 0o755, b""),
            **{top + path: entry for path, entry in files.items() if path != "/"}}
