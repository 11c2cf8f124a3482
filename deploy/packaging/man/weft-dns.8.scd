weft-dns(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weft-dns - Weft's DNS server for containers

# SYNOPSIS

*weft-dns* [_TABLE_]

# DESCRIPTION

weft-dns lets each container on this node resolve the names of the containers
that share a network with it. Other queries are forwarded to the servers in
_/etc/resolv.conf_. The host itself can look up names that end in *.weft* at
127.0.0.87. It is not a DNS server for other machines on your network.

weft-dns listens on port 785, and the agent's nftables rules redirect queries to
that port. Port 53 therefore remains free for another DNS server.

The names are read from _TABLE_, by default _/run/weft/names/table_, which weftd
writes if *WEFT_NAMES* is on. Names continue to resolve while weftd is stopped.

Under systemd and OpenRC, weft-dns starts together with weftd. With another init
system, start it as root; it then switches to the user nobody.

# SEE ALSO

*weftd*(8), *weftctl*(8), *weft-docker*(8)
