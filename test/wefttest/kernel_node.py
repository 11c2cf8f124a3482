# SPDX-License-Identifier: Apache-2.0
"""A node whose kernel is programmed by test/drivers/kernel_test.c in the place of an agent, and the
want of a small cluster, as the core would say it."""

import contextlib
import json
import os
import select
import shutil
import signal
import socket
import subprocess

from wefttest import RigError, build_directory, wait_until
from wefttest.agent import NET_ADMIN
from wefttest.layout import RANGE, TOOLS
from wefttest.place import call_inside

ANSWER_MAX = 65536
HOST_MAC = "0e:77:65:66:74:01"  # of every host veth
MTU = 1450
METRIC_LAST = 4294967295


class Driver:
    """kernel_test, as confined as an agent. call("pass") is one datagram there and one back."""

    def __init__(self, node, log):
        self.node, self.log = node, log
        self.socket, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.socket.settimeout(30)
        # Through the tools: a node has a /tmp of its own, and the checkout may lie in the host's.
        program = os.path.join(TOOLS, "kernel_test")
        shutil.copy(os.path.join(build_directory(), "test", "drivers", "kernel_test"),
                    os.path.join(node.tools, f"kernel_test.{os.getpid()}.{node.name}"))
        os.replace(os.path.join(node.tools, f"kernel_test.{os.getpid()}.{node.name}"),
                   os.path.join(node.tools, "kernel_test"))
        with open(log, "ab") as stderr:
            self.process = node.popen(*NET_ADMIN, program, stdin=theirs, stderr=stderr)
        theirs.close()

    def call(self, text, descriptors=()):
        socket.send_fds(self.socket, [text.encode()], list(descriptors))
        return self.answer()

    @contextlib.contextmanager
    def stopped_after(self, number, text):
        """Give a command and stop the process after it has sent its number-th message, for as long
        as the block runs. Its answer waits in answer(). False: it had answered before."""
        tracer = self.node.popen("strace", "-e", "trace=sendto", "-e", "raw=sendto", "-e",
                                 f"inject=sendto:signal=STOP:when={number}", "-p",
                                 self.process.pid, stderr=subprocess.PIPE, text=True)
        assert "attached" in tracer.stderr.readline(), "strace is not attached"
        self.socket.send(text.encode())
        said = bytearray()

        def has_stopped():
            """By strace's word: in /proc a traced process looks stopped at each system call."""
            if select.select([tracer.stderr], [], [], 0)[0]:
                said.extend(os.read(tracer.stderr.fileno(), ANSWER_MAX))
            return b"stopped by SIGSTOP" in said
        try:
            wait_until(lambda: has_stopped() or self.has_answer(), 30, "a stop or an answer")
            yield not self.has_answer()
        finally:
            tracer.terminate()
            tracer.communicate()
            self.process.send_signal(signal.SIGCONT)

    def call_unheard(self, text):
        """Give a command whose first message does not reach the kernel."""
        tracer = self.node.popen("strace", "-o", "/dev/null", "-e",
                                 "inject=sendto:error=ENOBUFS:when=1", "-p", self.process.pid,
                                 stderr=subprocess.PIPE, text=True)
        assert "attached" in tracer.stderr.readline(), "strace is not attached"
        try:
            return self.call(text)
        finally:
            tracer.terminate()
            tracer.communicate()

    def has_answer(self):
        return bool(select.select([self.socket], [], [], 0)[0])

    def answer(self):
        answer = self.socket.recv(ANSWER_MAX).decode()
        if not answer:
            raise RigError(f"kernel_test on {self.node.name} ended with "
                           f"{self.process.wait(10)}; its last lines:\n{self.lines()[-10:]}")
        return answer

    def ask(self, text):
        return json.loads(self.call(text))

    def lines(self):
        with open(self.log, encoding="utf-8") as f:
            return f.read().splitlines()

    def kill(self):
        """kill -9, as an agent may die at any time."""
        self.process.kill()
        self.process.wait()
        self.socket.close()

    def end(self):
        self.socket.close()
        assert self.process.wait(20) == 0, f"how kernel_test on {self.node.name} ended"


def route_socket(netns):
    """Opens a route socket inside a pod's namespace, as the CNI program does."""
    return call_inside([netns], lambda: socket.socket(socket.AF_NETLINK, socket.SOCK_RAW,
                                                      socket.NETLINK_ROUTE))


class Peer:
    """A node as the others see it. Each has the block number-1 of the range."""

    def __init__(self, node):
        self.node, self.number, self.address = node, node.number, node.address
        self.uid = f"99:00:00:00:{self.number:02x}:00"
        self.vtep = f"02:99:00:00:00:{self.number:02x}"
        self.block = (self.number - 1) * 64
        self.overlay = f"10.32.0.{self.block + 1}"


class KernelNode(Peer):
    """A node with a driver, and its want. Change the attributes, then want()."""

    def __init__(self, node, log_directory):
        super().__init__(node)
        self.log = os.path.join(log_directory, f"{node.name}.log")
        self.driver = Driver(node, self.log)
        self.peers, self.pods = [], []
        self.settings = {"masquerade": 1, "peers_known": 1}
        self.tunnel = {"vni": 6785, "port": 6785, "mtu": MTU}
        found = self.underlay(node_ip=self.address)
        assert found["have"], f"no underlay: {found['text']}"
        self.device = found

    def underlay(self, node_ip="-", iface="-", peers=None):
        peers = [peer.address for peer in self.peers] if peers is None else peers
        return self.driver.ask(f"underlay {node_ip} {iface} {RANGE} {' '.join(peers)}")

    def lines_of_want(self):
        t, s = self.tunnel, self.settings
        yield "clear"
        yield (f"tunnel weft-vx {t['vni']} {t['port']} {self.vtep} {t['mtu']} {self.address} "
               f"{self.device['index']}")
        yield (f"range {RANGE} {self.overlay} {s['masquerade']} "
               f"{s['peers_known']} {s.get('ipv6', 0)}")
        for peer in self.peers:
            yield f"peer {peer.uid} {peer.address} {peer.block // 64}"
        yield f"unreachable {RANGE}"
        yield f"unreachable 10.32.0.{self.block}/26"
        for pod in self.pods:
            yield f"pod {pod.host_if} {pod.address} {pod.mac} {pod.container_id}/eth0"

    def want(self, *more):
        assert self.driver.call("\n".join([*self.lines_of_want(), *more, "want"])) == "ok", "want"

    def change(self, *lines):
        """Change peers of the last want, and run the pass that is due for that."""
        return self.driver.ask("\n".join([*lines, "change", "due"]))

    def next_hop(self, peer):
        return next(n["dst"] for n in self.node.json("ip", "-j", "neigh", "show", "dev", "weft-vx")
                    if n.get("lladdr") == peer.vtep)

    def make_pass(self):
        return self.driver.ask("pass")

    def good_pass(self):
        report = self.make_pass()
        assert (report["failed"], report["text"]) == (0, ""), f"pass of {self.node.name}"
        return report

    def quiet_pass(self, why):
        """A pass that finds everything as wanted sends nothing, and gives no reason for another."""
        self.drain()
        report = self.good_pass()
        assert (report["sent"], report["repaired"]) == (0, 0), f"pass of {self.node.name} {why}"
        news = self.news()
        assert not (news["drift"] or news["underlay"] or news["pods"]), (
            f"after a pass of {self.node.name} that sent nothing: {news}")
        return report

    def news(self, wait_ms=0):
        return self.driver.ask(f"events {wait_ms}")

    def drain(self):
        """Forget what the monitors hold."""
        while self.news()["any"]:
            pass

    def wait_news(self, kind):
        """Until the monitors say this; what else they say is lost."""
        return wait_until(lambda: next((n for n in [self.news(100)] if n[kind]), None), 30,
                          f"{kind} heard on {self.node.name}")

    # ---- pods

    def add_pod(self, letter):
        """A namespace that is wanted and not wired yet."""
        pod = self.node.pod(f"{self.node.name}-{letter}")
        number = ord(letter) - ord("a") + 2
        pod.address = f"10.32.0.{self.block + number}"
        pod.mac = f"02:aa:00:00:{self.number:02x}:{number:02x}"
        pod.host_if = f"wf{self.number:06x}{number:06x}"
        self.pods.append(pod)
        return pod

    def wire(self, pod, replace=0, netns=None, route_netns=None, **changed):
        """Answers "ok MICROSECONDS" or "error ERRNO TEXT"."""
        words = {"host_if": pod.host_if, "pod_if": "eth0", "alias": f"{pod.container_id}/eth0",
                 "ip": pod.address, "overlay_ip": self.overlay, "mtu": MTU,
                 "host_mac": HOST_MAC, "pod_mac": pod.mac} | changed
        namespace = os.open(netns or self.node.root(pod.path), os.O_RDONLY)
        try:
            with route_socket(route_netns or self.node.root(pod.path)) as route:
                return self.driver.call(" ".join(map(str, ["wire", *words.values(), replace])),
                                        [namespace, route.fileno()])
        finally:
            os.close(namespace)

    def attach(self, letter):
        pod = self.add_pod(letter)
        self.want()
        assert self.wire(pod).startswith("ok "), f"{pod.name} was not wired: {self.lines_tail()}"
        return pod

    def lines_tail(self):
        return self.driver.lines()[-5:]

    def restart(self):
        self.driver.kill()
        self.driver = Driver(self.node, self.log)
        self.want()

    def assert_repairs(self, value, change):
        """`change` acts as another program. It must be noticed, undone in one pass, and logged in a
        warning that names `value`. Returns that warning."""
        self.drain()
        before = len(self.driver.lines())
        change()
        self.wait_news("drift")
        report = self.driver.ask("due")
        assert (report["failed"], report["text"]) == (0, "")
        assert report["repaired"] > 0 and report["sent"] > 0, report
        logged = self.driver.lines()[before:]
        warnings = [line for line in logged if line.startswith("warn ") and value in line]
        assert warnings, f"no warning names '{value}': {logged}"
        self.quiet_pass("after a repair")
        return warnings[0]

    def apply(self, *more):
        """want() and good_pass()."""
        self.want(*more)
        return self.good_pass()

    @contextlib.contextmanager
    def table_taken(self):
        """Another program owns a table of Weft's name, so the kernel lets nobody else change it."""
        with self.node.popen("nft", "-i", stdin=subprocess.PIPE,
                             stdout=subprocess.DEVNULL) as owner:
            owner.stdin.write(b"delete table inet weft; add table inet weft { flags owner; }\n")
            owner.stdin.flush()
            wait_until(lambda: "table inet weft" in self.make_pass()["no_table"], 30,
                       "a refused table", [owner])
            yield
