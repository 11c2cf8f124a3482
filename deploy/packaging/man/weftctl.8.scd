weftctl(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weftctl - inspect and manage a Weft container network

# SYNOPSIS

*weftctl* _COMMAND_ [_ARGUMENT_...] [*-o json*] [*--socket* _PATH_]

# DESCRIPTION

weftctl inspects and manages a Weft cluster through the local agent, *weftd*(8).
You must be root to talk to the agent. When something is wrong, start with
*weftctl status*: its first line says what is broken, and the following lines
say what to do next.

In Kubernetes, run it in one of Weft's pods:

```
kubectl -n weft exec ds/weft -c weftd -- weftctl status
```

# COMMANDS

@VERBS@

# OPTIONS

Every command accepts these options.

@OPTIONS@

# EXIT STATUS

*0*
	The command succeeded.

*1*
	The command failed: for example, the agent did not answer or rejected
	the request, or the result is unknown.

*2*
	The command line is invalid.

*3*
	The command found a fault, or found that a packet is refused or dropped.

*4*
	*weftctl join* reached the given machine, but no agent is running there.

# ENVIRONMENT

*WEFT\_SOCKET*
	The path of the agent's socket, unless *--socket* is given.

*NO\_COLOR*
	Set this to any non-empty value to turn colours off. *TERM=dumb* has the
	same effect.

# SEE ALSO

*weftd*(8), *weftd.conf*(5)
