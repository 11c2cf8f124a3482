# SPDX-License-Identifier: Apache-2.0
"""The real Weave Net 2.8.1 as a DaemonSet, for the test that moves a cluster away from it.

WEAVER names its program `weaver`; `weaveutil`, which is also its CNI plugin, lies beside that. The
nodes' kernel need not have Open vSwitch, so Weave carries packets in its sleeve. Its policy
controller does not run, and its check for new versions is off.
"""

import json
import os
import shutil

from weftbuild import archive, libraries
from wefttest import Skip
from wefttest.kube import networks, objects, peers
from wefttest.kube.networks import CNI_BIN, CONFLISTS

RANGE, IMAGE, STATE = "10.32.0.0/12", "weft.test/weave:2.8.1", "/var/lib/weave"
CONFLIST = {"cniVersion": "0.3.0", "name": "weave", "plugins": [
    {"name": "weave", "type": "weave-net", "hairpinMode": True},
    {"type": "portmap", "capabilities": {"portMappings": True}, "snat": True}]}
# Does what the scripts in Weave's own image do. The arguments are the nodes' addresses.
LAUNCH = f"""
post() {{ busybox wget -qO- --post-data= "http://127.0.0.1:6784/$1"; }}
busybox cp -f /weaveutil {CNI_BIN}/weave-net
/weaver --port=6783 --no-fastdp --mtu=1376 --http-addr=127.0.0.1:6784 --docker-api= --no-dns \\
    --name=02:77:00:00:00:0${{NODE#n}} --nickname=$NODE --db-prefix={STATE}/weave-net \\
    --ipalloc-range={RANGE} --ipalloc-init=consensus=$# "$@" &
until address=$(post ip/weave:expose); do kill -0 $!; busybox sleep 1; done
post expose/$address
echo '{json.dumps(CONFLIST)}' >{CONFLISTS}/10-weave.conflist
busybox touch /ready
wait
"""


def weaver():
    if not os.environ.get("WEAVER"):
        raise Skip("WEAVER does not name the program weaver of Weave Net 2.8.1")
    return os.environ["WEAVER"]


def load_image(kube):
    programs = {"/weaver": weaver(), "/usr/sbin/ipset": shutil.which("ipset"),
                "/weaveutil": os.path.join(os.path.dirname(weaver()), "weaveutil")}
    files = {**programs, **{path: path for path in libraries.needed_by(programs.values())},
             **peers.iptables(), "/bin/busybox": shutil.which("busybox")}
    libm, = (path.replace("/libc.", "/libm.") for path in files if "/libc.so" in path)
    files[libm] = libm  # iptables loads it to read kube-proxy's rules.
    links = {f"/usr/sbin/{name}": os.path.realpath(shutil.which("iptables"))
             for name in peers.IPTABLES}
    archive.write_image(kube.path("weave.tar"), IMAGE, files, links)
    networks.load_image(kube, kube.path("weave.tar"))


def install(kube):
    load_image(kube)
    labels, mounts = {"name": "weave-net"}, {"bin": CNI_BIN, "conf": CONFLISTS, "state": STATE}
    container = objects.container(
        "/bin/busybox", "sh", "-ec", LAUNCH.replace("$", "$$"), "-",
        *(node.address for node in kube.nodes))
    container.update(
        image=IMAGE, securityContext={"privileged": True},
        env=[{"name": "CHECKPOINT_DISABLE", "value": "1"},
             {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
        readinessProbe={"exec": {"command": ["/bin/busybox", "test", "-e", "/ready"]},
                        "periodSeconds": 2, "timeoutSeconds": 9},
        volumeMounts=[{"name": name, "mountPath": path} for name, path in mounts.items()])
    spec = {"hostNetwork": True, "tolerations": [{"operator": "Exists"}], "containers": [container],
            "terminationGracePeriodSeconds": 1,
            "volumes": [{"name": name, "hostPath": {"path": path, "type": "DirectoryOrCreate"}}
                        for name, path in mounts.items()]}
    kube.apply({"apiVersion": "apps/v1", "kind": "DaemonSet",
                "metadata": {"name": "weave-net", "namespace": "kube-system"},
                "spec": {"selector": {"matchLabels": labels},
                         "template": {"metadata": {"labels": labels}, "spec": spec}}})
    kube.wait_nodes_ready()
