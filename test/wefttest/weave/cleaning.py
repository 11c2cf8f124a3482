# SPDX-License-Identifier: Apache-2.0
"""For the tests of `weftctl migrate clean`: a node with other programs' objects that look like
Weave's, and the state that a cleaning must restore."""

import re

from wefttest.agent import NET_ADMIN
from wefttest.weave.weave_standin import BIN_DIR, CONF_DIR

BACKENDS = ("iptables-nft", "iptables-legacy")
DIRS = (f"WEFT_CNI_CONF_DIR={CONF_DIR}", f"WEFT_CNI_BIN_DIR={BIN_DIR}")
COMMAND = (*NET_ADMIN, "env", *DIRS, "weftctl", "migrate", "clean")

# No packet meets these, so that their counters stand still. Their chains sort before, between and
# after Weave's: in iptables-legacy every jump is an offset.
FOREIGN_RULES = """*filter
:DOCKER -
:WEAVE-MINE -
:WEAVER-x -
:ZONE -
-A FORWARD -o docker0 -j DOCKER
-A FORWARD -i docker1 -g ZONE
-A FORWARD -i docker2
-A FORWARD -i docker3 -j WEAVER-x
-A FORWARD -i weave -p sctp -j ACCEPT
-A FORWARD -i eth7 -o weave -j DROP
-A FORWARD -s 192.0.2.9/32 -o weave -j DROP
-A FORWARD -o weave -m limit --limit 1/hour -m pkttype --pkt-type multicast -j DROP
-A FORWARD -o weave2 -j DROP
-A FORWARD -o weave -m state --state NEW -j NFLOG --nflog-group 87
-A FORWARD -o weave -m state --state NEW -j NFLOG --nflog-group 86 --nflog-prefix mine
-A FORWARD -i weave ! -o weave -m comment --comment "mine" -j ACCEPT
-A FORWARD -i weave+ ! -o weave -j ACCEPT
-A FORWARD -i weave -o weave -j RETURN
-A FORWARD -o weave -m conntrack ! --ctstate RELATED,ESTABLISHED -j ACCEPT
-A INPUT -i docker0 -p udp --dport 53 -j ACCEPT
-A INPUT -i docker0 -p tcp -d 172.17.0.1 --dport 6784 -j DROP
-A INPUT -i docker0 -p udp -d 172.17.0.0/17 --dport 6784 -j DROP
-A INPUT -s 192.0.2.0/24 -p tcp --dport 6783 -m comment --comment "for -j WEAVE" -j WEAVE-MINE
-A OUTPUT ! -p esp -m policy --dir out --pol none -m mark --mark 0x10000/0x10000 -j DROP
-A DOCKER -o weave -j DROP
-A WEAVE-MINE -m set --match-set weave-admins src -j ZONE
-A WEAVER-x -j DOCKER
-A ZONE -p tcp -m multiport --dports 1,2 -j REJECT
COMMIT
*nat
:CNI-DN-1 -
:CNI-HOSTPORT-DNAT -
:KUBE-SVC-1 -
:X -
-A PREROUTING -d 10.96.0.1/32 -j KUBE-SVC-1
-A PREROUTING -d 192.0.2.1/32 -j CNI-HOSTPORT-DNAT
-A POSTROUTING -s 172.17.0.0/16 -j X
-A CNI-HOSTPORT-DNAT -p tcp -m comment --comment "dnat name: \\"weave\\" id: \\"1\\"" -j CNI-DN-1
-A KUBE-SVC-1 -p tcp -m statistic --mode random --probability 0.5 -j DNAT --to 10.48.0.9:443
-A X -j MASQUERADE
COMMIT
*mangle
-A FORWARD -o weave -p sctp -j DROP
COMMIT
"""
# What `weave launch` adds beside Docker.
LAUNCH_RULES = """*filter
-I FORWARD -i docker0 -o weave -j DROP
-A INPUT -i docker0 -p tcp -d 172.17.0.1 --dport 6783 -j DROP
-A INPUT -i docker0 -p udp -d 172.17.0.1 --dport 6783 -j DROP
-A INPUT -i docker0 -p udp -d 172.17.0.1 --dport 6784 -j DROP
COMMIT
"""
FOREIGN = f"""
ipset create weave-admins hash:ip; ipset add weave-admins 192.0.2.7
ipset create weave-hosts-of-the-first-floor hash:ip; ipset create weaver-mine hash:ip
ip link add datapath type bridge; ip link add vethweb type veth peer name weave2
ip link add vethwg0 type veth peer name vethwlan0
ip link add vxlan-67840 type vxlan id 9 dstport 4789
ip xfrm policy add src 192.0.2.1 dst 192.0.2.2 proto udp dir out mark 0xd0c4e3 \
    tmpl proto esp mode transport
ip xfrm policy add src 192.0.2.1 dst 192.0.2.3 proto udp dir out mark 0x20000 mask 0x20000 \
    tmpl proto esp reqid 7 mode transport
mkdir -p {CONF_DIR} {BIN_DIR}; touch /run/xtables.lock {BIN_DIR}/portmap {BIN_DIR}/weave-network
echo '{{"name": "weave"}}' | tee {CONF_DIR}/00-switch-to-weft.conflist >{CONF_DIR}/10-weave.old
"""
WORLD = """ip -d -o link; ip -4 -o addr; ip -4 route show table all; ip xfrm policy
ip xfrm state list nokeys; ipset save; iptables-nft-save -c; iptables-legacy-save -c
find /tmp/cni /var/lib -not -path '/var/lib/weft*' -printf '%p %y\\n' | sort"""


def add_foreign(node, backends=BACKENDS):
    node.run("sh", "-ec", FOREIGN)
    rules = "".join(f"[{i}:{100 * i}] {line}" if line.startswith("-A") else line
                    for i, line in enumerate(FOREIGN_RULES.splitlines(True)))
    for backend in backends:
        node.run(f"{backend}-restore", "--counters", "--noflush", stdin=rules)


def world(node):
    """Without comments, timers, and the counters that every packet moves."""
    text = re.sub(r"(?m)^\S+ (?=-A \w+ -j WEAVE)", "", node.run("sh", "-ec", WORLD))
    return re.sub(r"(?m)^#.*|(?<=ACCEPT) \[\d+:\d+\]$|_timer +[\d.]+", "", text).splitlines()


def must_be(node, before, what):
    now = world(node)
    assert ([f"+ {line}" for line in now if line not in before] +
            [f"- {line}" for line in before if line not in now] == []), what
    assert now == before, f"{what}, the order"


def clean(place, code, *words, flags=()):
    """Runs with CAP_NET_ADMIN alone. Returns what it has said, in which `words` must be."""
    done = place.run(*COMMAND, *flags, check=False)
    assert done.returncode == code, f"the exit status of cleaning after\n{done.stderr}"
    for word in words:
        assert word in done.stderr, f"cleaning does not say '{word}':\n{done.stderr}"
    assert code == 0 or "is clean" not in done.stderr, f"a failed cleaning says:\n{done.stderr}"
    return done.stderr
