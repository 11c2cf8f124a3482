# SPDX-License-Identifier: Apache-2.0
"""Forward chains in the shape that other programs give them, and how to see what they do."""

import contextlib
import os
import shutil
import socket

from wefttest import NotYet, Skip, traffic, wait_until
from wefttest.layout import RANGE

PORT = 8080
NOTICED_S = 50  # well above the agent's tick of 10 s, and below its audit of each minute
MARK = "weftd --open-forward"

OPEN = "*filter\n:FORWARD ACCEPT\nCOMMIT\n"

DOCKER = """*filter
:FORWARD DROP
:DOCKER-USER -
:KUBE-FORWARD -
-A FORWARD -m comment --comment "kubernetes forwarding rules" -j KUBE-FORWARD
-A FORWARD -j DOCKER-USER
-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A FORWARD -i docker0 ! -o docker0 -j ACCEPT
-A DOCKER-USER -j RETURN
-A KUBE-FORWARD -m conntrack --ctstate INVALID -j DROP
-A KUBE-FORWARD -m mark --mark 0x4000/0x4000 -j ACCEPT
COMMIT
"""

UFW = """*filter
:FORWARD DROP
:ufw-before-forward -
:ufw-user-forward -
-A FORWARD -j ufw-before-forward
-A FORWARD -m limit --limit 3/min -j LOG
-A ufw-before-forward -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A ufw-before-forward -p icmp --icmp-type 8 -j ACCEPT
-A ufw-before-forward -j ufw-user-forward
-A ufw-user-forward -p tcp --dport 443 -j ACCEPT
-A ufw-user-forward -p tcp -m multiport --dports 22,1000:2000 -j ACCEPT
COMMIT
"""

# Red Hat's iptables-services, and the images of Oracle's cloud.
REJECT = """*filter
:FORWARD ACCEPT
-A FORWARD -m state --state RELATED,ESTABLISHED -j ACCEPT
-A FORWARD -j REJECT --reject-with icmp-host-prohibited
COMMIT
"""

FIREWALLD = """table inet firewalld {
    chain filter_FWD_public { reject with icmpx admin-prohibited; }
    chain filter_FWD_trusted { accept; }
    chain filter_FORWARD_ZONES {
        iifname "eth0" goto filter_FWD_public
        goto filter_FWD_public
    }
    chain filter_FORWARD {
        type filter hook forward priority 10; policy accept;
        ct state { established, related } accept
        ct status dnat accept
        iifname "lo" accept
        ip6 daddr { ::/96, 2002::/24 } reject with icmpv6 addr-unreachable
        jump filter_FORWARD_ZONES
        reject with icmpx admin-prohibited
    }
}"""

# The node's root is read-only, and ufw would set the whole host's sysctls and load modules.
ENABLE_UFW = """cp -a /etc/ufw /tmp/ufw; mount --bind /tmp/ufw /etc/ufw
grep -v '^IPT_SYSCTL\\|^IPT_MODULES' /etc/default/ufw >/tmp/ufw/default
printf 'IPT_SYSCTL=\\nIPT_MODULES=\\n' >>/tmp/ufw/default
mount --bind /tmp/ufw/default /etc/default/ufw
for port; do ufw allow "$port"; done
ufw logging off; ufw --force enable"""


def need_ufw():
    if not shutil.which("ufw"):
        raise Skip("ufw is not installed: run deploy/packaging/install-packages ufw once")


def enable_ufw(node, *open_ports):
    need_ufw()
    node.run("sh", "-ec", ENABLE_UFW, "sh", *open_ports)


@contextlib.contextmanager
def temporary_chain(node, hook, rules):
    """Another program's chain `inet fw gate`, for the time of a `with`."""
    node.nft(f"table inet fw {{ chain gate {{ type filter hook {hook} priority 5; {rules}; }}; }}")
    try:
        yield
    finally:
        node.nft("delete table inet fw")


def own_table(rules="", policy="drop", table="inet mine", more=""):
    return (f"table {table} {{\n{more}\nchain fw {{\n"
            f"type filter hook forward priority 0; policy {policy};\n{rules}\n}}\n}}\n")


def load(node, how, rules):
    """`how`: nft, iptables-nft, ip6tables-legacy and so on."""
    if how == "nft":
        node.nft(rules)
    else:
        node.run(f"{how}-restore", stdin=rules)


def clear(node, how):
    load(node, how, "flush ruleset" if how == "nft" else OPEN)


def lets_stranger_in(stranger, pod):
    """Whether other programs' chains pass its packet. Weft's chain comes last, and drops it."""
    before = wait_until(pod.node.drop_counters, 30, "Weft's table")["drop_outsider_to_pod"]
    traffic.assert_verdicts(refused=[traffic.Dial(stranger, pod, "tcp/81")])
    return pod.node.drop_counters()["drop_outsider_to_pod"] > before


def passes(source, target, address=None, port=PORT):
    """For what must not pass. What must pass gets more time with traffic.ask()."""
    with contextlib.suppress(OSError), traffic.inside(source), \
            socket.create_connection((address or target.address, port), 0.5) as sock:
        return bool(sock.recv(1))
    return False


def own_fault(node):
    """What the node says of its own firewall, or None."""
    return next((fault for fault in node.agent.wait_listening()["faults"]
                 if (fault["code"], fault["node"]) == ("firewall", node.name)), None)


def wait_own_fault(node, value):
    """Until the reason or the command has this value, such as a chain. Returns the command, or
    the reason if there is none."""
    def named():
        fault = own_fault(node)
        return fault if fault and value in f"{fault['why']} {fault['command']}" else NotYet(fault)
    fault = wait_until(named, NOTICED_S, f"{node.name} names {value}", poll_s=0.3)
    command = fault["command"] or fault["why"]
    node.weftctl("status", code=3)
    assert RANGE in command or "::/" in command, f"no range in: {command}"
    return command


def wait_no_own_fault(node):
    wait_until(lambda: not own_fault(node) or NotYet(own_fault(node)), NOTICED_S,
               f"the end of {node.name}'s fault", poll_s=0.3)


def legacy_tables(node):
    """The file exists only once the host has loaded the module ip_tables."""
    path = "/proc/net/ip_tables_names"
    return node.run("cat", path) if os.path.exists(path) else ""


def ours(node):
    """Weft's rules in other programs' chains, as the kernel has them."""
    return [line for line in node.run("nft", "list", "ruleset").splitlines() if MARK in line]


def wait_ours(node, count):
    wait_until(lambda: len(ours(node)) == count or NotYet(f"{ours(node)}"), 30,
               f"{count} rules of Weft in other chains of {node.name}")
