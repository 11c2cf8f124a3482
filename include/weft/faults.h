/* SPDX-License-Identifier: Apache-2.0 */
#pragma once
/*
 * The table of faults. Status, doctor, the web page, /metrics with its alerts, and
 * docs/reference/faults.md all read it. A row has:
 *
 *   code, name, level, description, effect on pods, advice[, different advice for Kubernetes]
 *
 * core/status/fault_draft.c fills in the placeholders in braces.
 * Nodes exchange the numeric codes, so always add a new row at the end.
 */
#include <stdint.h>

/* Status lists faults in this order, so that a cause comes before its symptoms. The comments
 * below become the headings of docs/reference/faults.md. */
enum fault_level {
	IS_CAUSE,   /* known causes of lost traffic */
	IS_PATH,    /* failing paths between nodes */
	IS_NODE,    /* partial failures of a node */
	IS_ABSENCE, /* nodes that are unavailable */
	IS_UNSURE,  /* states that may be temporary */
	IS_WARNING, /* warnings */
	IS_WELL,
};

#define PODS_APART    "pods on these nodes cannot reach each other"
#define NOT_DIRECTLY  "pods on these nodes can reach each other only through a relay, if at all"
#define NO_NEW_BLOCKS "pods still run and start, but nodes cannot join or get more addresses"
#define FREE_PORT     "stop the program that is using the port; the agent retries automatically"
#define ALLOW_UDP     "the cause is unknown, but is usually a firewall. Allow UDP {udp} "
#define TRUST_THEM    "WEFT_TRUSTED_NETWORK={detail}"
#define FIND_BREAK    "look for what another program has changed on {node}"
#define OR_PROBES                                                                              \
	". If pod traffic works, only the probes are being dropped: allow UDP {probe} inside " \
	"the tunnel"

/* clang-format off */
#define FAULT_CODE_LIST(X) \
	X(FAULT_NONE, "well", IS_WELL, "all is well", "", "") \
	X(FAULT_NO_TUNNEL, "no-tunnel", IS_CAUSE, "{node} has no tunnel", \
	  "its pods cannot reach other nodes", \
	  "fix the reported cause; the agent retries automatically") \
	X(FAULT_NO_VXLAN, "no-vxlan", IS_CAUSE, \
	  "{node} has no tunnel, because its kernel lacks VXLAN support", \
	  "its pods cannot reach other nodes", "install and load the vxlan kernel module") \
	X(FAULT_FIREWALL, "firewall", IS_CAUSE, "the firewall of {node} drops pod traffic", \
	  "the affected pods cannot reach other pods", \
	  "add a rule that accepts pod traffic to the reported chain") \
	X(FAULT_UDP_BLOCKED, "udp-blocked", IS_CAUSE, \
	  "the firewall of {node} drops the tunnel's packets", NOT_DIRECTLY, \
	  "allow UDP {udp} from all other nodes in that firewall") \
	X(FAULT_IP_RULE, "ip-rule", IS_CAUSE, "an 'ip rule' on {node} diverts pod traffic", \
	  "the diverted packets do not reach their pods", \
	  "exclude the pod range in the program that created the rule, such as a VPN client") \
	X(FAULT_RP_FILTER, "rp-filter", IS_CAUSE, \
	  "rp_filter on {node} drops packets from other nodes", NOT_DIRECTLY, \
	  "set rp_filter to 2 on the interface that connects the nodes") \
	X(FAULT_ROUTE_CONFLICT, "route-conflict", IS_CAUSE, \
	  "another program's route on {node} overlaps the pod range", \
	  "some pods may be unreachable, because packets for them go to the wrong place", \
	  "move that route or network out of the pod range") \
	X(FAULT_KERNEL, "kernel", IS_CAUSE, \
	  "{node} cannot apply part of its network configuration", \
	  "its pods may be missing routes or firewall rules", \
	  "fix the reported cause; the agent retries automatically") \
	X(FAULT_CONNTRACK, "conntrack-full", IS_CAUSE, "the conntrack table of {node} is full", \
	  "the kernel drops new connections", "raise net.netfilter.nf_conntrack_max", \
	  "raise kube-proxy's conntrack.min") \
	X(FAULT_NEIGHBOURS, "neighbours-full", IS_CAUSE, "the neighbour table of {node} is full", \
	  "packets to hosts that are not in the table are dropped", "raise the sysctl gc_thresh3") \
	X(FAULT_DUPLICATE_IDENTITY, "duplicate-identity", IS_CAUSE, \
	  "two machines have the same node identity", "the cloned machine cannot run pods", \
	  "on the clone, stop weftd, run 'weftd --reset=force', and join again", \
	  "delete the clone's Node, and recreate the machine from an image without /var/lib/weft") \
	X(FAULT_NAME_IN_USE, "duplicate-name", IS_CAUSE, "two machines have the name {node}", \
	  "the second machine cannot join under that name", \
	  "give the second machine a different host name or WEFT_NAME, and restart weftd there", \
	  "give the second machine a different Node name") \
	X(FAULT_DUPLICATE_ADDRESS, "duplicate-address", IS_CAUSE, \
	  "another machine has the address of {node}", \
	  "packets for its pods go to the wrong machine", \
	  "give the other machine a different address. If it has replaced {node}, run 'weftctl " \
	  "forget {node}'", \
	  "give the other machine a different address. If it has replaced {node}, delete that " \
	  "Node") \
	X(FAULT_SAME_ADDRESS, "same-address", IS_CAUSE, \
	  "{node} has the same address as another node", PODS_APART, \
	  "give each node a unique WEFT_NODE_IP or WEFT_ADVERTISE, and restart weftd", \
	  "start each kubelet with a unique --node-ip") \
	X(FAULT_BEHIND_NAT, "behind-nat", IS_CAUSE, \
	  "{node} is behind NAT, or advertises the wrong address", \
	  "its pods cannot reach other nodes", \
	  "make sure that it has WireGuard and a WEFT_PEER outside the NAT, or set its " \
	  "WEFT_ADVERTISE to the address that its packets come from. If there is no NAT and the " \
	  "node simply has two addresses, allow UDP {udp}", \
	  "with one-to-one NAT, run 'kubectl annotate node {node} weft/advertise=OUTER_ADDRESS'") \
	X(FAULT_WRONG_SECRET, "wrong-secret", IS_CAUSE, \
	  "{node} and {peer} have different secrets", \
	  "the two nodes cannot connect or exchange new routes", \
	  "copy /etc/weft/secret from a working node to the other one; weftd picks it up " \
	  "automatically", "check that weft-kube can read the Secret weft on both nodes") \
	X(FAULT_REFUSED, "refused", IS_CAUSE, "{node} is refused by {peer}", \
	  "the node does not learn new routes", "give it the same settings as the other nodes") \
	X(FAULT_PUBLIC_NETWORK, "public-network", IS_CAUSE, \
	  "{node} needs WireGuard for a public network", \
	  "its pods cannot reach nodes across that network", \
	  "install WireGuard on it. To allow unencrypted traffic instead, run this on each " \
	  "public node: 'echo " TRUST_THEM " >>/etc/weft/weftd.conf; systemctl restart weftd'", \
	  "install WireGuard on it. To allow unencrypted traffic instead, set " TRUST_THEM \
	  " in Weft's DaemonSet") \
	X(FAULT_NO_ENCRYPTION, "no-encryption", IS_CAUSE, \
	  "two nodes are cut off because their required encryption does not work", PODS_APART, \
	  "run 'weftctl doctor' on {node}") \
	X(FAULT_IN_CLEAR, "in-clear", IS_CAUSE, \
	  "two nodes require encryption, but their traffic is still unencrypted", \
	  "anyone on the network between them can read pod traffic", \
	  "run 'weftctl doctor' on {node}") \
	X(FAULT_DEAF, "unreachable-in", IS_PATH, \
	  "{node} receives no packets from the other nodes", PODS_APART, \
	  ALLOW_UDP "into {node}" OR_PROBES) \
	X(FAULT_MUTE, "unreachable-out", IS_PATH, \
	  "packets from {node} do not reach the other nodes", PODS_APART, \
	  ALLOW_UDP "out of {node}" OR_PROBES) \
	X(FAULT_CUT_OFF, "cut-off", IS_PATH, \
	  "{node} cannot exchange packets with the other nodes", PODS_APART, \
	  ALLOW_UDP "into and out of {node}" OR_PROBES) \
	X(FAULT_ALL_UNREACHABLE, "all-unreachable", IS_PATH, "no node can reach any other", \
	  PODS_APART, ALLOW_UDP "between all nodes" OR_PROBES) \
	X(FAULT_UNREACHABLE, "unreachable", IS_PATH, "{node} receives no packets from {peer}", \
	  PODS_APART, ALLOW_UDP "{detail}" OR_PROBES) \
	X(FAULT_SMALL_PACKETS, "mtu", IS_PATH, "large packets from {node} do not reach {peer}", \
	  "pods that ignore ICMP lose their large packets", \
	  "the path MTU is {detail} bytes, which is less than the MTU of the nodes' interfaces. " \
	  "Fix the network, or set the MTU of the underlay interface on {node} to {detail}") \
	X(FAULT_PACKET_LOSS, "packet-loss", IS_PATH, "{node} is losing some packets", \
	  "connections between the affected pods are slow, and some fail", \
	  "the cause is unknown, but is usually an overloaded or faulty link. Look for errors " \
	  "and drops in 'ip -s link' on the host {node}, and at its switch port") \
	X(FAULT_TCP_LOST, "tcp-lost", IS_PATH, \
	  "TCP probes from {peer} get no answer from {node}", \
	  "connections between their pods may hang, although UDP gets through the tunnel", \
	  "on the host {node}, look for a transparent proxy ('ip rule') or a tc filter on all " \
	  "veths, or try 'ethtool -K weft-vx tx-checksum-ip-generic off'. If pods do connect, " \
	  "let its firewall forward TCP {detail} within the pod range") \
	X(FAULT_DISK, "disk-full", IS_NODE, "a disk on {node} is full or not writable", \
	  "the agent cannot record new pods or address blocks", "free up space on that disk") \
	X(FAULT_STORE_REFUSES, "store-refuses", IS_NODE, \
	  "{node} cannot write the ledger{: detail}", NO_NEW_BLOCKS, \
	  "check etcd's health, quota and permissions", \
	  "check the API server, and exempt the namespace {ns} from admission webhooks and " \
	  "quotas") \
	X(FAULT_PORT_CLOSED, "port-closed", IS_NODE, "other nodes cannot connect to {node}", \
	  "the node cannot be the leader, or connect to others with this fault", \
	  "allow TCP {tcp} into {node} (host firewall, security group)") \
	X(FAULT_NO_MODULE, "no-module", IS_NODE, "{node} lacks a kernel module", \
	  "pods work, but without the feature that needs the module", \
	  "install and load the module") \
	X(FAULT_NO_IPV6, "no-ipv6", IS_NODE, "{node} cannot assign IPv6 addresses to new pods", \
	  "new pods have no IPv6 connectivity", \
	  "fix the reported cause; the agent retries automatically") \
	X(FAULT_NO_POLICY, "no-policy", IS_NODE, \
	  "{node} does not enforce its network policies yet", \
	  "its pods are not protected by policies yet", \
	  "enforcement starts automatically once the reported cause is resolved") \
	X(FAULT_POLICY_BUDGET, "policy-budget", IS_NODE, \
	  "the policies of a namespace exceed the size limit on {node}", \
	  "pods in that namespace refuse connections that the policies allow", \
	  "simplify the policies, and run 'weftctl policy apply FILE'", \
	  "simplify the NetworkPolicies of that namespace") \
	X(FAULT_CLUSTER_CIDR, "cluster-cidr", IS_NODE, \
	  "kube-proxy on {node} masquerades pod traffic, because its clusterCIDR is not the pod " \
	  "range", \
	  "servers behind a Service, and network policies, see the node's address instead of " \
	  "the client's", "set kube-proxy's clusterCIDR to the pod range") \
	X(FAULT_FOREIGN_PODS, "foreign-pods", IS_NODE, \
	  "{node} no longer owns the addresses of some running pods", \
	  "those pods are unreachable", \
	  "recreate the pods that 'weftctl pods' shows as 'foreign block'") \
	X(FAULT_NOT_READY, "not-ready", IS_ABSENCE, "{node} cannot serve new pods", \
	  "new pods on that node get no network", "") \
	X(FAULT_ALONE, "alone", IS_ABSENCE, "{node} cannot reach any of the {detail} other nodes", \
	  "the node does not learn new routes", \
	  "the cause is unknown. Check that this node's network works, that no other machine " \
	  "has its address, that TCP {tcp} and UDP {udp} are allowed, and that the other agents " \
	  "are running") \
	X(FAULT_LEADER_MISSING, "leader-missing", IS_ABSENCE, "the leader {node} is missing", \
	  NO_NEW_BLOCKS, \
	  "start its machine or its agent. If it is gone for good, run 'weftctl leader move " \
	  "--force' on another manager, or else see 'weftctl help recover'", \
	  "another node should take over automatically. If the cluster has control-plane Nodes, " \
	  "only they are eligible. Check with 'kubectl -n {ns} get nodes,lease,pods -o wide'") \
	X(FAULT_SILENT, "silent", IS_ABSENCE, "{node} does not answer", \
	  "its pods may be unreachable from here", \
	  "the cause is unknown. Check that its agent is running, and allow TCP {tcp} and UDP " \
	  "{udp} between {peer} and {node}") \
	X(FAULT_DOWN, "down", IS_ABSENCE, "{node} is down or cut off", \
	  "its pods still work if only the agent has stopped", \
	  "start the machine or its agent, or allow TCP {tcp} to it", \
	  "start the machine or Weft's pod there, or allow TCP {tcp} to it") \
	X(FAULT_FLAPPING, "flapping", IS_NODE, \
	  "the connection between {node} and {peer} keeps dropping", \
	  "connections between their pods may hang", \
	  "the cause is unknown. Check that no other machine has the MAC or IP address of " \
	  "either node") \
	X(FAULT_LATE, "late", IS_UNSURE, "{node} does not answer", "", \
	  "its agent may be restarting, so check again in a minute. Otherwise the agent has " \
	  "stopped, or a firewall is dropping its packets") \
	X(FAULT_UNHEARD, "unheard", IS_UNSURE, "{node} has not been heard from", "", \
	  "start its agent. If it is gone for good, run 'weftctl forget {node}'", \
	  "start Weft's pod there. If it is gone for good, run 'kubectl delete node {node}'") \
	X(FAULT_ENCRYPTING, "encrypting", IS_UNSURE, \
	  "{node} is still changing the encryption of {detail}", "", \
	  "run 'weftctl status --wait 60' for the result") \
	X(FAULT_MEASURING, "measuring", IS_UNSURE, \
	  "{node} is ready, and is still measuring {detail}", "", \
	  "run 'weftctl status --wait 60' for the result") \
	X(FAULT_OFF, "off", IS_WARNING, "{node} was replaced, or has been off for a long time", \
	  "no other node can use its addresses", \
	  "if it is gone for good, run 'weftctl forget {node}'", \
	  "if it is gone for good, run 'kubectl delete node {node}'") \
	X(FAULT_RELOAD, "reload", IS_WARNING, "{node} has rejected its new settings", \
	  "the old settings remain in effect", "correct the settings, and run 'weftctl reload'", \
	  "correct the DaemonSet") \
	X(FAULT_CNI_PROGRAM, "cni-program", IS_WARNING, "{node} cannot install the CNI plugin", \
	  "new pods may fail to start", "run 'weftctl doctor'") \
	X(FAULT_CNI_CONFIG, "cni-config", IS_WARNING, \
	  "{node} cannot install the CNI configuration", \
	  "the container runtime does not use Weft for new pods", "run 'weftctl doctor'") \
	X(FAULT_CNI_NOT_FIRST, "cni-not-first", IS_WARNING, \
	  "another CNI configuration takes precedence on {node}", \
	  "new pods use the other network", "remove the other configuration file") \
	X(FAULT_OTHER_CLUSTER, "other-cluster", IS_WARNING, \
	  "the stored ledger and {node} belong to different clusters", \
	  "new pods cannot start on that node", "remove one of the two clusters") \
	X(FAULT_SECRET, "secret", IS_WARNING, "{node} cannot read the cluster's secret", \
	  "it keeps using the previous secret, if it has one", "repair the secret file", \
	  "check the log of weft-kube") \
	X(FAULT_NO_WIREGUARD, "no-wireguard", IS_WARNING, "{node} cannot set up WireGuard", \
	  "its traffic with other nodes cannot be encrypted", "run 'weftctl doctor'") \
	X(FAULT_ENCRYPTION, "encryption", IS_WARNING, \
	  "{node} cannot turn encryption with another node on or off", \
	  "the two nodes keep their previous encryption state", "run 'weftctl doctor' on {node}") \
	X(FAULT_K8S_API, "k8s-api", IS_WARNING, "{node} is not receiving updates from Kubernetes", \
	  "new nodes and policies are not noticed", "check the log of weft-kube") \
	X(FAULT_K8S_STORE, "store", IS_WARNING, \
	  "{node} has trouble accessing the ledger in etcd or Kubernetes", \
	  "requests for more addresses may be delayed", "check the log of weft-etcd", \
	  "check the log of weft-kube") \
	X(FAULT_K8S_NO_AGENT, "no-agent", IS_WARNING, "a Kubernetes Node has no Weft agent", \
	  "its pods get no address", "check Weft's pod on that Node") \
	X(FAULT_K8S_NODES, "k8s-nodes", IS_WARNING, \
	  "Kubernetes lists too many Nodes, or too many were deleted", "addresses may run short", \
	  "remove nodes that are gone") \
	X(FAULT_LEADER, "leader", IS_WARNING, "the leader cannot change the ledger yet", \
	  NO_NEW_BLOCKS, "run 'weftctl leader'") \
	X(FAULT_POLICY, "policy", IS_WARNING, "network policies need attention on {node}", \
	  "the policies may not be enforced as written", \
	  "run 'weftctl policy explain FROM TO PORT'") \
	X(FAULT_ORPHANS, "orphans", IS_WARNING, \
	  "{node} has pods that no longer exist in Kubernetes", \
	  "those pods still use up addresses", "run 'weftctl pods'") \
	X(FAULT_RANGE_LOW, "range-low", IS_WARNING, "80% of the pod range is allocated to nodes", \
	  "once it is full, nodes cannot join or get more addresses", \
	  "enlarge it with 'weftctl range', or forget nodes that are gone") \
	X(FAULT_IPV6, "ipv6", IS_WARNING, "IPv6 is only partly enabled", \
	  "some pods have no IPv6 connectivity", "set the same WEFT_FAMILIES on all nodes") \
	X(FAULT_NO_UNDERLAY, "no-underlay", IS_WARNING, "{node} has no usable address", \
	  "its pods cannot reach other nodes", "run 'weftctl doctor'") \
	X(FAULT_UNDERLAY, "underlay", IS_WARNING, \
	  "the MTU or IP version of {node} does not match its pods or peers", \
	  "some packets are lost", "use the same IP version and MTU between all nodes") \
	X(FAULT_PROBE_PORT, "probe-port", IS_WARNING, "{node} could not open port {probe}", \
	  "its paths to other nodes are not monitored", FREE_PORT) \
	X(FAULT_HTTP_PORT, "http-port", IS_WARNING, "{node} could not open its HTTP port", \
	  "metrics, the web page and /readyz are unavailable", FREE_PORT) \
	X(FAULT_PORT_TAKEN, "port-taken", IS_NODE, "{node} could not open TCP port {tcp}", \
	  "pods work, but other nodes cannot connect to its agent", FREE_PORT) \
	X(FAULT_FALSE_LEDGER, "false-ledger", IS_WARNING, \
	  "a peer sent an invalid copy of the ledger", "the copy was ignored", \
	  "run 'weftctl events' to see which peer sent it") \
	X(FAULT_SPOOFING, "spoofing", IS_WARNING, \
	  "pods sent packets with spoofed source addresses", "the packets were dropped", \
	  "check the pods on {node}") \
	X(FAULT_NO_FILES, "no-files", IS_CAUSE, \
	  "the agent on {node} has run out of file descriptors", \
	  "new pods on that node get no network", \
	  "restart the agent with a higher limit on open files") \
	X(FAULT_NO_ADDRESS, "no-address", IS_ABSENCE, "{node} has no address for new pods", \
	  "new pods cannot start there, but running pods work", \
	  "run 'weftctl ipam' to see which nodes own the address blocks") \
	X(FAULT_QDISC, "qdisc", IS_CAUSE, "a qdisc on {node} throttles the tunnel", \
	  "pod traffic is delayed or lost", \
	  "remove the qdisc, and limit individual pods or the physical interface instead") \
	X(FAULT_UNCONFINED, "unconfined", IS_WARNING, "the agent on {node} is not fully confined", \
	  "an attacker who compromises the agent could do more harm", \
	  "start it with seccomp available and the capabilities that Weft's systemd unit or " \
	  "manifest grants") \
	X(FAULT_NAMES, "names", IS_NODE, "{node} is not serving DNS names", \
	  "its containers cannot resolve names, or get outdated answers", \
	  "run 'systemctl restart weft-dns', or free up space in /run", \
	  "set WEFT_NAMES=off: Kubernetes has its own DNS") \
	X(FAULT_RELAYED, "relayed", IS_WARNING, "{node} reaches {peer} through a relay", \
	  "traffic between their pods takes a longer path", \
	  "repair the link or route, or allow UDP {udp} {detail}; 'weftctl doctor' on both " \
	  "nodes checks their firewalls") \
	X(FAULT_SETTING, "setting", IS_WARNING, "{node} ignores a setting", \
	  "Weft may not do what you have asked for", \
	  "correct /etc/weft/weftd.conf, and run 'weftctl reload'", \
	  "correct it in the chart's values, the DaemonSet or the Node") \
	X(FAULT_CNI_PLUGIN, "cni-plugin", IS_WARNING, "{node} lacks a chained CNI plugin", \
	  "new pods may fail to start", \
	  "install the plugin, or remove it from the CNI configuration") \
	X(FAULT_NO_GATEWAY, "no-gateway", IS_ABSENCE, "a route has no gateway", \
	  "pods and clients cannot reach that prefix", \
	  "start the gateway, or give the route a standby with 'weftctl route add'") \
	X(FAULT_GATEWAY_DOWN, "gateway-down", IS_WARNING, "the gateway {node} is down", \
	  "another gateway serves its routes", "start the gateway, or see 'weftctl route list'") \
	X(FAULT_ACCESS, "access", IS_NODE, "{node} cannot serve a client, a route or multicast", \
	  "the affected traffic is lost", \
	  "fix the reported cause; the agent retries automatically") \
	X(FAULT_OVERLAP, "overlap", IS_WARNING, \
	  "another network on {node} is inside the pod range", \
	  "pods may get the same addresses, and one or the other is then unreachable", \
	  "give that network a subnet outside the pod range, or remove it") \
	X(FAULT_POLICY_UNREAD, "policy-unread", IS_NODE, \
	  "{node} cannot tell which pods a network policy selects", \
	  "the policy is not enforced as written", "shorten or correct the policy") \
	X(FAULT_MOVED, "moved", IS_CAUSE, "{node} has a new address, and hears no other node", \
	  "its pods cannot reach other nodes", \
	  "if the other nodes joined by a DNS name, point it at this machine. Otherwise run " \
	  "'weftctl join {detail}' on each of them") \
	X(FAULT_RESTORED, "restored", IS_CAUSE, \
	  "{node} was restored from a backup, and waits for the other nodes", \
	  "it starts no pods, serves no clients and makes no changes to the cluster", \
	  "if the other nodes joined by a DNS name, point it at this machine. Otherwise run " \
	  "'weftctl join {detail}' on each of them. If the missing nodes are gone for good, or " \
	  "there are none, run 'weftctl leader move --force' here", \
	  "this does not happen in Kubernetes, where the ledger is in the API server") \
	X(FAULT_NO_PUBLIC_NODE, "no-public-node", IS_ABSENCE, \
	  "{node}, the only public node, is missing", \
	  "homes with a direct path keep working. Other pairs may be cut off, and a home that " \
	  "reboots or gets a new address must wait for that node", \
	  "start its machine or its agent. If it has a new address, point its DNS name there, " \
	  "or run 'weftctl join ADDRESS' here", \
	  "start its machine, or Weft's pod there") \
	X(FAULT_NOT_CALLED, "not-called", IS_CAUSE, \
	  "the container runtime on {node} does not call Weft", \
	  "new pods there do not start, or use another network", \
	  "Weft's files are in {detail}. On k3s, turn flannel off as in docs/install/k3s.md. " \
	  "For Debian's containerd, set bin_dir = \"/opt/cni/bin\" in " \
	  "/etc/containerd/config.toml, and restart it. For other directories, set the Helm " \
	  "values cni.confDir and cni.binDir") \
	X(FAULT_NODE_ADDRESS, "node-address", IS_WARNING, \
	  "some Nodes cannot reach each other at their own addresses", \
	  "pods reach pods, but kubectl logs, metrics and hostNetwork pods may fail", \
	  "give each home a different subnet in its router, and reboot its Nodes") \
	X(FAULT_NO_TARGET, "no-target", IS_WARNING, "published port {detail} has no target", \
	  "its visitors are refused", \
	  "start the container on a Weft network, or run 'weftctl publish remove'") \
	X(FAULT_UNROUTED, "unrouted", IS_NODE, "Weft does not have the default route of {detail}", \
	  "such a container gets no visitors from a published port, and does not use an exit", \
	  "put it on Weft networks only, at least one of them without --internal: see " \
	  "docs/guides/publish.md") \
	X(FAULT_PUBLISHED_TAKEN, "published-taken", IS_NODE, \
	  "port {detail} of {node} is published, but something else there is using it", \
	  "visitors reach only one of the two", \
	  "stop that program or container, which 'ss -lntup' shows, or publish another port") \
	X(FAULT_MOVED_ON, "moved-on", IS_CAUSE, "{peer} now belongs to another cluster", \
	  "the pods of the two cannot reach each other", \
	  "if the cluster was recovered without {node}, stop weftd there, run 'weftd " \
	  "--reset=force', and join again. Otherwise run 'weftctl forget {peer}'", \
	  "remove one of the two clusters") \
	X(FAULT_WAITING, "waiting", IS_NODE, "{detail} is waiting for the agreement of {node}", \
	  "that node opens only what its own root has agreed to", \
	  "run 'weftctl agree' on {node}. If you did not ask for this, a manager may be stolen: " \
	  "see docs/SECURITY.md", \
	  "run 'weftctl agree' on {node}, which joined before the cluster moved to Kubernetes") \
	X(FAULT_FLOOD, "flood", IS_WARNING, \
	  "{node} has shut out {detail}, which was filling its conntrack table", \
	  "that source reaches no published port for ten minutes", \
	  "if it is a proxy of yours, raise net.netfilter.nf_conntrack_max. Otherwise you can " \
	  "block it in your provider's firewall") \
	X(FAULT_BREAKS_NAMES, "breaks-names", IS_NODE, \
	  "{node} does not let pods resolve names", "they reach nothing by its name", FIND_BREAK) \
	X(FAULT_BREAKS_OUTSIDE_NAMES, "breaks-outside-names", IS_NODE, \
	  "{node} does not let pods resolve outside names", \
	  "they reach each other by name, but nothing else", FIND_BREAK) \
	X(FAULT_BREAKS_PODS, "breaks-pods", IS_NODE, \
	  "{node} keeps some pods from reaching each other", "their connections fail", FIND_BREAK) \
	X(FAULT_BREAKS_ROUTE, "breaks-route", IS_NODE, \
	  "{node} keeps pods from using a route", "their connections to that network fail", \
	  FIND_BREAK) \
	X(FAULT_BREAKS_EXIT, "breaks-exit", IS_NODE, \
	  "{node} keeps pods from using their exit", "they cannot reach the internet", FIND_BREAK) \
	X(FAULT_BREAKS_PORT, "breaks-port", IS_NODE, \
	  "{node} keeps visitors from a published port", "they get no answer", FIND_BREAK) \
	X(FAULT_NO_LISTENER, "no-listener", IS_WARNING, \
	  "the target of a published port does not answer", "its visitors get nothing", \
	  "start its server, or publish the port on which it listens, as in 80:3000") \
	X(FAULT_SILENT_HOST, "silent-host", IS_WARNING, "a host behind a route does not answer", \
	  "Weft has delivered the connections to its network", "check that host") \
	X(FAULT_NO_CONNECTION, "no-connection", IS_ABSENCE, \
	  "{node} answers probes, but no TCP connections", \
	  "the agents exchange no news. If all TCP is blocked, pods cannot connect either", \
	  "allow TCP {tcp} between {peer} and {node}") \
	X(FAULT_SILENT_DNS, "silent-dns", IS_WARNING, "a DNS server of {node} does not answer", \
	  "outside names resolve only if its host has another one", \
	  "check the servers in /etc/resolv.conf on {node}")
#define FAULT_ENUM(code, ...) code,
enum fault_code { FAULT_CODE_LIST(FAULT_ENUM) FAULT_CODES };
/* clang-format on */

struct fault_row {
	const char *name;
	enum fault_level level;
	const char *fact, *effect, *hint, *k8s_hint;
};

/* Looks up a fault. An unrecognised code, as a newer release may send, yields a row named
 * "unknown". */
const struct fault_row *fault_row(uint32_t code);
const char *fault_code_name(uint32_t code);
