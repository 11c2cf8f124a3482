# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/diag/test_trace_hints.py."""


# The node's root is read-only, and ufw would set the whole host's sysctls and load modules.
OWN_UFW = """cp -a /etc/ufw /tmp/ufw; mount --bind /tmp/ufw /etc/ufw
grep -v '^IPT_SYSCTL\\|^IPT_MODULES' /etc/default/ufw >/tmp/ufw/default
printf 'IPT_SYSCTL=\\nIPT_MODULES=\\n' >>/tmp/ufw/default
mount --bind /tmp/ufw/default /etc/default/ufw
ufw allow 6785/tcp; ufw logging off; ufw --force enable"""
