# SPDX-License-Identifier: Apache-2.0
"""containerd imports the image, runs its program, and removes it."""

import pytest

from wefttest import image, wait_until
from wefttest.kube.containerd import ctr, import_image

pytestmark = [pytest.mark.root, pytest.mark.ci, pytest.mark.story]


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    return image.build(tmp_path_factory.mktemp("image") / "weft.tar")


def images(host):
    """name -> (digest, platforms)"""
    rows = [line.split() for line in host.run(*ctr("images", "list")).splitlines()[1:]]
    return {row[0]: (row[2], row[5]) for row in rows}


def test_import_keeps_name_digest_and_platform(host, built):
    import_image(host, built.path)
    # The kubelet's side of containerd lists it a second time, by its configuration.
    wait_until(lambda: len(images(host)) == 2, 60, "the kubelet's side has the image")
    assert images(host)[built.name] == (built.digest, f"linux/{built.architecture}")


def test_weftd_starts_from_the_snapshot(host, built):
    host.run(*ctr("images", "mount", "--snapshotter", "overlayfs", built.name, "/run/image"))
    assert "0." in host.run("chroot", "/run/image", "/usr/sbin/weftd", "--version")
    host.run(*ctr("images", "unmount", "--rm", "--snapshotter", "overlayfs", "/run/image"))


def test_removal_leaves_nothing(host):
    host.run(*ctr("images", "remove", "--sync", *images(host)))
    assert images(host) == {}
    assert host.run(*ctr("content", "list", "--quiet")) == ""
