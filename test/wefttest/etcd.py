# SPDX-License-Identifier: Apache-2.0
"""Three real members of etcd on a cluster's LAN, with client certificates, and weft-etcd."""

import os
import shutil
import subprocess

from wefttest import NotYet, Skip, wait_until
from wefttest.layout import TOOLS, UNDERLAY

GROUP = 6785
CA, CERT, KEY = (f"{TOOLS}/{name}" for name in ("ca.crt", "client.crt", "client.key"))
MEMBERS = {f"e{i}": f"{UNDERLAY}.{200 + i}" for i in (1, 2, 3)}
URLS = ",".join(f"https://{address}:2379" for address in MEMBERS.values())
FLAGS = ("--store", URLS)
FULL = "database space exceeded"  # etcd's own words


def find_program(name):
    if not (path := shutil.which(name)):
        raise Skip(f"{name} is missing: run 'deploy/packaging/install-packages etcd'")
    return path


def as_user(number):
    return ("setpriv", f"--reuid={number}", f"--regid={number}", "--clear-groups", "--no-new-privs")


def peer_url(name):
    return f"http://{MEMBERS[name]}:2380"


def names_etcd(status):
    """Whether an agent's status reports trouble with a member of etcd."""
    return any(url in str(status) for url in URLS.split(","))


def move_to_etcd(leader):
    """Retries, because the leader refuses until weft-etcd has reached the store."""
    def attempt():
        done = leader.weftctl("leader", "move", "store:etcd", check=False)
        return done.returncode == 0 or NotYet(done.stderr)
    wait_until(attempt, 60, "the ledger's move to etcd", poll_s=0.5)


class Etcd:
    def __init__(self, cluster):
        self.cluster, self.places, self.processes, self.helpers = cluster, {}, {}, {}
        self.server, self.client = find_program("etcd"), find_program("etcdctl")
        shutil.copy(f"{cluster.build}/agent/kube/weft-etcd", cluster.tools)
        cluster.underlay.run("sh", "-c", "mkdir /run/etcd && mount -t tmpfs etcd /run/etcd")
        signed = ("-CA", "ca.crt", "-CAkey", "ca.key")
        names = ",".join(f"IP:{address}" for address in MEMBERS.values())
        self.make_certificate("ca")
        self.make_certificate("stranger")
        self.make_certificate("client", *signed)
        self.make_certificate("server", *signed, "-addext", f"subjectAltName={names}")
        for name, address in MEMBERS.items():
            self.places[name] = cluster.underlay.add_netns(name)
            cluster.plug(self.places[name], "lan", name, "eth0", f"{address}/24")
            self.start(name)
        self.ctl("endpoint", "health")

    def make_certificate(self, name, *flags):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}", "-keyout",
                        f"{name}.key", "-out", f"{name}.crt", *flags],
                       cwd=self.cluster.tools, check=True, capture_output=True)
        os.chown(f"{self.cluster.tools}/{name}.key", 0, GROUP)
        os.chmod(f"{self.cluster.tools}/{name}.key", 0o640)

    def identity(self, name):
        return ("--name", name, "--data-dir", f"/run/etcd/{name}", "--initial-advertise-peer-urls",
                peer_url(name), "--initial-cluster",
                ",".join(f"{member}={peer_url(member)}" for member in MEMBERS))

    def start(self, name, *flags):
        url = f"https://{MEMBERS[name]}:2379"
        with open(f"{self.cluster.logs}/{name}.log", "ab") as log:
            self.processes[name] = self.places[name].popen(
                self.server, *self.identity(name), "--listen-peer-urls", peer_url(name),
                "--listen-client-urls", url, "--advertise-client-urls", url, "--client-cert-auth",
                "--trusted-ca-file", CA, "--cert-file", f"{TOOLS}/server.crt", "--key-file",
                f"{TOOLS}/server.key", *flags, stdout=log, stderr=log)

    def kill(self, name):
        self.processes[name].kill()
        self.processes[name].wait()

    def restart_all(self, *flags):
        for name in MEMBERS:
            self.kill(name)
            self.start(name, *flags)
        self.ctl("get", "anything")

    def fill(self):
        self.restart_all("--quota-backend-bytes", 1)

    def make_room(self):
        self.restart_all()
        self.ctl("alarm", "disarm")

    def ctl(self, *argv, urls=URLS):
        """Retries, because etcd refuses much for some seconds after a change."""
        def attempt():
            done = self.cluster.router.run(self.client, "--endpoints", urls, "--cacert", CA,
                                           "--cert", CERT, "--key", KEY, *argv, check=False)
            return NotYet(done.stderr) if done.returncode else done
        return wait_until(attempt, 60, f"etcdctl {argv}", poll_s=0.5).stdout

    def replace(self, name):
        rows = (line.split(", ") for line in self.ctl("member", "list").splitlines())
        self.ctl("member", "remove", next(row[0] for row in rows if row[2] == name))
        self.ctl("member", "add", name, "--peer-urls", peer_url(name))
        self.cluster.underlay.run("rm", "-r", f"/run/etcd/{name}")
        self.start(name, "--initial-cluster-state", "existing")
        self.ctl("endpoint", "health")

    def save(self):
        self.ctl("snapshot", "save", "/run/etcd/snapshot", urls=URLS.split(",")[0])

    def restore(self):
        """All members must be down."""
        for name in MEMBERS:
            self.cluster.underlay.run("rm", "-r", f"/run/etcd/{name}")
            self.ctl("snapshot", "restore", "/run/etcd/snapshot", *self.identity(name))
        self.restart_all()

    def start_helper(self, node, *flags, user=GROUP):
        if old := self.helpers.get(node.name):
            old.kill()
            old.wait()
        with open(f"{self.cluster.logs}/{node.name}-etcd.log", "ab") as log:
            self.helpers[node.name] = node.popen(*as_user(user), "weft-etcd", *FLAGS,
                                                 "--tls-dir", TOOLS, *flags, stdout=log, stderr=log)

    def start_node(self, node):
        """Restarts its agent with etcd's URLs, and starts weft-etcd beside it."""
        if node.agent.alive:
            node.agent.stop()
        node.start_agent([other for other in self.cluster.nodes if other is not node],
                         extra=(*FLAGS, "--kube-group", GROUP))
        node.agent.wait_listening()
        self.start_helper(node)
