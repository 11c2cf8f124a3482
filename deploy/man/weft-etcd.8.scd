weft-etcd(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weft-etcd - keep Weft's ledger of addresses in etcd

# SYNOPSIS

*weft-etcd* [*--store* _URLS_] [*--store-ca* _FILE_] [*--store-cert* _FILE_ *--store-key* _FILE_]

# DESCRIPTION

weft-etcd reads and writes etcd for the agent of this node. It runs as the user
weft-etcd, without capabilities. systemd starts it with weftd, and gives it the
settings of *weftd.conf*(5). Without WEFT\_STORE it ends at once, with status 78.

*weftctl status* shows its errors.

# SEE ALSO

*weftd*(8), *weftctl*(8)
