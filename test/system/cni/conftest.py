# SPDX-License-Identifier: Apache-2.0
"""The plugins that go through the CNI contract, which is test_contract_*.py.

Weft has a real agent, and the configuration that this agent installs. Debian's bridge shows that
the tests are fair. For another plugin, add a fixture like `bridge`, and its name to LACKS."""

import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from wefttest import Cluster, wait_until
from wefttest.cni.lab import Lab, on_node
from wefttest.layout import TOOLS, UNOWNED
from wefttest.place import sandbox

MARKS = """
spec(rules): the CNI specification 1.1.0 demands this
convention(rules): the reference plugins do this, or containerd, CRI-O or podman rely on it
needs(feature): it applies only to plugins that have this CNI version or capability
deviates(plugin, words, reason): this plugin must fail so; for Weft the reason quotes decisions.md
"""
LACKS = {"weft": set(), "bridge": {"1.1.0", "portMappings", "bandwidth", "dns"}}
CONF_DIR = "/var/lib/cni/net.d"
BRIDGE, BRIDGE_VERSION = "/usr/lib/cni/bridge", "1.1.1"
BRIDGE_CONF = {"cniVersion": "1.0.0", "name": "contract", "type": "bridge", "isGateway": True,
               "capabilities": {"ips": True, "mac": True},
               "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.88.0.0/16"}]],
                        "routes": [{"dst": "0.0.0.0/0"}]}}


def pytest_configure(config):
    for line in MARKS.strip().splitlines():
        config.addinivalue_line("markers", line)


def pytest_generate_tests(metafunc):
    if "plugin" in metafunc.fixturenames:
        needs = {mark.args[0] for mark in metafunc.definition.iter_markers("needs")}
        metafunc.parametrize("plugin", [name for name in LACKS if not needs & LACKS[name]],
                             indirect=True, scope="module")


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    """Unlike xfail, `deviates` does not accept a failure for another reason."""
    for name, words, _ in (mark.args for mark in pyfuncitem.iter_markers("deviates")):
        if name == pyfuncitem.callspec.params["plugin"]:
            with pytest.raises(AssertionError, match=re.escape(words)):
                pyfuncitem.obj(pyfuncitem.funcargs["lab"])
            return True
    return None


@pytest.fixture(scope="module")
def weft():
    with Cluster(1, ("--cni-conf-dir", CONF_DIR)) as cluster:
        node, = cluster.nodes
        installed = pathlib.Path(node.root(f"{CONF_DIR}/10-weft.conflist"))
        wait_until(installed.exists, 30, "Weft's network configuration")
        network = json.loads(installed.read_text())
        conf = network.pop("plugins")[0]
        conf.update((key, network[key]) for key in network.keys() & {"name", "cniVersion",
                                                                     "cniVersions"})
        # Weft also honours dns, which it leaves undeclared because kubelet ignores the result's.
        declared = {name for name, is_on in conf["capabilities"].items() if is_on}
        assert declared >= {"ips", "mac", "portMappings", "bandwidth"}
        conf["capabilities"]["dns"] = True
        with on_node(node):
            lab = Lab(f"{TOOLS}/weft", conf, UNOWNED, lambda: subprocess.check_output(
                [f"{TOOLS}/weftctl", "pods", "-o", "json"], text=True))
        yield node, lab
        assert node.agent.status("pods")["pods"] == []


@pytest.fixture(scope="module")
def bridge():
    def records():
        return "".join(one.read_text() for one in pathlib.Path("/var/lib/cni").glob("*/*/10.*"))

    if not (os.path.exists(BRIDGE) and shutil.which("dpkg-query") and subprocess.getoutput(
            "dpkg-query -Wf'${Version}' containernetworking-plugins").startswith(BRIDGE_VERSION)):
        pytest.skip(f"the comparison needs Debian's containernetworking-plugins {BRIDGE_VERSION}")
    # host-local keeps its state in /var/lib/cni, which need not exist on the machine.
    with sandbox('mount -t tmpfs "$0" /var/lib') as node:
        with on_node(node):
            lab = Lab(BRIDGE, BRIDGE_CONF, "10.88.200.8", records)
        yield node, lab


@pytest.fixture(scope="module")
def plugin(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def lab(plugin):
    """The test runs on the plugin's node. It fails if DEL of its pods leaves a link or a record."""
    node, lab = plugin
    with on_node(node):
        yield lab
        lab.clear()
