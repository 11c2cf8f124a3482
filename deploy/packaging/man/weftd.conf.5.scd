weftd.conf(5) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weftd.conf - the settings of Weft's agent

# SYNOPSIS

_/etc/weft/weftd.conf_

# DESCRIPTION

*weftd*(8) reads this file when it is started by systemd or given the file with
*--conf*. *weftd --reset* also reads it, to find the directories to clean up.
Reinstalling or upgrading Weft does not change the file.

Each line is either _VARIABLE_=_value_ or a comment that begins with #. A
comment cannot follow a value on the same line. Quotes and backslashes work as
for EnvironmentFile= in *systemd.exec*(5). If a variable appears more than once,
the last line applies, and an empty value selects the default. Command-line
flags override this file, and this file overrides the environment.

*systemctl reload weftd* applies changes to WEFT\_PEER, WEFT\_SECRET\_FILE,
WEFT\_LOG\_LEVEL and WEFT\_PATH\_METRICS. If any other setting has changed, or a
value is invalid, the reload fails and changes nothing. Use *systemctl restart
weftd* to apply the other settings. The first address of WEFT\_RANGE cannot be
changed once the cluster exists.

# VARIABLES

Each variable corresponds to a flag of weftd: for example, WEFT\_NODE\_IP is
*--node-ip*. Defaults are shown in parentheses.

@VARIABLES@

# EXAMPLE

To choose a different pod range and enable IPv6, add these lines on the first
node before you run *weftctl init*. *weftctl join* copies them to the other
nodes.

```
WEFT_RANGE=10.64.0.0/12
WEFT_FAMILIES=v4,v6
```

# SEE ALSO

*weftd*(8), *weftctl*(8), *systemd.exec*(5)
