# SPDX-License-Identifier: Apache-2.0
"""Writes copies of the Kubernetes manifests and the Helm chart that refer to a pushed image."""

import pathlib
import re
import shutil
import tempfile

from weftbuild import packing

CHART = "deploy/chart/Chart.yaml"
IMAGE = re.compile(r"(?m)^([ -]*image: )(\S+)")


def read_all(tree):
    """Returns {file name: text} for the manifests of a source tree."""
    return {path.name: path.read_text("utf-8")
            for path in sorted(pathlib.Path(tree, "deploy/kubernetes").glob("*.yaml"))}


def write_all(tree, directory, image):
    """`image` is REPOSITORY:TAG@DIGEST, or None to keep the local name."""
    for name, text in read_all(tree).items():
        pathlib.Path(directory, name).write_text(
            IMAGE.sub(lambda match: match[1] + (image or match[2]), text), "utf-8")


def write_chart(tree, archive, image):
    """Does what `helm package` does, but reproducibly."""
    with tempfile.TemporaryDirectory() as scratch:
        chart = shutil.copytree(pathlib.Path(tree, CHART).parent, pathlib.Path(scratch, "weft"))
        if image:
            repository, tag = re.fullmatch(r"(.*):([^:]*@.*)", image).groups()
            values = chart / "values.yaml"
            values.write_text(values.read_text("utf-8").replace("localhost/weft", repository)
                              .replace('tag: ""', f'tag: "{tag}"'), "utf-8")
        packing.output("tar", "-czf", archive, "-C", chart, "--transform=s,^,weft/,", "--sort=name",
                       "--format=ustar", f"--mtime={tree}/{CHART}", "--owner=root:0",
                       "--group=root:0", *sorted(path.name for path in chart.iterdir()))
