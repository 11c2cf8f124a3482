# SPDX-License-Identifier: Apache-2.0
"""A Kubernetes cluster: a control plane and nodes, each a KubeHost, on one bridge.

    this machine  nothing but control groups, a record and files, all named by the run (runs.py)
    underlay      a Space with a bridge: 10.99.0.254, default route of all, and a host outside
    cp            10.99.0.100: etcd, API server, controller-manager, scheduler; no kubelet
    n1, n2 ...    10.99.0.1 ...: containerd, kubelet, kube-proxy

`with Kubernetes() as kube:` has the nodes registered and no network: they are not Ready before
somebody installs one. Everything is removed on every way out; kill -9 of the owner ends all
processes, and the next cluster removes the files.
"""

import json
import os
import secrets
import shlex
import shutil
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from wefttest import SOURCE, NotYet, Skip, build_directory, cluster, owned, step, wait_until
from wefttest.cluster import TAIL_LINES
from wefttest.kube import cache, components, containerd, groups, kubectl, runs
from wefttest.kube.host import KubeHost
from wefttest.kube.pki import Pki
from wefttest.place import Place, why_no_namespaces
from wefttest.wait import SLOWEST

UNDERLAY = "10.99.0"
API_ADDRESS = f"{UNDERLAY}.100"
OUTSIDE = f"{UNDERLAY}.254"
UNDERLAY6 = "fd00:99:"  # of a dual-stack cluster
OUTSIDE6 = f"{UNDERLAY6}:254"
PLUGINS = "/usr/lib/cni"  # of Debian's containernetworking-plugins
# Every node of kubeadm has these: containerd makes no sandbox without the first.
STANDARD_PLUGINS = ("loopback", "portmap")
WAIT_S = 240  # for anything that Kubernetes does by itself


def gateway(address):
    return f"{address.rpartition('.')[0]}.254"


def address6(host):
    return f"{UNDERLAY6}:{host.address.rpartition('.')[2]}"


def why_no_cluster():
    """Returns "" if a cluster can start here."""
    return why_no_namespaces() or cache.missing() or groups.unsupported()


class Kubernetes(owned.Owned):
    url = f"https://{API_ADDRESS}:{components.API_PORT}"
    lan = f"{UNDERLAY}."  # A host's number completes its address.
    elsewhere = {}        # The addresses of hosts behind routers, by name.

    def __init__(self, nodes=3, proxy="iptables", dual=False, services=components.SERVICE_RANGE,
                 weft_namespace="weft", pod_range=""):
        """`proxy`: kube-proxy's mode. `dual`: hosts and Services have IPv6 too. `services`: their
        first range. `weft_namespace`: where the test will install Weft. `pod_range`: Nodes get a
        podCIDR from it; kube-proxy learns of it only by switch_proxy()."""
        if reason := why_no_cluster():
            raise Skip(reason)
        self.size, self.proxy_mode, self.dual = nodes, proxy, dual
        self.services, self.weft_namespace, self.pod_range = services, weft_namespace, pod_range
        self.build = build_directory()
        self.api_service = components.service_address(services, components.API_HOST)
        self.id = secrets.token_hex(4)
        self.tag = runs.tag(self.id)
        self.groups = groups.Groups(self.tag)
        self.nodes = []
        self.underlay = self.outside = self.control = None

    def __enter__(self):
        begun = time.monotonic()
        self.own()
        runs.remove_dead()
        try:
            runs.make(self.id, self.groups.tops.values())
            self.groups.make()
            self.make_files()
            self.make_hosts()
            self.start_control_plane()
            self.start_nodes(self.nodes)
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        step(f"{self.size} nodes made in {time.monotonic() - begun:.1f} s, run {self.id}")
        return self

    def __exit__(self, kind, *_):
        try:
            if kind not in (None, Skip, SystemExit, KeyboardInterrupt):
                print(self.describe(), flush=True)
        finally:
            self.close()

    def remove(self):
        self.save_logs()
        places = [p for p in (*self.hosts, self.underlay) if p]
        with ThreadPoolExecutor(len(places) or 1) as pool:
            list(pool.map(lambda place: place.destroy(), places))
        runs.remove(self.id)

    @property
    def hosts(self):
        return [m for m in (self.control, *self.nodes) if m]

    def leftovers(self):
        return runs.leftovers(self.id, self.groups.tops.values())

    # ---- making

    def path(self, *names):
        return os.path.join(runs.files(self.id), *names)

    def make_files(self):
        self.tools = self.path("tools")
        cluster.fill_tools(self.tools, self.build)
        self.make_certificates()

    def make_certificates(self):
        pki = self.pki = Pki(self.path("pki"))
        pki.authority("ca")
        pki.authority("front-proxy-ca")
        pki.key_pair("sa")
        names = ("kubernetes", "kubernetes.default", "kubernetes.default.svc",
                 f"kubernetes.default.svc.{components.DOMAIN}", "localhost")
        addresses = (self.api_service, f"{self.lan}100", "127.0.0.1")
        wanted = [
            ("apiserver", "/CN=kube-apiserver", "serverAuth",
             ",".join([f"DNS:{n}" for n in names] + [f"IP:{a}" for a in addresses])),
            ("kubelet-client", "/O=system:masters/CN=kubelet-client"),
            ("front-proxy-client", "/CN=front-proxy-client", "clientAuth", "", "front-proxy-ca"),
            ("admin", "/O=system:masters/CN=admin"),
            ("controller-manager", "/CN=system:kube-controller-manager"),
            ("scheduler", "/CN=system:kube-scheduler"),
            ("kube-proxy", "/CN=system:kube-proxy")]
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda certificate: pki.certificate(*certificate), wanted))
        for name in [w[0] for w in wanted if w[0] not in ("apiserver", "front-proxy-client")]:
            pki.kubeconfig(name, self.url)

    def make_underlay(self):
        self.underlay = self.outside = cluster.Underlay("outside", self.tag, self.tools)
        self.underlay.ip(f"""link add lan type bridge
                             addr add {OUTSIDE}/24 dev lan
                             link set lan up""")
        if self.dual:
            self.underlay.ip(f"addr add {OUTSIDE6}/64 dev lan nodad")

    def make_hosts(self):
        self.make_underlay()
        self.control = self.make_host("cp", 100)
        for number in range(1, self.size + 1):
            self.make_node(f"n{number}", number)

    def address_of(self, name, number):
        return self.elsewhere.get(name, f"{self.lan}{number}")

    def certify_node(self, name, number):
        self.pki.certificate(name, f"/O=system:nodes/CN=system:node:{name}",
                             "clientAuth,serverAuth",
                             f"DNS:{name},IP:{self.address_of(name, number)}")
        self.pki.kubeconfig(name, self.url)

    def make_node(self, name, number):
        """A machine with a new disk; `number` ends its address."""
        self.certify_node(name, number)
        shutil.rmtree(self.path(name), ignore_errors=True)
        self.nodes.append(self.make_host(name, number))
        return self.nodes[-1]

    def make_host(self, name, number):
        disk = self.path(name)
        shutil.copytree(self.pki.directory, os.path.join(disk, "pki"))
        template = "" if name == "cp" else os.path.join(cache.images(), "containerd")
        host = KubeHost(name, self.tag, self.address_of(name, number), disk, self.tools,
                        self.groups, template)
        self.plug(host)
        return host

    def plug(self, host):
        self.underlay.ip(f"""link add {host.name} master lan type veth peer name eth0 netns \
                             {host.holder.pid}
                             link set {host.name} up""")
        self.give_addresses(host)

    def give_addresses(self, host):
        host.ip(f"""addr add {host.address}/24 dev eth0
                    link set eth0 up
                    route add default via {gateway(host.address)}""")
        if self.dual:
            host.sysctl("net/ipv6/conf/all/forwarding", 1)
            host.ip(f"""addr add {address6(host)}/64 dev eth0 nodad
                        route add default via {OUTSIDE6}""")

    # ---- starting

    def start_control_plane(self):
        self.control.start_daemon("etcd", *components.etcd())
        self.start_component("kube-apiserver", components.apiserver, self.control.address,
                             self.services, self.dual)
        # Before that its rules for the other components are not there, and they exit.
        self.wait_api()
        step("API server ready")
        self.start_component("kube-controller-manager", components.controller_manager,
                             self.services, self.dual, self.pod_range)
        self.start_component("kube-scheduler", components.scheduler)

    def start_component(self, name, arguments, *more):
        return self.control.start_daemon(name, *arguments(cache.program(name), *more))

    def wait_api(self):
        def ready():
            self.control.assert_daemons_run()
            said = self.control.run(
                "curl", "-s", "-m", "5", "--cacert", "/mnt/pki/ca.crt", "--cert",
                "/mnt/pki/admin.crt", "--key", "/mnt/pki/admin.key",
                f"{self.url}/readyz", check=False).stdout
            return said == "ok" or NotYet(said[-200:] or "no answer")
        wait_until(ready, WAIT_S, "API server ready")

    def start_runtimes(self, nodes):
        for node in nodes:
            node.write(containerd.CONFIG, containerd.config())
            node.run("cp", *(f"{PLUGINS}/{name}" for name in STANDARD_PLUGINS), "/opt/cni/bin")
            node.start_daemon("containerd", "containerd", "-c", containerd.CONFIG)
        for node in nodes:
            self.wait_containerd(node)

    def wait_containerd(self, node):
        wait_until(lambda: os.path.exists(node.root(containerd.SOCKET)), WAIT_S,
                   f"containerd on {node.name}", [node.daemons["containerd"].process])

    def address_flag(self, node):
        """How its kubelet learns the node's address."""
        return f"--node-ip={node.address}" + (f",{address6(node)}" if self.dual else "")

    def start_nodes(self, nodes, before_kubelet=lambda: None):
        self.start_runtimes(nodes)
        for node in nodes:
            node.write("/etc/kubelet.json", components.kubelet_config(node.name, self.services))
            before_kubelet()
            node.start_daemon("kubelet", cache.program("kubelet"), "--config=/etc/kubelet.json",
                              f"--kubeconfig={components.PKI}/{node.name}.conf",
                              f"--hostname-override={node.name}", self.address_flag(node),
                              "--housekeeping-interval=5m")  # no test reads these statistics
            self.start_proxy(node, self.proxy_mode)
        self.wait_registered(nodes)

    def wait_registered(self, nodes):
        for node in nodes:  # of several, kubectl waits for the first alone
            self.wait("create", f"node/{node.name}")

    def power_off(self, node):
        """Without a word to anybody. Its disk and its Node stay."""
        self.underlay.ip(f"link del {node.name}")
        node.destroy()
        self.nodes.remove(node)

    def power_on(self, node):
        node.boot()
        self.nodes.append(node)
        self.plug(node)
        self.start_nodes([node])

    def start_proxy(self, node, mode, pod_range=""):
        node.write("/etc/kube-proxy.json", components.proxy_config(node.name, mode, pod_range))
        node.start_daemon("kube-proxy", cache.program("kube-proxy"),
                          "--config=/etc/kube-proxy.json")

    def switch_proxy(self, mode, pod_range=""):
        """kube-proxy removes its rules of the other mode when it starts."""
        for node in self.nodes:
            node.daemons["kube-proxy"].kill()
            self.start_proxy(node, mode, pod_range)
        self.proxy_mode = mode

    def proxy_modes(self, node):
        """The modes of kube-proxy that have rules in the node's kernel."""
        found = []
        if "table ip kube-proxy" in node.run("nft", "list", "tables"):
            found.append("nftables")
        if ":KUBE-SERVICES " in node.run("iptables-save", "-t", "nat"):
            found.append("iptables")
        return found

    def node(self, name):
        return next(node for node in self.nodes if node.name == name)

    # ---- kubectl

    def kubectl(self, *argv, seconds=WAIT_S, user="admin", **how):
        """As Place.run()."""
        return kubectl.place(self, user).run(*argv, timeout_s=seconds, **how)

    def get(self, *argv):
        return json.loads(self.kubectl("get", *argv, "-o", "json"))

    def apply(self, *objects):
        """Server-side, because Kubernetes may make a namespace's account at the same moment."""
        self.kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=json.dumps(
            {"apiVersion": "v1", "kind": "List", "items": objects}))

    def wait(self, condition, *what, seconds=WAIT_S):
        self.kubectl("wait", f"--for={condition}", *what, f"--timeout={SLOWEST * seconds}s",
                     seconds=seconds)

    def wait_nodes_ready(self, seconds=WAIT_S):
        self.wait("condition=Ready", "node", "--all", seconds=seconds)

    def wait_rolled_out(self, namespace, name, seconds=WAIT_S):
        self.kubectl("-n", namespace, "rollout", "status", name, f"--timeout={SLOWEST * seconds}s",
                     seconds=seconds)

    def conditions(self, node):
        """Those of its Node, by type."""
        return {one["type"]: one for one in self.get("node", node.name)["status"]["conditions"]}

    def shell(self, script, directory=SOURCE):
        """Runs what an operator would type, with kubectl as a command."""
        step(script.strip())
        function = f'kubectl() {{ {shlex.join(kubectl.command(self))} "$@"; }}'
        return Place().run("sh", "-ec", f"{function}\ncd {shlex.quote(directory)}\n{script}",
                           timeout_s=2 * WAIT_S)

    # ---- logs

    def save_logs(self):
        """For a person who debugs: WEFT_RIG_LOGS=DIR keeps the logs."""
        keep = os.environ.get("WEFT_RIG_LOGS")
        for host in self.hosts if keep else ():
            shutil.copytree(os.path.join(host.disk, "log"),
                            os.path.join(keep, self.id, host.name), dirs_exist_ok=True)

    def describe(self):
        lines = []
        for host in self.hosts:
            for daemon in host.daemons.values():
                state = "running" if daemon.alive else "not running"
                lines += [f"--- {daemon.name} of {host.name} ({state})",
                          *daemon.log_text().splitlines()[-TAIL_LINES // 4:]]
        if self.control:
            lines += self.describe_pods()
        return "\n".join(line[:400] for line in lines)

    def describe_pods(self):
        """The pods, the API server's reasons for those that do not run, and Weft's logs."""
        logs = f"-n {self.weft_namespace} logs ds/weft --all-pods --prefix --tail={TAIL_LINES} -c"
        for command in ("get pods -A -o wide", "get events -A --field-selector=type!=Normal",
                        f"{logs} weftd", f"{logs} weft-kube"):
            yield f"--- kubectl {command}"
            try:
                done = self.kubectl(*command.split(), check=False, seconds=10)
            except subprocess.TimeoutExpired:
                yield "no answer"
                return
            yield from (done.stdout + done.stderr).splitlines()[-3 * TAIL_LINES:]
