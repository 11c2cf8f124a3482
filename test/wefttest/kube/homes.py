# SPDX-License-Identifier: Apache-2.0
"""The lines of lines.py as Kubernetes Nodes, with the real weftd and weft-kube. The API server is
FAKE, and there is no kubelet and no kube-proxy, so that many Nodes fit into the guest that has
WireGuard. system/kube/test_nat.py has the real ones. n1 is the control plane."""

import contextlib
import copy
import json
import tempfile

from wefttest import traffic
from wefttest.kube import fakeapi, weftkube
from wefttest.kube.bare import SOCKET
from wefttest.kube.weft import CONTROL_PLANE
from wefttest.layout import RANGE
from wefttest.lines import Lines

SERVICES = "10.96.0.0/12"
API_PORT = 16443  # what the API server advertises, as in MicroK8s
# As kube-proxy's: it masquerades all clients but pods.
PROXY = f"""table ip proxy {{
    chain services {{ }}
    chain arriving {{ type nat hook prerouting priority dstnat; jump services; }}
    chain local {{ type nat hook output priority -100; jump services; }}
    chain translated {{
        type filter hook prerouting priority -99
        ct state new ct status dnat ip saddr != {RANGE} meta mark set mark | 0x4000
    }}
    chain leaving {{
        type nat hook postrouting priority srcnat
        mark & 0x4000 != 0 meta mark set mark ^ 0x4000 masquerade
    }}
}}"""


class ReviewingApi(fakeapi.FakeApi):
    """It believes a token that is a Node's name."""

    def do_other(self, conn, request):
        if not request.path.endswith("/tokenreviews"):
            return super().do_other(conn, request)
        name = json.loads(request.body)["spec"]["token"]
        return conn.reply(201, {"kind": "TokenReview", "status": {
            "authenticated": True, "audiences": ["weft"],
            "user": {"username": "system:serviceaccount:weft:weft",
                     "extra": {"authentication.kubernetes.io/node-name": [name],
                               "authentication.kubernetes.io/node-uid": [f"uid-of-{name}"]}}}})


class Homes(Lines):
    """No Node runs until the test calls start()."""

    def __init__(self, *kinds):
        super().__init__(*kinds, start=False)
        self.running, self.programs, self.services = contextlib.ExitStack(), {}, []

    def __enter__(self):
        super().__enter__()
        directory = self.running.enter_context(tempfile.TemporaryDirectory(prefix="weft-"))
        self.api = self.running.enter_context(
            ReviewingApi(fakeapi.make_certificates(f"{directory}/pki")))
        self.api.stored["kubernetes"] = {"spec": {"cidrs": [SERVICES]}}
        self.api.advertise(f"{self.nodes[0].address}:{API_PORT}")
        return self

    def __exit__(self, *failure):
        try:
            self.running.__exit__(*failure)
        finally:
            super().__exit__(*failure)

    def register(self, node, address=None):
        """As its kubelet does, which may also name another address than the machine has."""
        found = fakeapi.node(node.name, address=address or node.address)
        if node is self.nodes[0]:
            found["metadata"]["labels"][CONTROL_PLANE] = ""
            found["metadata"]["annotations"]["weft/leaders"] = node.name
        if node.site.has_nat and not node.site.is_home:
            found["metadata"]["annotations"]["weft/advertise"] = node.site.public
        self.api.happens("MODIFIED", found)

    def start(self, *nodes):
        for node in nodes:
            self.register(node)
            node.nft(PROXY + "".join(self.services))
            node.agent.start("--kube=on", "--name", node.name, f"--range={RANGE}")
        for node in nodes:
            node.agent.wait_listening()
            program = self.programs[node.name] = self.running.enter_context(
                weftkube.Kube(self.api.url, node.root(SOCKET), self.api.ca, name=node.name))
            weftkube.write(program.proof, node.name)
        for node in nodes:
            node.agent.wait_ready(traffic.WAIT_S * 4)

    def power_off(self, node):
        self.programs.pop(node.name).stop()
        super().power_off(node)

    def add_pod(self, node, name, **labels):
        """`name` is NAMESPACE/NAME."""
        namespace, _, short = name.partition("/")
        self.api.happens("MODIFIED", fakeapi.thing("Namespace", namespace))
        self.api.happens("MODIFIED", fakeapi.thing("Pod", name, labels, nodeName=node.name))
        return node.pod(short).attach(
            CNI_ARGS=f"IgnoreUnknown=1;K8S_POD_NAMESPACE={namespace};K8S_POD_NAME={short}")

    def add_service(self, address, backend):
        """For all ports."""
        self.services.append(f"\nadd rule ip proxy services ip daddr {address} dnat to {backend}")
        for node in self.nodes:
            if node.name in self.programs:
                node.nft(self.services[-1])

    def apply(self, policy, event="MODIFIED"):
        policy = copy.deepcopy(policy)
        policy["metadata"]["uid"] = f"uid-of-{policy['metadata']['name']}"
        self.api.happens(event, policy)
