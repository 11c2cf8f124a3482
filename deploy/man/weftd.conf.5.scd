weftd.conf(5) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weftd.conf - the settings of Weft's agent

# SYNOPSIS

_/etc/weft/weftd.conf_

# DESCRIPTION

systemd reads this file and gives it to *weftd*(8) as its environment. Each line
is _VARIABLE_=_value_, or a comment that begins with #. No comment may follow a
value. An empty value counts as none.

*systemctl restart weftd* applies a change; pods keep their traffic. Installing
Weft again does not change the file.

# VARIABLES

Each stands for a flag: WEFT\_NODE\_IP is *--node-ip*. Defaults are in
parentheses.

@VARIABLES@

# EXAMPLE

On the first of three nodes. The other two have only the first line.

```
WEFT_PEER=192.0.2.11,192.0.2.12,192.0.2.13
WEFT_INIT=yes
```

# SEE ALSO

*weftd*(8), *weftctl*(8), *systemd.exec*(5)
