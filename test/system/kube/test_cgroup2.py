# SPDX-License-Identifier: Apache-2.0
"""A cluster on a machine with control groups of version 2 alone. The whole cluster runs in a guest,
so it has as few nodes and pods as possible."""

import pytest

from wefttest.kube import objects
from wefttest.kube.kubernetes import Kubernetes
from wefttest.vm import cgroup2

pytestmark = [pytest.mark.search("variants"), pytest.mark.time_limit(2400),
              pytest.mark.guest(boot=cgroup2.BOOT)]


def test_pod_runs():
    with cgroup2.machine(), Kubernetes(1) as kube:
        kube.apply(objects.workload("DaemonSet", "kube-system", "idle", objects.container(),
                                    hostNetwork=True))
        kube.wait_rolled_out("kube-system", "ds/idle")
