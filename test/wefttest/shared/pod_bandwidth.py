# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/pod/test_bandwidth.py."""


from wefttest import Skip


def skip_without_shaping(node):
    if node.run("sh", "-ec", "ip link add try type ifb; tc qdisc add dev try clsact; "
                "tc qdisc add dev try root tbf rate 1mbit burst 9k limit 9k; ip link del try",
                check=False).returncode:
        raise Skip("this kernel lacks ifb, sch_ingress or sch_tbf")
