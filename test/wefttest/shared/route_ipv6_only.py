# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/route/test_ipv6_only.py."""

import ipaddress


def key_of(pod):
    return str(ipaddress.ip_address(ipaddress.ip_address(pod.address6).packed[12:]))
