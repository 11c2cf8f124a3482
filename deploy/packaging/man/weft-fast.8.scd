weft-fast(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weft-fast - load the eBPF programs of Weft's fast path

# SYNOPSIS

*weft-fast* [*--socket* _FILE_] [*--log-level* _LEVEL_]

# DESCRIPTION

weft-fast loads Weft's eBPF programs and hands them to the local agent. Once the
host's firewall and the network policies have allowed a connection between pods,
these programs forward its remaining packets directly. The packets look the same
on the wire, so nodes with and without weft-fast can be mixed.

Under systemd, weft-fast starts together with weftd.service. To check that it
works, look at the "fast path" line of *weftctl status -v*.

It needs the capabilities CAP_BPF, CAP_PERFMON, CAP_NET_ADMIN and
CAP_DAC_OVERRIDE. If it exits or cannot load the programs, pod traffic continues
without eBPF.

Conntrack misses most packets on the fast path. So that it tolerates this,
weft-fast raises two sysctls in _/proc/sys/net/netfilter_ for the whole host:
nf_conntrack_tcp_be_liberal and nf_conntrack_tcp_timeout_max_retrans.
*weftd --reset* restores them.

# FLAGS

*--socket* _FILE_
	The agent's socket for weft-fast, which is _fast.sock_ in weftd's
	*--run* directory. Can also be set with WEFT_FAST_SOCKET. Default:
	_/run/weft/fast.sock_.

*--log-level* _LEVEL_
	One of err, warn, info or debug. Use debug to see why the kernel rejects
	a program. Can also be set with WEFT_LOG_LEVEL. Default: info.

*--help*, *--version*
	Print the help or the version, and exit.

# EXIT STATUS

*0*
	The program was stopped by SIGTERM or SIGINT.

*2*
	A flag or variable is invalid.

# SEE ALSO

*weftd*(8), *weftd.conf*(5), *weftctl*(8)
