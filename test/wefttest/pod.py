# SPDX-License-Identifier: Apache-2.0
"""Pods: network namespaces that the real CNI program attaches."""

import json
import secrets
import subprocess

from wefttest.layout import TOOLS
from wefttest.place import Netns, kernel_state, waits_in_poll
from wefttest.wait import RigError, wait_until

CONFIG = {"cniVersion": "1.0.0", "name": "weft", "type": "weft"}
NEWEST = {**CONFIG, "cniVersion": "1.1.0"}  # which has STATUS and GC


class CniRefused(RigError):
    """ADD answered with an error; nothing else is wrong."""


class Pod(Netns):
    """A pod as a runtime makes it: a named network namespace, then the CNI binary."""

    def __init__(self, node, name):
        super().__init__(node, name)
        self.node = node
        self.container_id = secrets.token_hex(32)
        self.address = self.address6 = None
        self.result = None

    def make(self):
        self.node.run("ip", "netns", "add", self.name)
        self.run("ip", "link", "set", "lo", "up")
        return self

    def cni_env(self, command, **changed):
        return {"CNI_COMMAND": command, "CNI_CONTAINERID": self.container_id,
                "CNI_NETNS": self.path, "CNI_IFNAME": "eth0", "CNI_PATH": TOOLS,
                "CNI_ARGS": f"IgnoreUnknown=1;K8S_POD_NAMESPACE=rig;K8S_POD_NAME={self.name}",
                **changed}

    def cni(self, command, config=None, seconds=30, **changed):
        """Execute the shim as a runtime would. Returns (exit code, what it printed as JSON)."""
        done = self.node.run(f"{TOOLS}/weft", stdin=json.dumps(config or CONFIG),
                             env=self.cni_env(command, **changed), check=False, timeout_s=seconds)
        text = done.stdout.strip()
        try:
            return done.returncode, json.loads(text) if text else None
        except ValueError:
            raise RigError(f"{self.name}: CNI {command} printed no JSON: {text[:200]!r} "
                           f"{done.stderr[:200]!r}") from None

    def cni_refusal(self, command, code, config=None, **changed):
        """Asserts that the command fails with this CNI error code, and returns the message."""
        status, error = self.cni(command, config, **changed)
        if not status or error["code"] != code:
            raise RigError(f"{self.name}: CNI {command} should fail with {code}: {error}")
        return error["msg"]

    def attach(self, config=None, **changed):
        code, result = self.cni("ADD", config, **changed)
        if code:
            raise CniRefused(f"{self.name}: CNI ADD ended with {code}: {json.dumps(result)}")
        self.result = result
        self.address = self.check_result(result, config or CONFIG)
        return self

    def check(self, **changed):
        return self.cni("CHECK", {**CONFIG, "prevResult": self.result}, **changed)

    def check_result(self, result, config):
        """Checks that a runtime can use the result, and that the pod matches it."""
        def require(condition, what):
            if not condition:
                raise RigError(f"{self.name}: CNI result: {what}: {json.dumps(result)}")
        require(result.get("cniVersion") == config["cniVersion"], "cniVersion is another")
        families = next((word for word in self.node.agent.options
                         if word in ("v6", "v4,v6", "v6,v4")), "v4")
        told = [ip["address"] for ip in result.get("ips", [])]
        require(",".join("v6" if ":" in address else "v4" for address in told)
                in (families, "v6" if families == "v6" else "v4"), f"not the families {families}")
        ip, interfaces = result["ips"][0], result.get("interfaces", [])
        require(isinstance(ip.get("interface"), int) and ip["interface"] < len(interfaces),
                "the address names no interface")
        inside = interfaces[ip["interface"]]
        require(inside.get("name") == "eth0" and inside.get("sandbox") == self.path,
                "the address is not on the pod's eth0")
        require(all(a.endswith("/128" if ":" in a else "/32") for a in told), "not /32 or /128")
        link = self.link("eth0")
        have = [f"{a['local']}/{a['prefixlen']}" for a in link["addr_info"]
                if a["family"] == "inet" or a["scope"] == "global"]
        require(sorted(have) == sorted(told), f"the pod has {have}")
        self.address6 = next((a.removesuffix("/128") for a in have if ":" in a), None)
        require(inside.get("mac") == link["address"], "another MAC than the pod's")
        require([i for i in interfaces if not i.get("sandbox")], "no host veth is listed")
        return told[0].partition("/")[0]

    @property
    def host_end(self):
        return next(i["name"] for i in self.result["interfaces"] if not i.get("sandbox"))

    def link(self, name):
        found = [l for l in self.json("ip", "-j", "addr", "show", "dev", name) if l]
        return found[0] if found else None

    def address_of(self, interface):
        return next(a["local"] for a in self.link(interface)["addr_info"] if a["family"] == "inet")

    def interface_to(self, address):
        return self.json("ip", "-j", "route", "get", address)[0]["dev"]

    def use_strict_rp_filter(self):
        """New namespaces inherit this on some hosts. The pod then drops a packet if the answer
        would leave by another interface."""
        for key in ("all", "default"):
            self.sysctl(f"net/ipv4/conf/{key}/rp_filter", 1)

    def detach(self):
        code, result = self.cni("DEL")
        if code:
            raise RigError(f"{self.name}: CNI DEL ended with {code}: {json.dumps(result)}")
        self.address = None

    def remove(self):
        """DEL, then the namespace, as a runtime does."""
        self.detach()
        self.remove_netns()

    def remove_netns(self):
        """The namespace alone: DEL was not possible, or comes later."""
        super().remove()
        self.node.pods.pop(self.name, None)

    def state(self):
        """The state that must not change without a request: links, addresses, routes,
        neighbours."""
        return kernel_state(self)


class CniCall:
    """A CNI program that runs in the background. It does nothing until send()."""

    def __init__(self, pod, command, prefix=()):
        self.pod, self.command = pod, command
        self.process = pod.node.popen(*prefix, f"{TOOLS}/weft", env=pod.cni_env(command),
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def send(self, config=NEWEST):
        with self.process.stdin as stdin:
            stdin.write(json.dumps(config).encode())
        self.process.stdin = None
        return self

    def wait_sent(self):
        """Until the program waits for the agent's answer."""
        wait_until(lambda: waits_in_poll(self.process), 30, f"{self.command} is sent",
                   [self.process])
        return self

    def kill(self):
        self.process.kill()
        self.process.communicate()

    def end(self, code=0, seconds=60):
        """Asserts success, or this CNI error code, and returns the message. The pod's address
        follows what the runtime would believe."""
        answer = json.loads(self.process.communicate(timeout=seconds)[0] or "{}")
        if (self.process.returncode != 0, answer.get("code", 0)) != (code != 0, code):
            raise RigError(f"{self.pod.name}: CNI {self.command} should end with {code}: {answer}")
        if code == 0 and self.command == "ADD":
            self.pod.result, self.pod.address = answer, answer["ips"][0]["address"].split("/")[0]
        if code == 0 and self.command == "DEL":
            self.pod.address = None
        return answer.get("msg")


def cni_config(ns="rig", http=80, **labels):
    return {**CONFIG, "args": {"cni": {
        "namespace": ns, "labels": [{"key": k, "value": v} for k, v in labels.items()],
        "ports": [{"name": "http", "containerPort": http, "protocol": "TCP"}]}}}
