# SPDX-License-Identifier: Apache-2.0
"""Measures what Weft holds on a machine, so that a soak can tell whether any of it grows."""

import os
import pathlib
import re

SERVICES = ("weftd", "weft-fast", "weft-dns", "weft-docker")
DIRECTORIES = ("/var/lib/weft", "/var/lib/weft-docker", "/run/weft", "/run/weft-docker",
               "/etc/weft", "/etc/cni")
# Each command prints one line for each object.
KERNEL = {"links": "ip -o link", "addresses": "ip -o addr", "routes": "ip route show table all",
          "routing rules": "ip rule", "neighbours": "ip neigh show nud permanent",
          "FDB entries": "bridge fdb", "qdiscs": "tc qdisc", "iptables rules": "iptables -S"}
# malloc keeps its high-water mark, and a log file grows until it is compacted.
SLACK_KIB = 256


def of_processes(host):
    found = {}
    for service in SERVICES:
        group = host.unit(service, "ControlGroup")
        for pid in host.run("cat", f"/sys/fs/cgroup{group}/cgroup.procs").split():
            status = pathlib.Path(host.live_path(f"/proc/{pid}/status")).read_text()
            name = status.split()[1]
            found[f"{name} KiB"] = int(re.search(r"RssAnon:\s*(\d+)", status)[1])
            found[f"{name} descriptors"] = len(os.listdir(host.live_path(f"/proc/{pid}/fd")))
    return found


def of_files(host):
    sizes = host.run("find", *DIRECTORIES, "-printf", "%s\n", check=False).stdout.split()
    return {"files": len(sizes), "files KiB": sum(map(int, sizes)) // 1024}


def of_kernel(host):
    found = {name: host.run(*command.split()).count("\n") for name, command in KERNEL.items()}
    objects = [body for item in host.json("nft", "-j", "list", "ruleset")["nftables"]
               for body in item.values() if body.get("table") == "weft"]
    found["nftables objects"] = len(objects)
    found["set elements"] = sum(len(body.get("elem", ())) for body in objects)
    return found


def measure(host):
    return of_processes(host) | of_files(host) | of_kernel(host)


def find_grown(samples):
    """Something has grown if it stays above its early peak for the whole last third."""
    third, grown = len(samples) // 3, {}
    assert third, "the soak was too short for three samples"
    for name in samples[0]:
        values = [sample[name] for sample in samples]
        print(name, *values)
        if min(values[-third:]) > max(values[:third]) + SLACK_KIB * name.endswith("KiB"):
            grown[name] = values
    return grown
