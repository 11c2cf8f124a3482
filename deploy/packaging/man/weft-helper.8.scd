weft-helper(8) "Weft @VERSION@"

; SPDX-License-Identifier: Apache-2.0

# NAME

weft-helper - install Weft's CNI files for the confined agent

# SYNOPSIS

*weft-helper* *--mkdir*

# DESCRIPTION

*weftd*(8) starts this helper before dropping its root privileges; you do not
need to run it yourself. The helper installs the CNI plugin and its
configuration, and opens the settings file and the secret on the agent's behalf.
It accepts no paths or file contents from the agent, so a compromised agent
cannot use it to access other files. If either process exits, so does the other.

With *--mkdir*, it only creates the directories given in the settings. The
systemd unit runs this before each start of weftd.

# SEE ALSO

*weftd*(8), *weftd.conf*(5)
