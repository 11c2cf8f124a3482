weft-etcd(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weft-etcd - keep Weft's ledger of addresses in etcd

# SYNOPSIS

*weft-etcd* [*--store* _URLS_] [*--tls-dir* _DIR_]

# DESCRIPTION

weft-etcd accesses etcd on behalf of the local agent, for clusters that keep
their ledger (the record of which node owns which addresses) there. It runs as
the user weft-etcd, without any capabilities.

systemd starts it together with weftd, using the settings in *weftd.conf*(5). If
WEFT\_STORE is not set, it exits immediately with status 78. Errors in accessing
etcd are shown by *weftctl status*.

# FILES

_/etc/weft/etcd/ca.crt_
	The certificate of the CA that signed etcd's server certificates.
	Required for https URLs.

_/etc/weft/etcd/client.crt_, _/etc/weft/etcd/client.key_
	This node's client certificate and key, if etcd requires them. They must
	be readable by the group weft-etcd.

# SEE ALSO

*weftd*(8), *weftctl*(8)
