# SPDX-License-Identifier: Apache-2.0
"""Beside other real programs on the host, each promise holds, or status gives a command that makes
it hold. Each program is installed before Weft in one test, and after it in another."""

import ipaddress
import os
import shutil
import subprocess

import pytest

from wefttest import wait_until
from wefttest.journey import steps
from wefttest.journey.hosts import NETWORKD_AND_RESOLVED, ROUTER
from wefttest.kube import cache
from wefttest.layout import RANGE
from wefttest.sabotage.machines import Machines

pytestmark = [pytest.mark.cores(0.6), pytest.mark.time_limit(600)]

CALM_S = 15
QUIET = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}

# The firewalls get only the ports between nodes, which is as far as many people read.
UFW = """apt install ufw
         ufw allow 6785/tcp; ufw allow 6785:6786/udp; ufw --force enable"""
FIREWALLD = """apt install firewalld
               firewall-cmd --permanent --add-port=6785/tcp --add-port=6785-6786/udp
               firewall-cmd --reload"""
ORACLE = """iptables -A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT
            iptables -A INPUT -p icmp -j ACCEPT
            iptables -A INPUT -i lo -j ACCEPT
            iptables -A INPUT -p tcp --dport 6785 -j ACCEPT
            iptables -A INPUT -p udp --dport 6785:6786 -j ACCEPT
            iptables -A INPUT -j REJECT --reject-with icmp-host-prohibited
            iptables -A FORWARD -j REJECT --reject-with icmp-host-prohibited
            iptables -A OUTPUT -d 169.254.0.0/16 -p tcp -j REJECT --reject-with tcp-reset"""
FAIL2BAN = """apt install fail2ban
              touch /var/log/auth.log
              printf '[sshd]\\nbackend = polling\\n' >/etc/fail2ban/jail.local
              systemctl restart fail2ban
              until fail2ban-client status sshd; do systemctl is-active fail2ban; done
              fail2ban-client set sshd banip 203.0.113.9"""
# It would wait for udev, which these machines lack. Where no server answers, it makes up addresses.
DHCPCD = """apt install dhcpcd
            printf '%s\\n' nodev 'interface eth0' "static ip_address=$ADDRESS/24" \\
                "static routers=$GATEWAY" "static domain_name_servers=$GATEWAY" >>/etc/dhcpcd.conf
            systemctl restart dhcpcd"""
NETWORK_MANAGER = """rm /etc/network/interfaces.d/eth0
                     apt install network-manager
                     nmcli connection add type ethernet ifname eth0 con-name lan ip4 $ADDRESS/24 \\
                         gw4 $GATEWAY ipv4.dns $GATEWAY
                     nmcli connection up lan"""


def typing(commands):
    def install(scene):
        steps.on_each(scene.nodes, lambda host: host.type(
            f"ADDRESS={host.address} GATEWAY={ROUTER}\n{commands}"))
    return install


def tailscale(scene):
    programs = cache.tailscale()
    if not os.path.isdir(programs):
        pytest.skip(f"Tailscale is not built: run {cache.COMMAND} --tailscale")
    scene.router.popen(f"{programs}/control", ROUTER, **QUIET)
    for host in scene.nodes:
        for name in ("tailscale", "tailscaled"):
            host.put(f"{programs}/{name}", f"/usr/bin/{name}")
        host.type(f"""systemd-run --unit=tailscaled --service-type=notify \\
                          tailscaled --no-logs-no-support --port=41641
                      tailscale up --login-server=http://{ROUTER} --accept-dns=false \\
                          --timeout=60s""")


def tailscale_below(scene):
    tailscale(scene)
    scene.cloud.join_at = scene.cloud.type("tailscale ip -4").strip()
    scene.home.type(f"tailscale ping --until-direct {scene.cloud.join_at}")


def wg_quick(scene):
    """wg-quick falls back on wireguard-go if the kernel has no WireGuard."""
    if not shutil.which("wireguard-go"):
        pytest.skip("wireguard-go is not installed")
    router = scene.router
    keys = [router.run("wg", "genkey").strip() for _ in range(2)]
    public = [router.run("wg", "pubkey", stdin=key).strip() for key in keys]
    router.run("sh", "-ec", f"""wireguard-go vpn >/dev/null 2>&1
        wg set vpn listen-port 51820 private-key /dev/stdin peer {public[1]} allowed-ips 10.66.0.2
        ip addr add 10.66.0.1/24 dev vpn; ip link set vpn up""", stdin=keys[0])
    scene.home.write("/etc/wireguard/vpn.conf", f"""[Interface]
        PrivateKey = {keys[1]}\nAddress = 10.66.0.2/32\n[Peer]
        PublicKey = {public[0]}\nAllowedIPs = 0.0.0.0/0\nEndpoint = {ROUTER}:51820\n""")
    scene.home.type("apt install wireguard-tools wireguard-go; systemctl start wg-quick@vpn")


# How to install it, what its owner does later, and whether promises may need a command.
NEIGHBOURS = {
    "ufw": (typing(UFW), "ufw reload", True),
    "tailscale": (tailscale, "systemctl restart tailscaled", False),
    "wg_quick": (wg_quick, "systemctl try-restart wg-quick@vpn || true", False),
    "firewalld": (typing(FIREWALLD), "firewall-cmd --reload", True),
    "oracle": (typing(ORACLE), "true", True),
    "nftables": (typing("systemctl enable --now nftables"), "systemctl reload nftables", False),
    "fail2ban": (typing(FAIL2BAN), "fail2ban-client reload", False),
    "network_manager": (typing(NETWORK_MANAGER), "systemctl restart NetworkManager", False),
    "networkd": (typing(NETWORKD_AND_RESOLVED), "systemctl restart systemd-networkd", False),
    "dhcpcd": (typing(DHCPCD), "systemctl restart dhcpcd", False),
}
CASES = [pytest.param(name, order, marks=pytest.mark.slow if name in ("ufw", "tailscale")
                      else pytest.mark.search("variants"))
         for name in NEIGHBOURS for order in ("before", "after")]


@pytest.fixture
def scene(package):
    with Machines() as made:
        yield made.boot(package)


@pytest.mark.parametrize(("name", "order"), CASES)
def test_promises_hold(scene, name, order):
    install, later, may_need_command = NEIGHBOURS[name]
    if order == "before":
        install(scene)
    scene.install_weft()
    scene.start_containers()
    if order == "after":
        assert scene.follow_status(0) == []
        install(scene)
    typed = scene.follow_status(CALM_S)
    assert may_need_command or not typed, typed
    typing(later)(scene)
    assert scene.follow_status(CALM_S) == []
    assert [host.weftctl_json("status")["warnings"] for host in scene.nodes] == [[], []]


@pytest.mark.slow
def test_nodes_join_over_tailscale(scene):
    tailscale_below(scene)
    scene.install_weft("WEFT_TRUSTED_NETWORK=100.64.0.0/10")  # as docs/install/k3s.md says
    scene.start_containers()
    assert scene.follow_status(3 * CALM_S) == []
    for host in scene.nodes:
        assert host.weftctl_json("peers")["peers"][0]["underlay"].startswith("100.")
        for peer in host.json("tailscale", "status", "--json")["Peer"].values():
            address = ipaddress.ip_address(peer["CurAddr"].rpartition(":")[0])
            assert address not in ipaddress.ip_network(RANGE), "each tunnel runs in the other"


@pytest.mark.slow
def test_docker_with_mounts_of_its_own_is_refused(scene):
    """This stands in for Ubuntu's snap, which cannot be had."""
    scene.install_weft()
    scene.home.write("/etc/systemd/system/docker.service.d/snap.conf",
                     "[Service]\nPrivateMounts=yes\n")
    scene.home.type("systemctl daemon-reload; systemctl restart docker")
    done = scene.home.type("docker run -d --network weft busybox httpd -f", check=False)
    assert done.returncode and "as the snap does" in done.stderr
    wait_until(lambda: not scene.home.weftctl_json("pods")["pods"], 30, "its address to be free")
