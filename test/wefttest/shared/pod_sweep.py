# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/pod/test_sweep.py."""


from wefttest.pod import CONFIG

WISHES = {
    "mac": "02:00:00:00:27:04",
    "portMappings": [{"hostPort": 8080, "containerPort": 80, "protocol": "tcp"},
                     {"hostPort": 5353, "containerPort": 53, "protocol": "udp"}],
    "bandwidth": {"ingressRate": 10**8, "ingressBurst": 10**6,
                  "egressRate": 2 * 10**8, "egressBurst": 10**6},
}
CONFIGS = {"plain": CONFIG, "full": {**CONFIG, "runtimeConfig": WISHES}}  # the second with IPv6
