weft-helper(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weft-helper - install Weft's CNI files for the confined agent

# SYNOPSIS

*weft-helper* *--mkdir*

# DESCRIPTION

*weftd*(8) starts this program before it gives up root's rights. It installs the
CNI program and the network's configuration, and opens the settings, the secret
and the list of peers for the agent. It takes no path and no content from the
agent. If one of the two ends, the other ends too.

With *--mkdir* it only creates the directories that the settings name. The
systemd unit runs that before each start.

# SEE ALSO

*weftd*(8), *weftd.conf*(5)
