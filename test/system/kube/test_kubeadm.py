# SPDX-License-Identifier: Apache-2.0
"""kubeadm init, the unchanged weft.yaml, and kubeadm join. It runs with kubeadm's usual pod range,
and without one on the oldest Kubernetes that we promise."""

import pytest

from wefttest.kube import weft
from wefttest.kube.kubeadm import Kubeadm
from wefttest.kube.sample import Sample
from wefttest.layout import RANGE

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(900)]


@pytest.fixture(scope="module", ids=lambda param: param[0], params=[
    ("1.34.3", "10.244.0.0/16"),
    pytest.param(("1.30.3", ""), marks=pytest.mark.search("variants"))])
def kube(request):
    with Kubeadm(*request.param) as made:
        weft.load_image(made)
        weft.install(made)
        made.join(made.node("n2"))
        made.wait_nodes_ready()
        weft.wait_rolled_out(made)
        yield made


@pytest.fixture(scope="module")
def app(kube):
    return Sample(kube)


def test_pods_are_in_the_range_of_kubeadm(kube, app):
    app.assert_in_range(kube.pod_range or RANGE)


def test_dns(app):
    app.wait_dns()


def test_policy_works_through_a_service(app):
    app.assert_policy_works()


def test_status_is_well(kube):
    weft.wait_well(kube)
