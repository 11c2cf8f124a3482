weftd(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weftd - the node agent of the Weft container network

# SYNOPSIS

*weftd* [*--conf* _FILE_] [_FLAG_...]

*weftd* *--reset*

# DESCRIPTION

weftd runs on every node of a Weft cluster. It discovers the other nodes,
assigns addresses to pods from the node's share of the cluster's range, and
maintains the kernel's routes, tunnel and firewall rules. Packets are forwarded
by the kernel, so pod traffic continues while the agent is stopped or upgraded.

Outside Kubernetes, first run *weftctl init* or *weftctl join*, which create the
node's identity key. Open TCP and UDP port 6785 between the nodes, and UDP port
6786 for encrypted traffic.

Start weftd as root. It stays in the foreground and logs to standard error. At
startup it makes uid 60785 the owner of its state and run directories, switches
to that user while keeping only CAP_NET_ADMIN, and confines itself with seccomp
and Landlock. A child process, *weft-helper*(8), installs the CNI files.

# FLAGS

Settings can also be given as environment variables or in *weftd.conf*(5). A
flag takes precedence over both. Defaults are shown in parentheses.

@FLAGS@

# SIGNALS

SIGTERM and SIGINT stop the agent and leave the pod network in place. SIGHUP
reloads the settings, like *weftctl reload*, and never stops the agent.

# EXIT STATUS

*0*
	The agent was stopped by SIGTERM or SIGINT, or *--reset* has finished.

*1*
	The agent could not start or continue, or *--reset* could not remove
	something. The last lines of the log give the reason.

*2*
	A flag or variable is invalid.

*3*
	*--reset* was refused, because other nodes need this node's ledger.

*78*
	This machine has no identity key. Run *weftctl init* or *weftctl join*.

# FILES

_/etc/weft/weftd.conf_
	The settings file that the systemd unit uses.

_/etc/weft/secret_
	The cluster's secret.

_/var/lib/weft_
	This node's identity and its copy of the ledger, which records the owner
	of each address block. Never copy this directory to another node.

_/run/weft_
	The socket for *weftctl*(8) and the CNI plugin, the record of running
	pods, and the WireGuard key.

# SEE ALSO

*weftctl*(8), *weftd.conf*(5), *weft-fast*(8), *weft-etcd*(8), *weft-docker*(8),
*weft-dns*(8)
