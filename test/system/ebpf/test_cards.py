# SPDX-License-Identifier: Apache-2.0
"""eBPF over the real drivers of QEMU's cards, which veths cannot stand in for."""

import pytest

from wefttest import SOURCE, Cluster, build_directory, ebpf, traffic
from wefttest.vm import guest
from wefttest.vm.kernels import Kernel

pytestmark = [pytest.mark.search("variants"), pytest.mark.time_limit(900)]


@pytest.mark.parametrize("model, module, kernel", [
    ("virtio-net-pci", "virtio_net", "6.1"), ("virtio-net-pci", "virtio_net", "6.12"),
    ("e1000", "e1000", "6.1"), ("e1000e", "e1000e", "6.12")])
def test_streams_with_offloads_on_and_off(model, module, kernel, monkeypatch):
    ebpf.skip_unless_built()
    Kernel(kernel)  # The namespace below reaches no mirror.
    monkeypatch.setenv("WEFT_BUILD", build_directory())
    with Cluster(0, start=False) as lan:
        for tap in ("card0", "card1"):
            lan.underlay.ip(f"tuntap add {tap} mode tap\nlink set {tap} up master lan")
        with traffic.inside(lan.underlay):
            assert guest.run([f"{SOURCE}/test/python", "-B", "-m", "wefttest.vm.cards", module],
                             kernel, taps=[f"card0:{model}", f"card1:{model}"]) == 0
