weftctl(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weftctl - show and control Weft, the network of a cluster's pods

# SYNOPSIS

*weftctl* _VERB_ [_ARGUMENT_...] [*-o json*] [*--socket* _PATH_]

# DESCRIPTION

weftctl talks to *weftd*(8), the agent of this node. Only root may do that. When
something is wrong, begin with *weftctl status*: its first line says what is
broken, and the lines below it name the next command.

In Kubernetes, run it in a pod of Weft:

```
kubectl -n weft exec ds/weft -c weftd -- weftctl status
```

# VERBS

@VERBS@

# OPTIONS

Every verb has these.

@OPTIONS@

# EXIT STATUS

*0*
	Success; all is well.

*1*
	Failure: no agent answers, the agent refuses, or the result is not known.

*2*
	The command line is wrong.

*3*
	The answer is bad news: something is broken, or a packet is refused or
	dropped.

# ENVIRONMENT

*WEFT\_SOCKET*
	The agent's socket, unless *--socket* is given.

*NO\_COLOR*
	If it is not empty, a terminal gets no colours. *TERM=dumb* does the same.

# SEE ALSO

*weftd*(8), *weftd.conf*(5)
