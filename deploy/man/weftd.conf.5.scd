weftd.conf(5) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weftd.conf - the settings of Weft's agent

# SYNOPSIS

_/etc/weft/weftd.conf_

# DESCRIPTION

*weftd*(8) reads this file when its systemd unit or *--conf* names it, and
*weftd --reset* takes the directories from it. Each line
is _VARIABLE_=_value_, or a comment that begins with #. No comment may follow a
value. Quotes and backslashes are those of EnvironmentFile= in
*systemd.exec*(5). The last line for a variable counts, and an empty value means
the default. A flag wins over the file, and the file over the environment.

*systemctl reload weftd* applies a change of WEFT\_PEER, WEFT\_PEERS\_FILE,
WEFT\_SECRET\_FILE, WEFT\_LOG\_LEVEL and WEFT\_PATH\_METRICS. It fails, and changes
nothing, if another setting has changed or one is wrong. *systemctl restart
weftd* applies every change, but a cluster keeps the first address of its
WEFT\_RANGE. Installing Weft again does
not change the file.

# VARIABLES

Each stands for a flag: WEFT\_NODE\_IP is *--node-ip*. Defaults are in
parentheses.

@VARIABLES@

# EXAMPLE

On the first node, before *weftctl init*. *weftctl join* copies both lines.

```
WEFT_RANGE=10.64.0.0/12
WEFT_FAMILIES=v4,v6
```

# SEE ALSO

*weftd*(8), *weftctl*(8), *systemd.exec*(5)
