# SPDX-License-Identifier: Apache-2.0
"""The section "Kubernetes" of docs/guides/homes.md, with the default settings. n1 is the control
plane's node, behind a cloud's one-to-one NAT. n2 is behind a home router that forwards no port."""

import pytest

from wefttest import NotYet, wait_until
from wefttest.kube import emulated, sample, weft
from wefttest.kube.emulated import WAIT_S
from wefttest.kube.kubernetes import UNDERLAY, Kubernetes, gateway
from wefttest.kube.pods import HTTP_PORT
from wefttest.kube.sample import NAMESPACE

pytestmark = [pytest.mark.slow, pytest.mark.story, pytest.mark.time_limit(1800)]

INNER = {"n1": "172.31.0.5", "n2": "192.168.1.10"}
OUTER = {"n1": f"{UNDERLAY}.1", "n2": f"{UNDERLAY}.2"}
KUBELET_PORT, FORWARDER_PORT = 10250, 10251


def add_router(kube, name, chain):
    router = kube.underlay.add_netns(f"router-{name}")
    kube.underlay.ip(f"""link add lan-{name} up type bridge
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


@pytest.fixture(scope="module")
def kube():
    with Kubernetes(0) as made:
        made.elsewhere = INNER
        add_router(made, "n1", "type nat hook prerouting priority dstnat; "
                   f"ip daddr {OUTER['n1']} dnat to {INNER['n1']}")
        add_router(made, "n2", "type filter hook prerouting priority 0; "
                   'iifname "outer" ct state new drop')
        made.control.ip(f"route add {INNER['n1']} via {OUTER['n1']}")
        with emulated.nodes(made, bridge_of="lan-{}".format):
            yield made


def wait_n2(kube):
    """Until n1 reaches it through WireGuard. Returns its address in the range."""
    def n2_in(answer):
        return [peer for peer in answer["peers"] if peer["name"] == "n2" and peer["behind_nat"]
                and (peer["path"], peer["encryption"]) == ("reachable", "encrypted")]
    answer = weft.wait_answer(kube, ["peers"], n2_in, pod=weft.agent_pods(kube)["n1"])
    return n2_in(answer)[0]["overlay_ip"]


def wait_prints(kube, text, *argv):
    def prints():
        done = kube.kubectl("-n", NAMESPACE, *argv, check=False)
        return text in done.stdout or NotYet(done.stdout + done.stderr)
    wait_until(prints, WAIT_S, f"kubectl {' '.join(argv)} to print {text}", poll_s=2)


def test_nodes_connect(kube):
    weft.name_leaders(kube, "n1")
    kube.kubectl("annotate", "node", "n1", f"weft/advertise={OUTER['n1']}")
    emulated.install(kube, weft.manifest())
    wait_n2(kube)


def test_kubectl_logs_fails_without_the_steps_of_the_guide(kube):
    emulated.start_servers(kube)
    # A real API server runs on n1. Ours is outside the guest, so n1 dials in its place.
    address = wait_n2(kube)
    emulated.start_pod(kube, sample.pod(
        "forwarder", "n1", {}, "/bin/busybox", "nc", "-ll", "-p", str(FORWARDER_PORT),
        "-e", "/bin/busybox", "nc", address, str(KUBELET_PORT), hostNetwork=True))
    kube.control.nft(f"""table ip forwarder {{ chain out {{ type nat hook output priority -100
        ip daddr {address} tcp dport {KUBELET_PORT} dnat to {INNER['n1']}:{FORWARDER_PORT}
    }}; }}""")
    done = kube.kubectl("-n", NAMESPACE, "logs", "n2", check=False)
    assert done.returncode != 0 and f"{INNER['n2']}:{KUBELET_PORT}" in done.stderr


def test_logs_exec_and_pods_work_after_these_steps(kube):
    kube.control.run("tee", "-a", "/etc/hosts", stdin=f"{INNER['n1']} n1\n{wait_n2(kube)} n2\n")
    server, flag = kube.control.daemons["kube-apiserver"], "--kubelet-preferred-address-types="
    server.restart(*(f"{flag}Hostname" if word.startswith(flag) else word for word in server.argv))
    kube.wait_api()
    address = {name: kube.get("pod", name, "-n", NAMESPACE)["status"]["podIP"] for name in INNER}
    for client, target in (("n1", "n2"), ("n2", "n1")):
        wait_prints(kube, f"{address[client]}:", "exec", client, "--", "busybox", "timeout", "10",
                    "wget", "-qO-", f"http://{address[target]}:{HTTP_PORT}/clientip")
        wait_prints(kube, "GET /clientip", "logs", target)


def test_service_is_encrypted_and_filtered(kube):
    emulated.assert_service_is_encrypted_and_filtered(kube)


def test_status_is_well(kube):
    weft.wait_well(kube)
