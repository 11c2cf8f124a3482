# SPDX-License-Identifier: Apache-2.0
"""This build must understand the samples of every frozen version: see
docs/reference/compatibility.md. If one of these tests fails, change the code, not the sample.
Until the first release nothing is frozen, and the build reads samples that it has just recorded."""

import json
import pathlib
import re
import shutil
import subprocess

import pytest

from weftbuild import packing
from wefttest import SOURCE, Cluster, NotYet, build_directory, formats, wait_until
from wefttest.layout import CONF

pytestmark = [pytest.mark.root, pytest.mark.cores(0.15)]

SETTINGS = [line.split() for line in (formats.HOME / "settings").read_text().splitlines()
            if not line.startswith("#")]


@pytest.fixture(scope="module", params=[path.name for path in formats.frozen()] or ["fresh"])
def samples(request, tmp_path_factory):
    if formats.frozen():
        return formats.HOME / request.param
    fresh = tmp_path_factory.mktemp("samples")
    formats.record(fresh)
    return fresh


@pytest.fixture(scope="module")
def answers(samples):
    return json.loads((samples / "weftctl.json").read_text())


@pytest.fixture(scope="module")
def cluster(samples):
    """This build's agents, on the disks that the frozen version left behind."""
    with Cluster(2, start=False) as made:
        for node in made.nodes:
            disk = node.state_directory.parent
            shutil.copytree(samples / node.name, disk, dirs_exist_ok=True)
            for path in disk.rglob("*"):  # git does not keep private modes
                path.chmod(0o700 if path.is_dir() else 0o600)
            node.agent.start("--conf", CONF)
        for node in made.nodes:
            node.agent.wait_ready()
        made.wait_connected()
        formats.run_application(made)
        # The frozen tokens have expired, and `token list` needs one that has admitted a node.
        newcomer = made.add_node(3)
        newcomer.install(f"WEFT_NODE_IP={newcomer.address}")
        newcomer.enrol(*made.nodes[0].invitation())
        yield made


def shape(value, path=""):
    """Lists each key of a JSON value with its type, such as ".peers[].name: str"."""
    found = {f"{path}: {type(value).__name__.replace('float', 'int')}"}
    if isinstance(value, dict):
        return found.union(*(shape(one, f"{path}.{key}") for key, one in value.items()))
    if isinstance(value, list):
        return found.union(*(shape(one, f"{path}[]") for one in value))
    return set() if value is None else found


def test_a_released_version_is_frozen():
    changelog = pathlib.Path(SOURCE, "CHANGELOG.md").read_text()
    if f"## {packing.version()} (not released)" not in changelog:
        assert formats.HOME / packing.version() in formats.frozen(), "run test/formats/freeze"


def test_wire_samples_are_understood(samples):
    assert formats.wire_samples("check", (samples / "wire.txt").read_text()) == ""


def test_damaged_wire_samples_are_not(samples):
    one_of_each = {line.split()[0]: line.split() for line in
                   (samples / "wire.txt").read_text().splitlines()}.values()
    damaged = "".join(f"{kind} {number} ff{digits[2:-2]}\n" for kind, number, digits in one_of_each)
    assert formats.wire_samples("check", damaged) == damaged


@pytest.mark.parametrize("proto", ["codes", "peer", "local"])
def test_protobuf_fields_keep_their_numbers(samples, proto):
    frozen = set((samples / f"{proto}-fields").read_text().splitlines())
    assert frozen - formats.fields(pathlib.Path(SOURCE, f"proto/{proto}.proto")) == set()


def test_settings_are_accepted():
    """weftd checks the values that precede --version."""
    for name, *values in SETTINGS:
        for value in values:
            subprocess.run([f"{build_directory()}/agent/weftd", f"--{name}={value}", "--version"],
                           check=True)


def test_every_setting_is_listed():
    text = subprocess.check_output([f"{build_directory()}/agent/weftd", "--help"], text=True)
    unlisted = set(re.findall(r"(?m)^  --([\w-]+)", text)) - {name for name, *_ in SETTINGS}
    assert unlisted == {"reset", "conf", "help", "version"}


@pytest.mark.parametrize("command, keys", [
    ("status", "uid overlay_ip"), ("leader", "term"), ("policy show", ""), ("route list", ""),
    ("set", "")])
def test_state_is_read_from_the_disks(cluster, answers, command, keys):
    now, then = formats.answer(cluster, command), answers[command]
    for key in keys.split() or then:
        assert now[key] == then[key]


def test_json_keeps_its_keys_and_types(cluster, answers):
    """Some keys appear only once a path has been measured."""
    def is_complete(command):
        missing = shape(answers[command]) - shape(formats.answer(cluster, command))
        return not missing or NotYet(str(sorted(missing)))
    for command in answers:
        wait_until(lambda command=command: is_complete(command), 30, command, poll_s=0.5)


def test_metrics_keep_their_names(cluster, samples):
    assert set((samples / "metrics").read_text().splitlines()) <= formats.metric_names(cluster)
