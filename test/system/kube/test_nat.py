# SPDX-License-Identifier: Apache-2.0
"""The section "Kubernetes" of docs/guides/homes.md, with the manifest as it is. n1 is the control
plane's node, behind a cloud's one-to-one NAT. n2 is behind a home router that forwards no port."""

import json

import pytest

from wefttest import NotYet, step, wait_until
from wefttest.kube import emulated, kubetest, operating, shop, weft
from wefttest.kube.kubernetes import UNDERLAY, Kubernetes, gateway

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.exclusive,
              pytest.mark.time_limit(1800)]

SLOW_S = 600
INNER = {"n1": "172.31.0.5", "n2": "192.168.1.10"}
OUTER = {"n1": f"{UNDERLAY}.1", "n2": f"{UNDERLAY}.2"}
KUBELET_PORT, FORWARDER_PORT = 10250, 10251


class Homes(Kubernetes):
    elsewhere = INNER

    def add_router(self, name, chain):
        router = self.underlay.add_netns(f"router-{name}")
        self.underlay.ip(f"""link add lan-{name} up type bridge
            link add in-{name} up master lan-{name} type veth peer name inner netns {router.name}
            link add out-{name} up master lan type veth peer name outer netns {router.name}""")
        router.ip(f"""addr add {gateway(INNER[name])}/24 dev inner
                      addr add {OUTER[name]}/24 dev outer
                      link set inner up
                      link set outer up""")
        router.sysctl("net/ipv4/ip_forward", 1)
        router.nft(f"""table ip router {{
            chain out {{ type nat hook postrouting priority srcnat; oifname "outer" masquerade; }}
            chain in {{ {chain}; }}
        }}""")

    def make_machines(self):
        super().make_machines()
        self.add_router("n1", "type nat hook prerouting priority dstnat; "
                        f"ip daddr {OUTER['n1']} dnat to {INNER['n1']}")
        self.add_router("n2", "type filter hook prerouting priority 0; "
                        'iifname "outer" ct state new drop')
        self.control.ip(f"route add {INNER['n1']} via {OUTER['n1']}")


def install(cluster):
    """Returns the agents' pods by node."""
    weft.name_leaders(cluster, "n1")
    cluster.kubectl("annotate", "node", "n1", f"weft/advertise={OUTER['n1']}")
    cluster.kubectl("apply", "-f", weft.MANIFEST)
    cluster.kubectl("wait", "--for=condition=Ready", "node", "--all", f"--timeout={SLOW_S}s")
    weft.wait_rolled_out(cluster, SLOW_S)
    step("the nodes are Ready")
    return {node: pod["metadata"]["name"] for node, pod in weft.agent_pods(cluster).items()}


def start_pod(cluster, name, node, *command, **spec):
    shop.apply(cluster, shop.pod(name, node, {}, *command, **spec))
    cluster.kubectl("-n", shop.SHOP, "wait", "--for=condition=Ready", f"pod/{name}",
                    f"--timeout={SLOW_S}s")
    return cluster.get("pod", name, "-n", shop.SHOP)["status"]["podIP"]


def dial_from_n1(cluster, address):
    """A real API server runs on n1. Ours is outside the guest, so n1 dials in its place."""
    start_pod(cluster, "forwarder", "n1", "/bin/busybox", "nc", "-ll", "-p", str(FORWARDER_PORT),
              "-e", "/bin/busybox", "nc", address, str(KUBELET_PORT), hostNetwork=True)
    cluster.control.nft(f"""table ip forwarder {{ chain out {{ type nat hook output priority -100
        ip daddr {address} tcp dport {KUBELET_PORT} dnat to {INNER['n1']}:{FORWARDER_PORT}
    }}; }}""")


def follow_guide(cluster, address):
    cluster.control.run("tee", "-a", "/etc/hosts", stdin=f"{INNER['n1']} n1\n{address} n2\n")
    server, flag = cluster.control.daemons["kube-apiserver"], "--kubelet-preferred-address-types="
    server.kill()
    server.start(*(f"{flag}Hostname" if word.startswith(flag) else word for word in server.argv))
    cluster.wait_api()


def wait_prints(cluster, text, *argv):
    def prints():
        done = cluster.kubectl("-n", shop.SHOP, *argv, check=False)
        return text in done.stdout or NotYet(done.stdout + done.stderr)
    wait_until(prints, 120, f"kubectl {' '.join(argv)} to print {text}", poll_s=2)


def check(cluster, agents):
    print(operating.wait_says(cluster, ("peers", "-v"), r"^n2 .* reachable .* encrypted .*\(NAT\)",
                              where=agents["n1"]))
    peers = json.loads(operating.wait_says(cluster, ("peers", "-o", "json"), where=agents["n1"]))
    address = next(peer["node_ip"] for peer in peers["peers"] if peer["name"] == "n2")
    shop.apply(cluster, *shop.namespace(shop.SHOP))
    pods = {name: start_pod(cluster, name, name, "/agnhost", "netexec",
                            f"--http-port={shop.HTTP_PORT}") for name in INNER}
    dial_from_n1(cluster, address)

    done = cluster.kubectl("-n", shop.SHOP, "logs", "n2", check=False)
    assert done.returncode and f"{INNER['n2']}:{KUBELET_PORT}" in done.stderr, f"logs: {done}"
    step(f"without the guide's steps: {done.stderr.strip()}")

    follow_guide(cluster, address)
    for client, server in ("n1", "n2"), ("n2", "n1"):
        wait_prints(cluster, f"{pods[client]}:", "exec", client, "--", "busybox", "timeout", "10",
                    "wget", "-qO-", f"http://{pods[server]}:{shop.HTTP_PORT}/clientip")
        wait_prints(cluster, "GET /clientip", "logs", server)
    step("logs and exec work on both nodes, and their pods reach each other")
    for where in agents.values():
        print(operating.wait_says(cluster, ("status",), "^all is well on 2 nodes", where=where))


def run_steps():
    with Homes(0) as cluster, emulated.nodes(cluster, "lan-{}".format), kubetest.telling(cluster):
        check(cluster, install(cluster))


def test_nat():
    kubetest.main(run_steps)
