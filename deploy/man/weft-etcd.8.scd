weft-etcd(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weft-etcd - keep Weft's ledger of addresses in etcd

# SYNOPSIS

*weft-etcd* [*--store* _URLS_] [*--tls-dir* _DIR_]

# DESCRIPTION

weft-etcd reads and writes etcd for the agent of this node. It runs as the user
weft-etcd, without capabilities. systemd starts it with weftd, and gives it the
settings of *weftd.conf*(5). Without WEFT\_STORE it ends at once, with status 78.

*weftctl status* shows its errors.

# FILES

_/etc/weft/etcd/ca.crt_
	The CA of etcd's certificates. It is needed with https.

_/etc/weft/etcd/client.crt_, _/etc/weft/etcd/client.key_
	This node's client certificate and its key, if etcd asks for one. The group
	weft-etcd must be able to read them.

# SEE ALSO

*weftd*(8), *weftctl*(8)
