# SPDX-License-Identifier: Apache-2.0
"""From the previous version, which ignores the policies in the API server, to this one. First only
the image is replaced, so weft-kube lacks its new rights. No allowed connection loses a packet."""

import os
import subprocess

import faults
import kubetest
import networks
import previous
import probe
import shop
import weft
from check import build_directory, must, step
from cluster import Cluster
from shop import SHOP, admits, pod, policy, selects
from space import NotYet, wait_until

OLD_IMAGE = "localhost/weft:previous"
RATE_HZ = 200


def install_previous(cluster, source):
    archive, manifest = cluster.path("previous.tar"), cluster.path("previous.yaml")
    subprocess.run([os.path.join(source, "deploy/image/build"), "--out", archive, "--ref",
                    OLD_IMAGE], env={**os.environ, "WEFT_BUILD": os.path.join(source, "build")},
                   stdout=subprocess.DEVNULL, check=True)
    networks.load(cluster, archive)
    with open(os.path.join(source, "deploy/kubernetes/weft.yaml"), encoding="ascii") as f, \
            open(manifest, "w", encoding="ascii") as copy:
        copy.write(weft.IMAGE.sub(rf"\1{OLD_IMAGE}", f.read()))
    weft.install(cluster, manifest)


def replace_image(cluster):
    with open(weft.MANIFEST, encoding="ascii") as f:
        image = weft.IMAGE.search(f.read())[2]
    cluster.kubectl("-n", weft.NAMESPACE, "set", "image", "ds/weft", f"*={image}")
    weft.wait_rolled_out(cluster, 240)
    for node in cluster.nodes:
        said = " ".join(weft.ask(node, "status")["warnings"])
        must("forbids us to list" in said and "apply the manifest of this version" in said,
             f"{node.name} does not say what it lacks: {said}")
    step(f"with the old role: {said}")


def enforces(node):
    state = weft.ask(node, "policy")["enforcement"]
    return state == "enforcing" or NotYet(state)


def run(mode):
    source = previous.build()
    with kubetest.told(Cluster(3, mode, build_directory())) as cluster:
        install_previous(cluster, source)
        shop.apply(cluster, *shop.namespace(SHOP), policy("closed", {}),
                   admits("db", "db", podSelector=selects(role="may")),
                   policy("out", {"role": "may"}, egress=[{"to": [{"podSelector": {}}]}]),
                   *shop.database("n1"), pod("stranger", "n2", {}),
                   pod("may2", "n2", {"role": "may"}), pod("may3", "n3", {"role": "may"}))
        at = shop.places(cluster)
        db, service = at["db"], shop.service_address(cluster)
        shop.wait_served(at["may2"], service)
        must(probe.ping(at["stranger"], db.address) is None, "the previous version has policies")
        weft.load_image(cluster)
        with probe.Stream(at["may2"], db, service, rate=RATE_HZ) as second, \
                probe.Stream(at["may3"], db, rate=RATE_HZ, port=probe.STREAM_PORT + 1) as third:
            replace_image(cluster)
            weft.install(cluster)
            weft.wait_rolled_out(cluster, 240)
            for node in cluster.nodes:
                wait_until(lambda: enforces(node), 240, f"{node.name} enforces", poll_s=1)
            wait_until(lambda: probe.ping(at["stranger"], db.address, 1), 30, "db is closed")
            for stream in (second, third):
                stream.wait_more(400)
                faults.must_lose_nothing(stream, "Weft was upgraded and began to enforce")
