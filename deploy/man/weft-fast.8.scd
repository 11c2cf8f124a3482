weft-fast(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weft-fast - load the eBPF programs of Weft's fast path

# SYNOPSIS

*weft-fast* [*--socket* _FILE_] [*--log-level* _LEVEL_]

# DESCRIPTION

weft-fast loads eBPF programs and gives them to the agent of this node. Once the
host's firewall and the network policies have let a flow between pods through,
the programs forward the rest of its packets. Packets on the wire stay the same,
so other nodes need not run it.

weftd.service starts weft-fast. The line "fast path" of *weftctl status -v* says
whether it works.

It needs Linux 6.1, and CAP_BPF, CAP_PERFMON, CAP_NET_ADMIN and
CAP_DAC_OVERRIDE. When it ends or cannot load the programs, pods work as without
it.

# FLAGS

*--socket* _FILE_
	Where the agent listens: _fast.sock_ in its directory *--run*. The variable
	is WEFT_FAST_SOCKET. Default: _/run/weft/fast.sock_.

*--log-level* _LEVEL_
	err, warn, info or debug. With debug it prints why the kernel rejects a
	program. The variable is WEFT_LOG_LEVEL. Default: info.

*--help*, *--version*
	Print that, and exit.

# EXIT STATUS

*0* after SIGTERM or SIGINT. *2* when a flag or a variable is wrong.

# SEE ALSO

*weftd*(8), *weftd.conf*(5), *weftctl*(8)
