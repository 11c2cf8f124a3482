# SPDX-License-Identifier: Apache-2.0
"""A real dockerd on two nodes: the guide, policies, refusals, and each program restarted or
killed."""

import ipaddress
import json
import signal
import subprocess

from wefttest import SOURCE, step, traffic, wait_until
from wefttest.runtimes import books, plugins, releases
from wefttest.runtimes.plugins import (
    SERVER,
    Server,
    fetch,
    must_refuse,
    must_resolve,
    shell,
    type_guide,
)

PORTS = [(8080, "tcp")]


def wait_docker(node):
    wait_until(lambda: shell(node, "docker ps", check=False).returncode == 0, 90, "dockerd",
               [node.dockerd.process])


def unit_capabilities():
    with open(f"{SOURCE}/deploy/systemd/weft-docker.service.in") as unit:
        line = next(line for line in unit if line.startswith("CapabilityBoundingSet="))
    return "".join(f",+{name[4:].lower()}" for name in line.partition("=")[2].split())


def start(node):
    shell(node, "mkdir -p /run/docker .docker/cli-plugins; ln -s /run/netns /run/docker/netns\n"
                f"ln -s {releases.programs('trixie')}/docker-compose .docker/cli-plugins/")
    shell(node, """echo 'disabled_plugins = ["cri"]' >/run/containerd.toml""")
    node.driver = Server(node, "setpriv", f"--bounding-set=-all{unit_capabilities()}",
                         "weft-docker")
    Server(node, "containerd", "--config", "/run/containerd.toml")
    node.dockerd = Server(node, "dockerd", "--storage-driver=vfs", "--shutdown-timeout=1",
                          "--containerd=/run/containerd/containerd.sock",
                          "--exec-opt=native.cgroupdriver=cgroupfs",
                          *["--live-restore"] * (node.number == 2))
    wait_docker(node)
    shell(node, f"docker load -i {plugins.IMAGE}")


def inspect(node, name, ports=()):
    found, = json.loads(shell(node, f"docker inspect {name}"))
    network = found["NetworkSettings"]["Networks"]["weft"]
    pod = books.Attached(node, found["NetworkSettings"]["SandboxKey"], name,
                         f"docker-{network['NetworkID'][:12]}-{network['EndpointID'][:12]}",
                         network["IPAddress"], ports)
    pod.host_name, pod.address6 = found["Config"]["Hostname"], network["GlobalIPv6Address"]
    return pod


def run(node, name, options="--network weft"):
    shell(node, f"docker run -d --stop-timeout 0 --name {name} {options} {SERVER}")
    return inspect(node, name)


def check_guide(cluster, n1, n2):
    for node in cluster.nodes:
        type_guide(node, "docker network create")
    type_guide(n1, "docker run -d")
    web = inspect(n1, "web", PORTS)
    must_resolve(cluster.nodes, "web.weft", [web])
    assert type_guide(n2, "docker run --rm") == web.host_name, "the guide's answer"
    plugins.must_publish(cluster, n1, 8080, web.host_name)
    type_guide(n1, "cat >compose.yaml <<END\nservices:\n  shop")
    must_resolve(cluster.nodes, "shop.weft", [inspect(n1, "home-shop-1")])
    assert type_guide(n2, "cat >compose.yaml <<END\nservices:\n  client") == "shop", "Compose"
    shell(n1, "docker compose down -t 0")
    must_resolve(cluster.nodes, "shop.weft", [])
    books.must_agree(n1, [web])
    plugins.must_be_quiet(n1)
    return web


def check_options(cluster, n1, n2, web):
    create, start_one = "docker network create x -d weft", "docker run --rm --network"
    for command, words in (
            (create, "add --ipam-driver null"),
            (f"{create} --ipam-driver null --internal", "--internal"),
            (f"{create} --ipam-driver null -o mtu=9", "honour mtu"),
            (f"{start_one} name=weft,driver-opt=a=b {SERVER}", "honour a"),
            (f"{start_one} weft -l weft.namespace=A {SERVER}", "namespace"),
            (f"{start_one} weft -p 80 {SERVER}", "-p 8080:80"),
            (f"{start_one} weft -p 53:80 {SERVER}", "holds port 53/tcp"),
            (f"{start_one} weft -p 8080:80 {SERVER}", "in use by web")):
        must_refuse(n1, command, words)
    wanted, mac = str(ipaddress.ip_address(web.address) + 30), "02:11:22:33:44:55"
    fixed = run(n1, "fixed", f"--network name=weft,driver-opt=ip={wanted} --mac-address {mac} "
                             "-l weft.namespace=shop")
    must_resolve(cluster.nodes, "fixed.shop.weft", [fixed])
    assert fetch(n2, wanted) == fixed.host_name, "the fixed address"
    assert mac in fixed.run("ip", "link"), "--mac-address"
    shell(n1, f"docker run -d --name two -p 8081:80 {SERVER}; docker network connect weft two")
    two = inspect(n1, "two")
    assert fetch(n2, two.address) == two.host_name, "Weft as a second network"
    plugins.must_publish(cluster, n1, 8081, two.host_name)
    shell(n1, "docker network disconnect bridge two")
    plugins.must_publish(cluster, n1, 8081, two.host_name)
    shell(n1, "docker network connect bridge two; docker rm -f fixed")
    plugins.must_publish(cluster, n1, 8081, two.host_name)
    shell(n1, "docker network disconnect weft two")
    books.must_agree(n1, [web])
    step("ports follow the default route between two networks")
    shell(n1, "docker rm -f two")


def check_policy(cluster, n1, n2, web):
    friend, twin = run(n2, "friend", "--network weft -l app=friend"), run(n2, "web")
    must_resolve(cluster.nodes, "web.weft", [web, twin])
    if "v4,v6" in cluster.flags:
        assert fetch(twin, f"[{web.address6}]") == web.host_name, "over IPv6"
        assert web.address6 in shell(n2, "getent hosts web.weft"), "no AAAA record"
    plugins.load_policy(n1)
    assert [fetch(pod, web.address) for pod in (friend, twin)] == [web.host_name, ""], "policy"
    first = shell(n1, "docker run --rm --network weft -l app=friend busybox busybox "
                      f"nc -w 1 {web.address} 80 -e busybox true", check=False)
    assert first.returncode == 0, f"a new container's first packet: {first.stderr}"
    return friend, twin


def check_restarts(cluster, n1, n2, web, friend, twin):
    with traffic.Stream(friend, web) as stream:
        for node in cluster.nodes:
            node.driver.end()
            node.agent.kill()
            node.agent.start()
            node.driver.start()
            node.agent.wait_ready()
        for how in (signal.SIGTERM, signal.SIGKILL):
            n2.dockerd.end(how)
            n2.dockerd.start()
            wait_docker(n2)
        stream.wait_more(100)
        assert stream.end()["lost"] == 0, "lost in restarts of agent, driver and dockerd"
    books.must_agree(n1, [web])
    assert fetch(twin, web.address) == "", "policy after the restarts"
    step("restarts lose no packet")

    shell(n1, "docker update --restart always web")
    n1.dockerd.end()
    n1.dockerd.start()
    wait_docker(n1)
    web = inspect(n1, "web", PORTS)
    assert fetch(twin, web.address) == "", "a container that started before Docker's API"
    must_resolve(cluster.nodes, "web.weft", [web, twin])
    assert fetch(friend, web.address) == web.host_name, "its labels"
    books.must_agree(n1, [web])
    return web


def check_burst(node, web):
    """Driver and agent are killed while containers start. Each one works, or has failed whole."""
    starts = [node.engine.popen(*f"docker run -d --rm -l burst --network weft {SERVER}".split(),
                                stdout=subprocess.DEVNULL) for _ in range(8)]
    wait_until(lambda: len(node.agent.status("pods")["pods"]) > 1, 30, "a first address")
    node.driver.end()
    node.agent.kill()
    node.agent.start()
    node.driver.start()
    codes = [process.wait(120) for process in starts]
    names = shell(node, "docker ps -f label=burst --format {{.Names}}").split()
    assert len(names) == codes.count(0), "running containers"
    pods = [inspect(node, name) for name in names]
    books.must_agree(node, [web, *pods])
    for pod in pods:
        must_resolve([node], f"{pod.name}.weft", [pod])
        shell(node, f"docker kill {pod.name}")
    step(f"{len(pods)} of 8 containers started through kill -9")


def check_leaks(n1, web):
    """This call stands for a dockerd that is killed before it has stored the answer."""
    call = json.dumps({"NetworkID": web.container_id.split("-")[1], "EndpointID": "a" * 64})
    answer = json.loads(n1.run("curl", "-s", "--unix-socket", "/run/docker/plugins/weft.sock",
                               "-d", call, "http://x/NetworkDriver.CreateEndpoint"))
    n1.driver.end()
    address = answer["Interface"]["Address"].removesuffix("/32")
    said = n1.run("weftctl", "policy", "explain", web.address, address, 80, check=False)
    assert said.returncode and "labels" in said.stdout, f"a pod without labels is open: {said}"
    n1.driver.start()
    books.must_agree(n1, [web])
    n1.agent.kill()
    shell(n1, "docker rm -f web")
    must_refuse(n1, f"docker run --rm --network weft {SERVER}", "the agent is not running")
    assert ": wd" not in n1.run("ip", "link"), "a link is left"
    n1.agent.start()
    books.must_agree(n1, [])
    shell(n1, "docker network rm weft")
    step("kill -9 leaks nothing")


def test(release, *flags):
    releases.programs("trixie")
    with plugins.Cluster(release, flags) as cluster:
        n1, n2 = cluster.nodes
        for node in cluster.nodes:
            start(node)
        step(shell(n1, "dockerd --version"))
        web = check_guide(cluster, n1, n2)
        check_options(cluster, n1, n2, web)
        web = check_restarts(cluster, n1, n2, web, *check_policy(cluster, n1, n2, web))
        check_burst(n1, web)
        check_leaks(n1, web)
        n1.agent.stop()
        n1.agent.start(*n1.agent.options, "--families=v6")
        n1.agent.wait_ready()
        type_guide(n1, "docker network create")
        must_refuse(n1, f"docker run --rm --network weft {SERVER}", "Docker needs IPv4")
        books.must_agree(n1, [])
