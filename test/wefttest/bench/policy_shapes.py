# SPDX-License-Identifier: Apache-2.0
"""One set of policies, as Weft, kube-router and Weave Net put it into the kernel of one node.

Policy i lets the pods of app client-i reach those of app-i by TCP and UDP. A node has pods of some
of these apps, spread evenly; the measured pod is the one in the middle. The shapes of the other two
imitate their rules, without comments and Services, for test/bench/policy. They were not compared
with a running kube-router or Weave Net."""

from wefttest.policies import pods, policy, port, rule

PEERS = 10  # addresses of each client's app
SUBNET = "10.244.1"


def make_bridge(node):
    """Both networks put their pods on a bridge, and masquerade what leaves the cluster."""
    node.sysctl("net/ipv4/ip_forward", 1)
    node.run("modprobe", "br_netfilter", check=False)
    node.ip(f"""link add cni0 type bridge
                addr add {SUBNET}.1/24 dev cni0
                link set cni0 up""")
    node.run("iptables", "-t", "nat", "-A", "POSTROUTING", "-s", f"{SUBNET}.0/24",
             "!", "-d", f"{SUBNET}.0/24", "-j", "MASQUERADE")


def make_pod(node, number):
    pod = node.pod(f"pod{number}")
    pod.address = f"{SUBNET}.{number}"
    node.ip(f"""link add veth{number} master cni0 type veth peer name eth0 netns {pod.name}
                link set veth{number} up""")
    pod.ip(f"addr add {pod.address}/24 dev eth0\nlink set eth0 up")
    return pod


def local_apps(policies, n_pods):
    return [i * policies // n_pods for i in range(n_pods)]


def for_weft(policies):
    ports = [port(1024, protocol, endPort=65535) for protocol in ("TCP", "UDP")]
    return [policy(f"p{i}", {"app": f"app-{i}"}, [rule([pods(app=f"client-{i}")], ports)])
            for i in range(policies)]


def ipsets(policies, addresses, client, server):
    """`addresses`: of the node's pods, by app. `server` is an app, `client` an address."""
    lines = ["create open hash:ip", f"add open {client}"]
    for i in range(policies):
        far = f"10.{128 + i // 256}.{i % 256}"
        lines += [f"create from{i} hash:ip", f"create to{i} hash:ip",
                  f"add to{i} {addresses.get(i, far + '.200')}",
                  *(f"add from{i} {far}.{n + 1}" for n in range(PEERS))]
    return "\n".join([*lines, f"add from{server} {client}", ""])


def matches(i):
    return [f"-p {protocol} -m set --match-set from{i} src -m set --match-set to{i} dst "
            "--dport 1024:65535" for protocol in ("tcp", "udp")]


def table(chains, rules):
    return "\n".join(["*filter", *(f":{chain} -" for chain in chains), *rules, "COMMIT", ""])


def kube_router(policies, addresses, client):
    """Version 2: four rules for each local pod lead to its chain, and that to its policies'."""
    rules = ["-A FORWARD -j ROUTER", "-A FORWARD -m mark --mark 0x20000/0x20000 -j ACCEPT",
             "-A DEFAULT -j MARK --set-xmark 0x10000/0x10000"]
    for i in range(policies):
        for match in matches(i):
            rules += [f"-A POLICY{i} {match} -j MARK --set-xmark 0x10000/0x10000",
                      f"-A POLICY{i} {match} -m mark --mark 0x10000/0x10000 -j RETURN"]
    local = list(addresses.items())
    local.insert(len(local) // 2, ("client", client))
    for app, address in local:
        rules += [f"-A ROUTER {side} {address} {how} -j POD{app}" for side in ("-d", "-s")
                  for how in ("", "-m physdev --physdev-is-bridged")]
        rules += [f"-A POD{app} {text}" for text in (
            "-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
            "-m conntrack --ctstate INVALID -j DROP",
            f"-d {address} -m addrtype --src-type LOCAL -j ACCEPT", f"-s {address} -j DEFAULT",
            f"-d {address} -j {'DEFAULT' if app == 'client' else f'POLICY{app}'}",
            "-m mark ! --mark 0x10000/0x10000 -m limit --limit 10/min -j NFLOG --nflog-group 100",
            "-m mark ! --mark 0x10000/0x10000 -j REJECT", "-j MARK --set-xmark 0/0x10000",
            "-j MARK --set-xmark 0x20000/0x20000")]
    return table(["ROUTER", "DEFAULT", *(f"POLICY{i}" for i in range(policies)),
                  *(f"POD{app}" for app, _ in local)], rules)


def weave(policies, _addresses, _client):
    """Version 2.8: a new connection passes the rules of all policies, in one chain."""
    established = "-m state --state RELATED,ESTABLISHED"
    return table(["NPC", "DEFAULT", "INGRESS", "EGRESS", "EGRESS-DEFAULT"], [
        "-A FORWARD -i cni0 -j EGRESS", "-A FORWARD -o cni0 -j NPC",
        "-A FORWARD -o cni0 -m state --state NEW -j NFLOG --nflog-group 86",
        "-A FORWARD -o cni0 -j DROP", f"-A EGRESS {established} -j ACCEPT",
        "-A EGRESS -m addrtype --dst-type LOCAL -j RETURN", "-A EGRESS -d 224.0.0.0/4 -j RETURN",
        "-A EGRESS -m state --state NEW -j EGRESS-DEFAULT",
        "-A EGRESS-DEFAULT -m set --match-set open src -j MARK --set-xmark 0x40000/0x40000",
        "-A EGRESS-DEFAULT -m set --match-set open src -j RETURN",
        f"-A NPC {established} -j ACCEPT", "-A NPC -d 224.0.0.0/4 -j ACCEPT",
        "-A NPC -m state --state NEW -j DEFAULT", "-A NPC -m state --state NEW -j INGRESS",
        "-A DEFAULT -m set --match-set open dst -j ACCEPT",
        *(f"-A INGRESS {match} -j ACCEPT" for i in range(policies) for match in matches(i))])
