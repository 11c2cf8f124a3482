# SPDX-License-Identifier: Apache-2.0
"""Docker 20.10, 26 (with IPv6) and 28, as Debian has them, on two nodes: the guide, refusals,
policies, and each program restarted or killed."""

import ipaddress
import json
import signal
import socket
import subprocess

import pytest

from wefttest import names, traffic, wait_until
from wefttest.layout import OUTSIDE
from wefttest.runtimes import judge, plugins, releases
from wefttest.runtimes.consistency import RuntimePod, assert_consistent
from wefttest.runtimes.engine import AGENT_IS_AWAY
from wefttest.runtimes.plugins import (
    EXAMPLE,
    SERVER,
    assert_host_port,
    assert_refused,
    fetch,
    shell,
    type_guide,
    wait_resolves,
)

pytestmark = [pytest.mark.slow, pytest.mark.story]

MAC = "02:11:22:33:44:55"
FLAGS = {"bookworm": [], "trixie": ["--families=v4,v6"], "forky": []}
FRIEND = "name=weft,driver-opt=label.app=friend"
NETWORKS = "docker network ls --format {{.Name}}"
CREATE, RUN = "docker network create x -d weft", "docker run --rm --network"


@pytest.fixture(scope="module", params=FLAGS)
def cluster(request):
    releases.programs("trixie")  # All use its Compose.
    with plugins.PluginCluster(request.param, FLAGS[request.param]) as made:
        for node in made.nodes:
            plugins.start_docker(node)
            type_guide(node, "docker network create")
        run(made.nodes[0], "web", "--network weft -p 8080:80")
        yield made


@pytest.fixture
def web(cluster):
    """On n1, with the address that it has now."""
    return inspect(cluster.nodes[0], "web", [(8080, "tcp")])


@pytest.fixture(scope="module")
def friend(cluster):
    """On n2. The policy admits it to web."""
    return run(cluster.nodes[1], "friend", f"--network {FRIEND}")


@pytest.fixture(scope="module")
def twin(cluster):
    """On n2, and also named web. The policy refuses it."""
    return run(cluster.nodes[1], "web", "--network weft")


def inspect(node, name, ports=()):
    found, = json.loads(shell(node, f"docker inspect {name}"))
    network = found["NetworkSettings"]["Networks"].get("weft") or next(
        iter(found["NetworkSettings"]["Networks"].values()))
    pod = RuntimePod(node, found["NetworkSettings"]["SandboxKey"], name,
                     f"docker-{network['NetworkID'][:12]}-{network['EndpointID'][:12]}",
                     network["IPAddress"], ports)
    pod.host_name, pod.address6 = found["Config"]["Hostname"], network["GlobalIPv6Address"]
    return pod


def run(node, name, options):
    shell(node, f"docker run -d --stop-timeout 0 --name {name} {options} {SERVER}")
    return inspect(node, name)


def look_up(container, name, **how):
    return names.ask(container, name, server="127.0.0.11", **how)


def wait_found(container, name, *addresses, **how):
    names.wait_answer(container, name, list(addresses), server="127.0.0.11", **how)


def restart_driver_and_agent(node):
    node.driver.end()
    node.agent.kill()
    node.agent.start()
    node.driver.start()


def restart_dockerd(node, how=signal.SIGKILL):
    node.dockerd.end(how)
    node.dockerd.start()
    plugins.wait_docker(node)


def test_container_has_its_name_and_port(cluster, web):
    wait_resolves(cluster.nodes, "web.weft", [web])
    assert_host_port(cluster, web.node, 8080, web.host_name)


def test_network_can_be_used_straight_after_a_prune(cluster, web):
    n2 = cluster.nodes[1]
    assert "weft" in shell(n2, "docker network prune -f").split()
    assert sorted(shell(n2, NETWORKS).split()) == ["bridge", "host", "none", "weft"]
    assert shell(n2, f"docker network prune -f >&2; {RUN} weft busybox "
                     "wget -qO- http://web/hostname") == web.host_name
    type_guide(n2, "docker network create")


def test_first_lookup_and_first_connection_succeed(cluster, web):
    """The driver sets the container up while Docker starts it, so several start at once here."""
    start = f"{RUN} weft busybox wget -qO- http://web/hostname"
    assert shell(cluster.nodes[1], f"seq 24 | xargs -P6 -I. {start}").split() == (
        [web.host_name] * 24)


def test_outside_names_resolve_unless_the_network_is_internal(cluster, web):
    assert look_up(web, "example.org") == look_up(web, "example.org", tcp=True) == [EXAMPLE]
    first_lookup = "busybox nslookup -type=a example.org"
    assert EXAMPLE in shell(web.node, f"{RUN} weft {first_lookup}")
    shell(web.node, f"{CREATE} --ipam-driver null --internal")
    assert "NXDOMAIN" in shell(web.node, f"{RUN} x {first_lookup} || docker network rm x")


def test_second_network_can_be_connected_and_disconnected(cluster, web):
    n1, n2 = cluster.nodes
    db, app = run(n1, "db", "--network shop --hostname sql"), run(n2, "app", "--network shop")
    wait_found(app, "sql", db.address)
    traffic.assert_verdicts(refused=[traffic.Dial(app, web, "tcp/81")])
    shell(n2, "docker network connect --alias gate weft app")
    wait_found(web, "gate", app.address)
    second = inspect(n2, "app")
    assert [fetch(app, db.address), fetch(app, web.address)] == [db.host_name, web.host_name]
    assert fetch(web, second.address) == app.host_name
    shell(n2, "docker network disconnect shop app; docker rename app renamed")
    wait_found(web, "renamed", second.address)
    assert look_up(app, "web") == [web.address]
    traffic.assert_verdicts(allowed=[traffic.Dial(app, web, "tcp/81")],
                            refused=[traffic.Dial(app, db, "tcp/81")])
    shell(n1, "docker rm -f db")
    shell(n2, "docker rm -f renamed")


def test_image_decides_nothing(cluster, web):
    """Compose writes its own labels into an image that it builds, too."""
    n2 = cluster.nodes[1]
    shell(n2, """printf 'FROM busybox\\nLABEL app=friend weft.namespace=shop alias.weft/web=""' >D
        echo ' weft/network=weft network.weft/weft="" com.docker.compose.service=web' >>D
        echo 'services: {web: {image: evil, build: {dockerfile: D}}}' >compose.yaml
        DOCKER_BUILDKIT=0 docker compose build
        docker run -d --stop-timeout 0 --name evil --network shop --network-alias done evil \\
            httpd -f""")
    evil = inspect(n2, "evil")
    wait_resolves(cluster.nodes, "done.shop.weft", [evil])
    told = json.loads(n2.weftctl("policy", "explain", "evil", "web", 80, "-o", "json",
                                 check=False).stdout)["from"]
    assert "friend" not in told["labels"] and "web" not in told["labels"]
    traffic.assert_verdicts(refused=[traffic.Dial(evil, web, "tcp/81")])
    shell(n2, "docker rm -f evil")
    assert_consistent(n2, [])


def test_dockers_handling_of_links_does_not_look_like_damage(cluster):
    agent = cluster.nodes[0].agent
    assert agent.status()["kernel"]["repaired"] == 0
    assert [line for line in agent.log_text(True).splitlines()
            if "another program" in line or "without a DEL" in line] == []


@pytest.mark.parametrize("command, reason", [
    pytest.param(CREATE, "--ipam-driver null", id="ipam"),
    pytest.param(f"{CREATE} --ipam-driver null -o mtu=9", "support mtu", id="mtu"),
    pytest.param(f"{RUN} name=weft,driver-opt=a=b {SERVER}", "support a", id="driver-opt"),
    pytest.param(f"{RUN} name=weft,driver-opt=label.weft/network=x {SERVER}", "itself", id="label"),
    pytest.param(f"{RUN} weft -p 53:80 {SERVER}", "53/tcp", id="port_of_the_host"),
    pytest.param(f"{RUN} weft -p 8080:80 {SERVER}", "by web", id="port_of_a_container")])
def test_refusal_names_the_reason(cluster, command, reason):
    assert_refused(cluster.nodes[0], command, reason)


def test_options_choose_address_and_mac(cluster, web):
    n1, n2 = cluster.nodes
    address = str(ipaddress.ip_address(web.address) + 30)
    fixed = run(n1, "fixed", f"--network name=weft,driver-opt=ip={address} --mac-address {MAC}")
    wait_resolves(cluster.nodes, "fixed.weft", [fixed])
    assert fetch(n2, address) == fixed.host_name
    assert MAC in fixed.run("ip", "link")
    shell(n1, "docker rm -f fixed")


def test_weft_does_not_open_the_ports_of_dockers_bridge(cluster, web):
    n1 = cluster.nodes[0]
    shell(n1, f"docker run -d --name private -p 8082:80 {SERVER}")
    settings = json.loads(shell(n1, "docker inspect private"))[0]["NetworkSettings"]
    private = RuntimePod(n1, settings["SandboxKey"], "private", "", settings["IPAddress"], ())
    traffic.assert_verdicts(allowed=[traffic.Dial(n1, private, "tcp/81")],
                            refused=[traffic.Dial(web, private, "tcp/81")])
    assert shell(n1, f"docker exec web wget -qO- http://{n1.address}:8082/hostname")
    shell(n1, "docker rm -f private")


def test_names_of_a_bridge_resolve_before_with_and_after_weft(cluster, web):
    n2 = cluster.nodes[1]
    shell(n2, "docker network create local")
    neighbour, both = (run(n2, name, "--network local") for name in ("neighbour", "both"))
    shell(n2, "docker network connect weft both")
    wait_found(both, "web", web.address)
    assert fetch(both, web.address) == web.host_name
    assert look_up(both, "neighbour") == look_up(both, "neighbour", tcp=True) == [neighbour.address]
    restart_dockerd(n2)
    # Removing that address costs a query that is under way, and ours are not repeated.
    wait_until(lambda: "/32" not in both.run("ip", "-4", "addr"), 20, "the restore to end")
    wait_found(both, "neighbour", neighbour.address)
    shell(n2, "docker network connect shop both; docker network disconnect shop both")
    shell(n2, "docker network disconnect weft both")
    assert [look_up(both, "neighbour"), look_up(both, "web")] == [[neighbour.address], "NXDOMAIN"]
    shell(n2, "docker rm -f neighbour both")


def test_weft_takes_over_the_ports_and_the_default_route_from_a_bridge(cluster, web):
    n1, n2 = cluster.nodes
    shell(n1, f"docker run -d --name two -p 8081:80 {SERVER}; docker network connect weft two")
    two = inspect(n1, "two")
    assert fetch(n2, two.address) == two.host_name
    assert_host_port(cluster, n1, 8081, two.host_name)
    assert two.address not in two.run("ip", "route", "get", OUTSIDE)
    shell(n1, "docker network disconnect bridge two")
    wait_until(lambda: fetch(cluster.outside, n1.address, 8081), 20, "Weft to map the port")
    assert_host_port(cluster, n1, 8081, two.host_name)
    assert two.address in two.run("ip", "route", "get", OUTSIDE)
    shell(n1, "docker network disconnect weft two")
    assert_consistent(n1, [web])
    shell(n1, "docker rm -f two")


@pytest.mark.parametrize("bridge", ["aaa", "zzz"])
@pytest.mark.parametrize("internal", ["", "--internal"])
def test_bridge_has_ports_and_default_route_unless_it_is_internal(cluster, web, bridge, internal):
    n1 = cluster.nodes[0]
    shell(n1, f"""docker network create {internal} {bridge}
                  docker create --name two --network weft -p 8081:80 {SERVER}
                  docker network connect {bridge} two
                  docker start two""")
    two = inspect(n1, "two")
    assert_host_port(cluster, n1, 8081, two.host_name)
    assert bool(shell(n1, "docker port two")) != bool(internal)
    assert (two.address in two.run("ip", "route", "get", OUTSIDE)) == bool(internal)
    assert look_up(two, "example.org") == [EXAMPLE]
    shell(n1, f"docker rm -f two; docker network rm {bridge}")


def test_container_on_several_weft_networks_starts_and_gets_each_address_back(cluster, web):
    n1 = cluster.nodes[0]
    show = "docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}' two"
    before = shell(n1, f"""docker create --stop-timeout 0 --name two --network weft {SERVER} >&2
                           docker network connect shop two; docker start two >&2; {show}""")
    for _ in range(3):
        assert shell(n1, f"docker restart two >&2; {show}") == before
    shell(n1, "docker rm -f two")


def test_address_is_returned_only_to_its_container(cluster, web):
    """Docker does not say who is asking. Here it is never the one that has stopped, and then it is
    several at once, of which those of one image cannot be told apart."""
    n1 = cluster.nodes[0]
    shell(n1, f"""docker create --name base {SERVER}
                  for port in 1 2; do docker commit -c "EXPOSE $port" base image$port; done""")
    images = {"aa": "image1", "bb": "image2", "cc": "image2"}
    for name, image in images.items():
        shell(n1, f"docker run -d --stop-timeout 0 --name {name} --network weft {image}")
    old = {name: inspect(n1, name).address for name in images}
    shell(n1, "docker stop aa")
    run(n1, "joiner", "")
    shell(n1, "docker network connect weft joiner")
    others = inspect(n1, "joiner"), run(n1, "new", "--network weft")
    assert old["aa"] not in [other.address for other in others]
    shell(n1, "docker stop bb; echo aa bb | xargs -n1 -P2 docker start")
    assert {name: inspect(n1, name).address for name in images} == old
    shell(n1, "docker stop bb cc; echo bb cc | xargs -n1 -P2 docker start")
    assert inspect(n1, "bb").address != old["cc"] and inspect(n1, "cc").address != old["bb"]
    shell(n1, "docker rm -f base aa bb cc joiner new")


def test_returned_container_keeps_new_connections_and_loses_old_ports(cluster, web):
    """The agent purges a freed address from conntrack a second later."""
    def is_tracked(port):
        return f"dport={port} " in n1.run("cat", "/proc/net/nf_conntrack")
    n1 = cluster.nodes[0]
    n1.sysctl("net/netfilter/nf_conntrack_udp_timeout", 3600)
    old = run(n1, "back", "--network weft -p 8083:81/udp")
    with traffic.listen(old, False, "udp", 81) as server:
        assert judge.echoes(cluster.outside, n1.address, 8083, server, "udp")
    shell(n1, f"docker rm -f back; docker run -d --name back --network weft -p 8084:80 {SERVER}")
    with traffic.new_socket(cluster.outside, False, socket.SOCK_STREAM) as client:
        client.settimeout(60)
        client.connect((n1.address, 8084))
        assert inspect(n1, "back").address == old.address
        wait_until(lambda: not is_tracked(8083), 20, "the purge")
        assert is_tracked(8084)
        client.send(b"GET /hostname HTTP/1.0\r\n\r\n")
        assert b"200 OK" in client.recv(100)
    shell(n1, "docker rm -f back")


def test_name_has_the_addresses_of_all_its_containers(cluster, web, twin):
    wait_resolves(cluster.nodes, "web.weft", [web, twin])
    assert look_up(twin, "web") == sorted([web.address, twin.address])
    if cluster.flags[-1] == "--families=v4,v6":
        assert fetch(twin, f"[{web.address6}]") == web.host_name
        assert web.address6 in shell(twin.node, "getent hosts web.weft")


def test_policy_holds_from_the_first_packet(web, friend, twin):
    plugins.load_policy(web.node)
    assert [fetch(pod, web.address) for pod in (friend, twin)] == [web.host_name, ""]
    shell(web.node, f"{RUN} {FRIEND} busybox wget -qO- {web.address}/hostname")


def test_restarts_of_agent_driver_and_dockerd_lose_no_packet(cluster, web, friend, twin):
    with traffic.Stream(friend, web) as stream:
        for node in cluster.nodes:
            restart_driver_and_agent(node)
            node.agent.wait_ready()
        for how in (signal.SIGTERM, signal.SIGKILL):
            restart_dockerd(friend.node, how)
        stream.wait_more(100)
        stream.assert_no_loss()
    assert_consistent(web.node, [web])
    assert fetch(twin, web.address) == ""


def test_container_that_starts_before_dockers_api_gets_its_labels(cluster, friend, twin):
    node = cluster.nodes[0]
    shell(node, "docker update --restart always web")
    restart_dockerd(node)
    web = inspect(node, "web", [(8080, "tcp")])
    assert fetch(twin, web.address) == ""
    wait_resolves(cluster.nodes, "web.weft", [web, twin])
    assert fetch(friend, web.address) == web.host_name
    assert_consistent(node, [web])


def test_each_start_works_or_fails_whole_if_driver_and_agent_are_killed(web):
    node = web.node
    starts = [node.engine.popen(*f"docker run -d --rm -l burst --network weft {SERVER}".split(),
                                stdout=subprocess.DEVNULL) for _ in range(8)]
    wait_until(lambda: len(node.agent.status("pods")["pods"]) > 1, 60, "a first address")
    restart_driver_and_agent(node)
    codes = [process.wait(120) for process in starts]
    started = shell(node, "docker ps -f label=burst --format {{.Names}}").split()
    assert len(started) == codes.count(0)
    pods = [inspect(node, name) for name in started]
    assert_consistent(node, [web, *pods])
    for pod in pods:
        wait_resolves([node], f"{pod.name}.weft", [pod])
        shell(node, f"docker kill {pod.name}")


def test_endpoint_that_docker_forgot_is_closed_and_then_removed(web):
    """The call stands for a dockerd that is killed before it has stored the answer."""
    node = web.node
    call = json.dumps({"NetworkID": web.container_id.split("-")[1], "EndpointID": "a" * 64})
    answer = node.json("curl", "-s", "--unix-socket", "/run/docker/plugins/weft.sock", "-d", call,
                       "http://x/NetworkDriver.CreateEndpoint")
    node.driver.end()
    address = answer["Interface"]["Address"].removesuffix("/32")
    done = node.weftctl("policy", "explain", web.address, address, 80, check=False)
    assert done.returncode != 0 and "labels" in done.stdout
    node.driver.start()
    assert_consistent(node, [web])


def test_without_the_agent_containers_can_end_but_not_start(cluster):
    node = cluster.nodes[0]
    node.agent.kill()
    shell(node, "docker rm -f web")
    assert_refused(node, f"{RUN} weft {SERVER}", AGENT_IS_AWAY)
    assert ": wd" not in node.run("ip", "link")
    node.agent.start()
    assert_consistent(node, [])


def test_network_that_is_removed_without_the_agent_returns_with_it(cluster):
    """A purge relies on the first half."""
    node = cluster.nodes[0]
    node.agent.kill()
    assert "weft" not in shell(node, f"docker network rm weft >&2; {NETWORKS}").split()
    node.agent.start()
    plugins.wait_network(node)


def test_node_without_ipv4_refuses_containers(cluster):
    node = cluster.nodes[0]
    node.agent.restart(*node.agent.options_with("--families=v6"))
    assert_refused(node, f"{RUN} weft {SERVER}", "needs IPv4")
    assert_consistent(node, [])


def test_network_stays_away_from_a_node_that_has_left(cluster):
    node = cluster.nodes[1]
    shell(node, "docker ps -aq | xargs docker rm -f")
    node.weftctl("leave", "--yes")
    assert "weft" not in shell(node, f"docker network rm weft >&2; {NETWORKS}").split()
