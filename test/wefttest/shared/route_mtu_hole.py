# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/route/test_mtu_hole.py."""


LIMIT = 1337
HOLE = f"""table bridge hole {{
    chain forward {{
        type filter hook forward priority 0
        iifname n2 ip length > {LIMIT} drop
        oifname n2 ip length > {LIMIT} drop
    }}
}}
"""
