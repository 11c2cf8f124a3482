# SPDX-License-Identifier: Apache-2.0
"""Docker's bridge as the judge. Each case runs on a bridge, on Weft, on Weft with its client on
another host, and on a bridge with a Weft network beside it. It must observe the same each time,
unless it names a row of the manual's table of differences, and then it must not."""

import contextlib
import ipaddress
import pathlib
import re
import signal
from subprocess import PIPE

import pytest

from wefttest import SOURCE, names, policies, traffic, wait_until
from wefttest.journey import images
from wefttest.layout import OUTSIDE, TOOLS, UNDERLAY, UNDERLAY6
from wefttest.runtimes import engine, judge, plugins
from wefttest.runtimes.judge import SUBNET
from wefttest.runtimes.plugins import EXAMPLE, SERVER, shell
from wefttest.wait import Deadline

pytestmark = [pytest.mark.slow, pytest.mark.time_limit(300)]

GUIDE = "docs/guides/existing-application.md"
ALONE = ("weft", "split")
SAME, NO_ROW = object(), (None, ())  # for podman: as with Docker, and no difference
CASES = {"docker": [], "podman": []}
ENDPOINT = "driver-opt=com.docker.network.endpoint"
PODMAN_BESIDE = "A bridge beside"
AFTER_BOOT = "The address after Docker has restarted"


def case(row=None, differs=ALONE, podman=SAME):
    """`row` is how the table's row begins. `podman` is None if the case does not apply to podman,
    or else its row and the ways that differ there."""
    def add(function):
        docker = (row, differs if row else ())
        for runtime, verdict in zip(CASES, (docker, docker if podman is SAME else podman)):
            if verdict:
                CASES[runtime].append(pytest.param(function, *verdict, id=function.__name__))
    return add


@contextlib.contextmanager
def running(runtime, release):
    with plugins.PluginCluster(release) as made:
        judge.set_up(made, runtime)
        images.write_image(f"{made.tools}/nginx.tar", "nginx")
        for node in made.nodes:
            shell(node, f"{runtime} load -i {TOOLS}/nginx.tar")
        yield [judge.App(made, way) for way in judge.WAYS
               if (runtime, way) != ("podman", "beside")]


# ---- names

@case()
def names_and_aliases(app):
    web = app.server("--hostname box" + " --domainname example.net" * (app.runtime == "docker"),
                     each="alias=www")
    reverse = app.look_up(ipaddress.ip_address(web.address).reverse_pointer, kind="PTR")
    return ([app.finds(name, web) for name in ("www", "WWW", "box")], app.finds("nobody"),
            any(name.startswith("web.") for name in reverse),
            app.docker("exec web busybox hostname -i") == web.address or app.way == "beside")


@case("A container's short ID")
def short_id(app):
    web = app.server()
    return app.finds(web.container_id[:12], web)


@case("`links`", differs=["split"], podman=None)
def link_alias(app):
    web = app.server()
    other = app.run("other", "--link web:www", node=app.client_host)
    return app.finds("www", web, source=other), app.look_up("example.org", other)


@case()
def hosts_file_and_resolver_options(app):
    app.run("web", "--add-host a:192.0.2.1 --dns-search example.net --dns-option ndots:2")
    said = app.docker("exec web busybox cat /etc/hosts /etc/resolv.conf")
    return re.findall(r"(?m)^(?:search|options).*|^.*\ta$", said)


@case()
def outside_names(app):
    assert app.look_up("example.org") == [EXAMPLE]
    return app.look_up("example.org", tcp=True), app.look_up("nothing.example")


@contextlib.contextmanager
def after_own_server(app, address, *others):
    """Yields a new container, and a socket that is its host's first name server. Each case needs an
    address of its own, because queries of an earlier case may still be repeated."""
    before = shell(app.host, "cat /etc/resolv.conf")
    with names.server_socket(app.host, address) as first:
        names.use_servers(app.host.engine, address, *others)
        try:
            web = app.run("web")
            assert app.finds("web", web, source=web, seconds=20)
            yield web, first
        finally:
            app.host.engine.run("tee", "/etc/resolv.conf", stdin=f"{before}\n")


@case(podman=None)  # A podman bridge fails in this.
def silent_first_name_server(app):
    with after_own_server(app, "127.0.0.4", "127.0.0.1") as (web, _):
        assert names.ask_musl(web, "example.org", web.resolver) == EXAMPLE


@case(podman=None)
def many_queries_at_once(app):
    """They are sent in groups, because the socket of Docker's resolver has a short queue."""
    with after_own_server(app, "127.0.0.5") as (web, upstream):
        names.assert_burst_answered(web, upstream, 1000, at_once=100, server=web.resolver)


@case(podman=("`--dns`", ALONE))
def own_dns_server(app):
    web = app.run("web", f"--dns {OUTSIDE}")
    server = app.cluster.outside.popen("dnsmasq", "-d", "-R", "-C", "/dev/null",
                                       "--host-record=example.org,192.0.2.81", stdout=PIPE)
    try:
        wait_until(lambda: ":53 " in app.cluster.outside.run("ss", "-lnu"), 20, "dnsmasq", [server])
        return app.finds("web", web, source=web), app.look_up("example.org", web)
    finally:
        traffic.stop(server)


@case()
def neighbour_that_has_only_the_first_network(app):
    """Beside a bridge, that is a service to which nobody has added Weft."""
    app.docker(f"run -d -l brief --name db --network {app.networks[0]} {SERVER}")
    return app.finds("db", app.inspect("db"), seconds=10)


# ---- addresses and interfaces

@case()
def neighbours_see_each_others_addresses(app):
    web = app.server()
    return (app.seen(app.client, web.address, 81, web, seconds=5) == app.client.address,
            app.seen(app.client, web.address, 81, web, "udp") == app.client.address,
            bool(traffic.ping(app.client, web.address)), app.reaches(app.host, web))


@case()
def way_out(app):
    web = app.run("web")
    with traffic.listen(app.cluster.outside, False, "tcp", 81) as server:
        return judge.echoes(web, OUTSIDE, 81, server)


@case()
def source_port_is_kept(app):
    port = 41641 + list(judge.WAYS).index(app.way)  # conntrack remembers the earlier ways' ports
    assert traffic.source_ports(app.run("web"), port, app.cluster.outside, OUTSIDE) == {port}


@case()
def host_gateway(app):
    web = app.run("web", "--add-host up:host-gateway")
    address = app.docker("exec web busybox grep -w up /etc/hosts").split()[0]
    with traffic.listen(app.host, False, "tcp", 81) as server:
        return bool(judge.echoes(web, address, 81, server))


@case("`ipv4_address`")
def fixed_address(app):
    return app.try_run("web", first=f"ip={SUBNET}.200").returncode == 0 and (
        app.finds("web", web := app.inspect("web")) and web.address)


@case(podman=None)
def mac_link_local_address_and_sysctl(app):
    web = app.server("--sysctl net.ipv4.tcp_keepalive_time=77",
                     first="mac-address=02:11:22:33:44:55,link-local-ip=169.254.7.7")
    shown = web.run("ip", "addr")
    app.client.ip("neigh flush all")  # on a bridge, this address has just had another MAC
    return ("02:11:22:33:44:55" in shown, "169.254.7.7" in shown, "eth0" in shown,
            web.sysctl("net/ipv4/tcp_keepalive_time"), app.reaches(app.client, web))


@case(podman=None)
def sysctl_of_the_interface(app):
    web = app.run("web", first=f"{ENDPOINT}.sysctls=net.ipv4.conf.IFNAME.log_martians=1")
    return web.run("sh", "-c", "cat /proc/sys/net/ipv4/conf/eth*/log_martians").count("1")


@case("`gw_priority` and `interface_name`", podman=None)
def interface_name(app):
    return " lan@" in app.run("web", first=f"{ENDPOINT}.ifname=lan").run("ip", "link")


@case("`gw_priority` and `interface_name`", differs=(*ALONE, "beside"), podman=None)
def gateway_priority(app):
    app.docker(f"network create {app.weft * (app.way != 'bridge')} --label brief other")
    web = app.run("web")
    app.docker("network connect --gw-priority 9 other web")
    preferred = app.inspect("web").details["NetworkSettings"]["Networks"]["other"]["IPAddress"]
    return f"src {preferred} " in web.run("ip", "route", "get", OUTSIDE)


@case()
def shared_namespace(app):
    web = app.server()
    app.docker("run -d -l brief --network container:web busybox httpd -f -h /etc -p 82")
    return bool(wait_until(lambda: plugins.fetch(app.client, web.address, 82), 20, "the sidecar"))


@case()
def dnsmasq_serves_its_subnet(app):
    web = app.server()
    server = web.popen("dnsmasq", "-d", "-R", "-C", "/dev/null", "--local-service",
                       "--host-record=example.org,192.0.2.82", stdout=PIPE)
    try:
        wait_until(lambda: ":53 " in web.run("ss", "-lnu"), 20, "dnsmasq", [server])
        return app.client.run("busybox", "timeout", "3", "busybox", "nslookup", "-type=a",
                              "example.org", web.address, check=False).stdout.count("192.0.2.82")
    finally:
        traffic.stop(server)


@case()
def gluetun_finds_its_subnet(app):
    """gluetun routes its local networks by the main table, and everything else into its VPN."""
    web = app.server()
    for network in judge.local_networks(web):
        web.ip(f"rule add to {network} lookup main priority 98")
    web.ip("rule add blackhole priority 101")
    return app.reaches(app.client, web)


@case("The MTU")
def mtu(app):
    return app.client.json("ip", "-j", "addr", "show", "to", app.client.address)[0]["mtu"]


@case("Broadcasts")
def broadcast(app):
    return judge.can_broadcast(app.client, app.server())


# ---- options of networks

def creates(app, flags):
    return app.works(f"network create {app.weft * (app.way in ALONE)} --label brief {flags} other")


@case(podman=None)
def options_of_a_bridge(app):
    return creates(app, "--attachable -o com.docker.network.bridge.name=br-mine "
                        "-o com.docker.network.driver.mtu=1400 "
                        "-o com.docker.network.bridge.enable_ip_masquerade=true")


@case("`enable_icc`", podman=None)
def options_that_restrict(app):
    return [creates(app, f"-o com.docker.network.bridge.{option}") and app.works("network rm other")
            for option in ("enable_icc=false", "enable_ip_masquerade=false",
                           "host_binding_ipv4=127.0.0.1")]


@case("`ipam`")
def subnet(app):
    return creates(app, "--subnet 172.31.0.0/24 --gateway 172.31.0.1 --ip-range 172.31.0.0/25")


@case("`enable_ipv6`")
def ipv6_network(app):
    return (creates(app, "--ipv6" + " --subnet fd00:31::/64" * (app.way not in ALONE)) and
            "global" in app.docker("run --rm --network other busybox ip -6 addr"))


@case("`enable_ipv4`", podman=None)
def network_without_ipv4(app):
    return creates(app, "--ipv6 --ipv4=false")


@case()
def internal_network(app):
    assert creates(app, "--internal")
    app.docker(f"run -d -l brief --name web --network other -p 8080:81 {SERVER}")
    web = app.inspect("web")
    with traffic.listen(app.cluster.outside, False, "tcp", 81) as server:
        return (bool(judge.echoes(web, OUTSIDE, 81, server)), app.host_can_take(8080),
                app.finds("web", web, source=web))


# ---- ports

def host_port_case(flags, protocol="tcp", **verdict):
    def observe(app):
        return (app.try_run("web", flags).returncode == 0 and
                [app.open_to(app.inspect("web"), protocol=protocol)])
    observe.__name__ = flags.replace(" ", "")
    case(**verdict)(observe)


for binding in ("", "127.0.0.1:", "0.0.0.0:", "[::]:", "[::1]:", f"{UNDERLAY}.11:",
                f"[{UNDERLAY6}:11]:"):
    host_port_case(f"-p {binding}8080:81", podman=("A port on", ALONE) if "[" in binding else SAME)
host_port_case("-p 8080:81/udp", "udp")
host_port_case("-p 8079-8080:80-81")
host_port_case("--expose 81")


@case()
def visitor_keeps_its_address(app):
    return app.seen(app.visitor, app.host.address, 8080, app.run("web", "-p 8080:81"))


@case(podman=None)  # A podman bridge fails in this.
def containers_reach_host_ports(app):
    web = app.server("-p 8080:81")
    return [bool(app.seen(source, app.host.address, 8080, web)) for source in (web, app.client)]


@case()
def port_is_taken_until_the_container_stops(app):
    def are_free():
        return (app.host_can_take(8080), app.host_can_take(8080, "udp"),
                app.works("run --rm -p 8080:80 busybox sh -c :"))
    app.run("web", "-p 8080:81 -p 8080:81/udp")
    before = are_free(), app.try_run("other", "-p 8080:80").returncode == 0
    app.docker("stop web")
    return before, are_free()


@case()
def port_of_the_host(app):
    with traffic.listen(app.host, True, "tcp", 8080):
        return app.try_run("web", "-p 8080:80").returncode == 0


def finds_chosen_port(app, flags):
    web = app.run("web", flags)
    shown = app.docker("port web") + app.host.weftctl("names")
    port = re.search(r"0\.0\.0\.0:(\d+)|(\d+):81/tcp", shown)
    return app.open_to(web, int(port[1] or port[2]))


@case()
def any_free_port(app):
    return finds_chosen_port(app, "--expose 81 -P")


@case(podman=None)
def free_port_of_a_range(app):
    return finds_chosen_port(app, "-p 8080-8085:81")


@case(podman=None)  # A podman bridge fails in this.
def udp_port_on_two_networks(app):
    """The added network is the first in the alphabet, but the container sends from the other."""
    app.docker(f"network create {app.weft * (app.way != 'bridge')} --label brief aaa")
    app.run("web", "-p 8080:81/udp")
    app.docker("network connect aaa web")
    return app.open_to(app.inspect("web"), protocol="udp")


@case("`docker ps`", podman=NO_ROW)
def docker_knows_the_ports(app):
    return app.run("web", "-p 8080:81 --expose 82").details["NetworkSettings"]["Ports"]


@case("`docker network connect`", podman=None)
def bridge_is_connected_later(app):
    app.run("web", "-p 8080:81")
    return app.works("network connect bridge web"), app.open_to(app.inspect("web"))


# ---- a container's life

@case(podman=None)  # A podman bridge fails in this.
def nginx_survives_a_restart_of_its_backend(app):
    def answers():
        deadline = Deadline(10)
        return wait_until(lambda: plugins.fetch(proxy, "127.0.0.1") == "backend" and "yes" or
                          deadline.is_over() and "no", 60, "a verdict on nginx")
    app.server("--hostname backend")
    engine.write(app.client_host, "/run/nginx.conf", "daemon off; events {} "
                 "http { server { location / { proxy_pass http://web; } } }")
    proxy = app.run("proxy", "-v /run/nginx.conf:/conf", node=app.client_host,
                    command="nginx nginx -c /conf")
    assert answers() == "yes"
    app.docker("restart web")
    return answers()


def keeps_address(app, name, change):
    before = app.inspect(name)
    change()
    after = app.inspect(name)
    assert after.path != before.path
    # A podman bridge gives a new address. test_netavark.py sees that Weft does not.
    is_kept = after.address == before.address or app.runtime == "podman"
    return is_kept, app.reaches(app.client, after), app.open_to(after)


@case()
def restart(app):
    app.run("web", "-p 8080:81")
    return keeps_address(app, "web", lambda: app.docker("restart web"))


@case(podman=None)
def recreate(app):
    services = {"web": {"ports": ["8080:81"]}}
    assert app.compose(services)
    return keeps_address(app, "it-web-1", lambda: app.compose(services, "up -d --force-recreate"))


@case()
def crash(app):
    def wait_restarted():
        app.docker("exec web sh -c 'kill -9 $(busybox pidof httpd)' || true")
        wait_until(lambda: app.docker("inspect -f '{{.RestartCount}} {{.State.Status}}' web") ==
                   "1 running", 60, "the restart")
    app.run("web", "-p 8080:81 --restart always", command="busybox sh -c 'httpd -f; exit 1'")
    return keeps_address(app, "web", wait_restarted)


@case()
def stop_and_pause(app):
    web = app.server()
    app.docker("pause web")
    while_paused = app.finds("web", web), bool(traffic.ping(app.client, web.address))
    app.docker("unpause web")
    app.docker("stop web")
    return while_paused, app.finds("web", seconds=20)


@case(podman=None)  # A podman bridge fails in this.
def rename(app):
    web = app.server()
    app.docker("rename web www")
    return app.finds("www", web, seconds=5) and app.finds("web")


@case(podman=None)
def scale(app):
    found = []
    for count in (3, 1):
        assert app.compose({"web": {"scale": count}})
        replicas = app.docker("ps -f name=it-web --format {{.Names}}").split()
        found.append(app.finds("web", *(app.inspect(name) for name in replicas), seconds=20))
    return found


@case()
def disconnect_and_connect(app):
    app.server("-p 8080:81")
    for network in app.networks:
        app.docker(f"network disconnect {network} web")
    meanwhile = app.finds("web", seconds=20), app.host_can_take(8080)
    for network in app.networks:
        app.docker(f"network connect {network} web")
    web = app.inspect("web")
    return meanwhile, app.finds("web", web, seconds=20), app.open_to(web)


def compare(apps, function, differing):
    observed = {}
    for app in apps:
        try:
            observed[app.way] = function(app)
        finally:
            app.tidy()
    print(observed)
    assert {way for way in observed if observed[way] != observed["bridge"]} == set(differing)


class TestPodman:
    @pytest.fixture(scope="class")
    def apps(self):
        with running("podman", "trixie") as made:
            yield made

    @pytest.mark.parametrize("function, row, differing", CASES["podman"])
    def test_as_on_a_bridge(self, apps, function, row, differing):
        compare(apps, function, differing)

    def test_each_resolver_knows_only_its_own_network(self, apps):
        bridge, weft = apps[:2]
        both = weft.run("both", "--network zzz")
        settings = weft.docker("exec both busybox cat /etc/resolv.conf")
        known = [{app.way for app in (bridge, weft)
                  if isinstance(names.ask(both, app.client.name, server=server), list)}
                 for server in re.findall(r"nameserver (.*)", settings)]
        assert sorted(map(len, known)) == [1, 1], PODMAN_BESIDE


class TestDocker:
    @pytest.fixture(scope="class")
    def apps(self):
        with running("docker", "forky") as made:
            yield made

    @pytest.mark.parametrize("function, row, differing", CASES["docker"])
    def test_as_on_a_bridge(self, apps, function, row, differing):
        compare(apps, function, differing)

    def test_ipv6_visitor_is_an_outsider(self, apps):
        """A bridge shows it as its gateway, which programs in the subnet trust."""
        app = apps[1]
        web = app.server("-p 8080:81 -p 8080:81/udp")

        def seen(protocol, **how):
            return app.seen(app.visitor, app.address6, 8080, web, protocol, **how)
        try:
            for cidr, wanted in (("0.0.0.0/0", "192.0.0.8"), (f"{app.host.address}/32", None)):
                policies.load_policies(app.cluster.nodes, [policies.policy(
                    "web", {"name.weft/web": ""}, [policies.rule([policies.block(cidr)])],
                    ns="default")])
                assert [seen("tcp", seconds=5 * bool(wanted)), seen("udp")] == [wanted] * 2
                assert app.seen(app.host, "127.0.0.1", 8080, web)
        finally:
            app.host.weftctl("policy", "delete", "web")
            app.tidy()

    def test_killed_proxy_comes_back(self, apps):
        app = apps[1]
        web = app.server("-p 8080:81 -p 8080:81/udp")
        try:
            for protocol in ("tcp", "udp", "tcp"):
                proxy = f"^docker-proxy -proto {protocol}"
                assert app.seen(app.visitor, app.address6, 8080, web, protocol, seconds=20)
                old = shell(app.host, f"pgrep -f '{proxy}'")
                shell(app.host, f"kill -9 {old}")
                wait_until(lambda proxy=proxy, old=old: shell(
                    app.host, f"pgrep -f '{proxy}' || true") not in ("", old), 20, "a new proxy")
            assert app.seen(app.visitor, app.address6, 8080, web, seconds=20)
        finally:
            app.tidy()
        assert shell(app.host, "pgrep -f ^docker-proxy || true") == ""

    def test_names_on_the_bridge_come_before_those_of_other_applications(self, apps):
        """The others have joined the same Weft network, here and on another host."""
        _, weft, split, app = apps
        try:
            others = [weft.run("other", node=node, each="alias=db,alias=web,alias=example.org")
                      for node in app.cluster.nodes]
            for name in ("db", "example.org"):
                app.wait_found(name, *others)
            app.docker(f"run -d -l brief --name db --network zzz {SERVER}")
            app.server()
            assert app.look_up("db") == app.look_up("db", tcp=True) == [app.inspect("db").address]
            assert app.look_up("db.weft") == sorted(other.address for other in others)
        finally:
            split.tidy()

    def test_ports_outlive_the_driver(self, apps):
        app = apps[1]
        web = app.server("-p 8080:81")
        app.host.driver.end()
        assert len(app.open_to(web)) == 4 and not app.host_can_take(8080)
        app.host.driver.start()
        app.tidy()
        assert app.host_can_take(8080)

    def test_restart_of_docker(self, apps):
        """It starts its containers before it serves its API, as at boot."""
        host = apps[0].host
        before = [app.run(f"web-{app.way}", f"--restart always -p {port}:81")
                  for port, app in enumerate(apps, 8080)]
        host.dockerd.end(signal.SIGTERM)
        host.dockerd.start()
        plugins.wait_docker(host)
        for port, app in enumerate(apps, 8080):
            web = app.inspect(f"web-{app.way}")
            assert app.seen(app.visitor, app.address6, port, web, seconds=20)
            assert len(app.open_to(web, port)) == 4
            assert app.look_up("example.org", web) == [EXAMPLE]
            assert bool(web.details["NetworkSettings"]["Ports"]) == (app.way not in ALONE)
        assert app.inspect(before[1].name).address != before[1].address, AFTER_BOOT


def test_manual_has_just_these_differences():
    table = pathlib.Path(SOURCE, GUIDE).read_text().partition("## Differences from a bridge")[2]
    rows = [row for row in re.findall(r"(?m)^\| (.*?) \|", table) if row != "What"]
    named = {param.values[1] for cases in CASES.values() for param in cases} - {None}
    named |= {AFTER_BOOT, PODMAN_BESIDE}
    assert sorted(next((row for row in named if text.startswith(row)), text)
                  for text in rows) == sorted(named)
