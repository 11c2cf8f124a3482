# SPDX-License-Identifier: Apache-2.0
"""The CNI contract about what goes in and what comes out: environment, configuration, result,
errors, VERSION and STATUS. conftest.py explains the marks."""

import ipaddress
import json
import os
import re
import select
import signal
import subprocess

import pytest

from wefttest.cni.lab import CALL_S, addresses_of, entered, ip, link_names

pytestmark = [pytest.mark.ci, pytest.mark.root, pytest.mark.cores(0.25)]

NEEDED = {"ADD": ("CNI_CONTAINERID", "CNI_NETNS", "CNI_IFNAME"),
          "CHECK": ("CNI_CONTAINERID", "CNI_NETNS", "CNI_IFNAME"),
          "DEL": ("CNI_CONTAINERID", "CNI_IFNAME")}
WELL_KNOWN_CODES = {1, 2, 3, 4, 5, 6, 7, 8, 11, 50, 51}


def with_text(lab, members):
    """The configuration with these members at its end, as they are written."""
    return f"{json.dumps(lab.config())[:-1]}, {members}}}".encode()


# ---- environment

@pytest.mark.spec("ENV1")
@pytest.mark.parametrize("command", ["add", "FOO"])
def test_unknown_command(lab, command):
    """A command that is not one of the six, in capitals, gets code 4."""
    pod = lab.pod()
    lab.call(command, pod).fails(4)


@pytest.mark.convention("ENV2")
@pytest.mark.parametrize("command", [None, ""])
def test_no_command(lab, command):
    """Without CNI_COMMAND the plugin names itself on stderr, and succeeds."""
    answer = lab.call(command)
    answer.is_silent()
    assert b"CNI" in answer.stderr, f"stderr is {answer.stderr!r:.100}"


@pytest.mark.spec("ENV3")
def test_missing_variables(lab):
    """A required variable that is unset or empty gets code 4. The error names all that are."""
    pod = lab.pod()
    for command in NEEDED:
        names = NEEDED[command]
        for missing in (*({name: None} for name in names), dict.fromkeys(names, "")):
            words = lab.call(command, pod, missing).fails(4)
            assert all(name in words for name in missing), f"for {list(missing)} it says: {words}"


@pytest.mark.spec("ENV4")
@pytest.mark.deviates("bridge", "[CNI_PATH] missing", "its library requires CNI_PATH")
def test_path_is_optional(lab):
    """CNI_PATH is optional for DEL, as for ADD and CHECK."""
    lab.call("DEL", lab.pod(), {"CNI_PATH": None}).succeeds()


@pytest.mark.spec("ENV5")
@pytest.mark.parametrize("name", ["-a", ".a", "_a", "a+b", "a/../b", "a%62"])
def test_bad_container_ids(lab, name):
    """A container id begins with a letter or digit, and goes on with those, '_', '.' and '-'.
    Others get code 4."""
    lab.call("ADD", lab.pod(), {"CNI_CONTAINERID": name}).fails(4)


def serve_ids(lab, *names):
    for name in names:
        pod = lab.pod()
        lab.attach(pod, {"CNI_CONTAINERID": name})
        lab.call("DEL", pod, {"CNI_CONTAINERID": name}).succeeds()
        assert not pod.has(), f"DEL of an id of {len(name)} characters leaves eth0"


@pytest.mark.spec("ENV5")
def test_container_ids(lab):
    """Container ids need not be 64 hexadecimal digits."""
    serve_ids(lab, "a", "Default-web_1.x")


@pytest.mark.spec("ENV5")
@pytest.mark.deviates("weft", "200", "200 characters, because")
def test_long_container_ids(lab):
    """A container id has no greatest length."""
    serve_ids(lab, "b" * 253, "c" * 4096)


@pytest.mark.spec("ENV6")
@pytest.mark.parametrize("name", ["i" * 16, ".", "..", "a/b", "a:b", "eth 0", "a\u2003b"])
def test_bad_interface_names(lab, name):
    """A name that no interface can have gets code 4. The plugin does not choose another."""
    lab.call("ADD", lab.pod(), {"CNI_IFNAME": name}).fails(4)


@pytest.mark.spec("ENV6 ADD1")
@pytest.mark.parametrize("name", ["i" * 15, "\u00e9" * 7 + "1"])
def test_interface_names(lab, name):
    """ADD makes an interface of exactly the given name, which may have 15 bytes, of UTF-8 too."""
    assert lab.attach(env={"CNI_IFNAME": name}).has(name), f"the pod has no {name}"


@pytest.mark.spec("ENV6")
def test_name_is_no_pattern(lab):
    """The kernel turns eth%d into eth0. A plugin that cannot use a name must fail."""
    lab.call("ADD", lab.pod(), {"CNI_IFNAME": "eth%d"}).fails()


@pytest.mark.spec("ENV7")
def test_namespace_paths(lab):
    """CNI_NETNS is any path to a namespace, also of a process or through a symbolic link. The
    result repeats it as it was given."""
    first, second = lab.pod(), lab.pod()
    with entered(first.path):
        holder = subprocess.Popen(["cat"], stdin=subprocess.PIPE)
    with holder:
        for pod, path in ((first, f"/proc/{holder.pid}/ns/net"),
                          (second, f"/proc/{os.getpid()}/root/.{second.path}")):
            reported = [i.get("sandbox") for i in lab.attach(pod, {"CNI_NETNS": path}).result[
                "interfaces"]]
            assert pod.has() and path in reported, f"the sandbox {path} is reported as {reported}"
            lab.call("DEL", pod, {"CNI_NETNS": path}).succeeds()


@pytest.mark.spec("ENV8")
def test_no_namespace(lab):
    """ADD and CHECK fail if CNI_NETNS is missing, a plain file, or another kind of namespace."""
    new, old = lab.pod(), lab.attach()
    for path in (new.path + "-none", lab.plugin, f"/proc/{os.getpid()}/ns/uts"):
        lab.call("ADD", new, {"CNI_NETNS": path}).fails()
        lab.check(old, env={"CNI_NETNS": path}).fails()


@pytest.mark.convention("ENV9")
@pytest.mark.deviates("bridge", "succeeds", "the ban is newer than this version")
def test_own_namespace(lab):
    """The node's own namespace is no pod: ADD and DEL get code 8, and ADD makes nothing there.
    CNI_NETNS_OVERRIDE lifts the ban."""
    pod, env = lab.pod(), {"CNI_NETNS": f"/proc/{os.getpid()}/ns/net", "CNI_IFNAME": "contract0"}
    lab.call("DEL", pod, env).fails(8)  # first, to spare the node an ADD that is not refused
    lab.call("DEL", pod, {**env, "CNI_NETNS_OVERRIDE": "true"}).succeeds()
    lab.call("ADD", pod, env).fails(8)
    assert not lab.new_links(), f"ADD fails, and leaves {lab.new_links()}"


@pytest.mark.convention("ENV10 ENV11 ENV13")
@pytest.mark.parametrize("args", [
    "", "IgnoreUnknown=1;K8S_POD_NAME=web",
    "K8S_POD_UID=5f1c;K8S_POD_NAME=web;NOT_INVENTED=a b/c;K8S_POD_NAMESPACE=shop;"
    "K8S_POD_INFRA_CONTAINER_ID=0f;IgnoreUnknown=true"])
def test_arguments_of_runtimes(lab, args):
    """CNI_ARGS may be empty. With IgnoreUnknown, anywhere in it, unknown keys are ignored. podman
    names a pod but no namespace."""
    lab.attach(env={"CNI_ARGS": args})


@pytest.mark.convention("ENV15")
def test_bare_environment(lab):
    """The plugin needs no PATH or HOME, no working directory, and no particular umask."""
    pod = lab.pod()
    for command in ("ADD", "DEL"):
        lab.call(command, pod, {"LC_ALL": "tr_TR", "TRACEPARENT": "00-0af7-b7ad-01"},
                 how={"inherit": False, "cwd": "/proc", "umask": 0o777}).succeeds()


@pytest.mark.convention("ENV16")
def test_pipes(lab):
    """The plugin reads stdin to its end. It leaves no process that holds stdout or stderr, for
    which the runtime would wait."""
    with lab.start("ADD", lab.pod()) as process:
        for byte in json.dumps(lab.config()).encode():
            os.write(process.stdin.fileno(), bytes([byte]))
        process.stdin.close()
        assert process.wait(CALL_S) == 0, "ADD fails when its stdin comes byte by byte"
        for pipe in (process.stdout, process.stderr):
            hung_up = select.poll()
            hung_up.register(pipe, select.POLLHUP)
            if not hung_up.poll(0):
                os.killpg(process.pid, signal.SIGKILL)
                pytest.fail("the plugin has ended, and another process holds its output open")


@pytest.mark.convention("ENV17")
def test_nobody_reads(lab):
    """An ADD whose result cannot be written does not succeed."""
    process = lab.start("ADD", lab.pod())
    process.stdout.close()
    process.stdout = None
    assert lab.finish(lab.feed(process), "ADD").status != 0, "ADD succeeds with stdout closed"


# ---- configuration

@pytest.mark.spec("CFG1")
def test_escapes(lab):
    """Strings and keys may be written with \\u escapes, as Go does with '<', '>' and '&'."""
    def escaped(text):
        return '"' + "".join(f"\\u{ord(c):04x}" for c in text) + '"'
    text = json.dumps(lab.config(name="NAME", note="<\U0001f600>"), sort_keys=True)
    text = text.replace('"name": "NAME"', f"{escaped('name')}: {escaped(lab.conf['name'])}")
    lab.attach(stdin=text.encode())


@pytest.mark.spec("CFG2")
def test_not_json(lab):
    """Input that is not one JSON object gets code 6."""
    pod, good = lab.pod(), json.dumps(lab.config()).encode()
    for stdin in (b"", b"nonsense", b"[]", good[:-1], good + b"x"):
        lab.call("ADD", pod, stdin=stdin).fails(6)


@pytest.mark.spec("CFG3")
@pytest.mark.parametrize("name", [None, "", "a/../b", "-a"])
def test_network_names(lab, name):
    """A network's name is required, and has the form of a container id. Others get code 7."""
    lab.call("ADD", lab.pod(), name=name).fails(7)


@pytest.mark.convention("CFG4")
def test_no_version(lab):
    """An absent or empty cniVersion means 0.1.0. One that is no string gets code 6."""
    for version in (None, ""):
        answer = lab.call("ADD", lab.pod(), cniVersion=version)
        if "0.1.0" in lab.supported:
            assert {"ip4", "ip6"} & set(answer.succeeds().object()), f"not of 0.1.0: {answer}"
        else:
            answer.fails(1)
    lab.call("ADD", lab.pod(), cniVersion=1).fails(6)


@pytest.mark.spec("CFG5")
def test_unsupported_versions(lab):
    """A version that is not exactly one of the plugin's gets code 1, and nothing is done."""
    new, old = lab.pod(), lab.attach()
    for version in ("99.0.0", lab.version[:-2]):
        for command in NEEDED:
            lab.call(command, new if command == "ADD" else old, cniVersion=version).fails(1)
    assert old.has() and not new.has(), "the command fails, and is carried out"


@pytest.mark.convention("CFG6")
def test_malformed_versions(lab):
    """A version that is not three numbers gets code 1 or 6."""
    pod = lab.pod()
    for command in NEEDED:
        for version in ("x.y", "1.0.0.0"):
            lab.call(command, pod, cniVersion=version).fails(1, 6)


@pytest.mark.convention("CFG7")
def test_check_is_of_0_4(lab):
    """CHECK with a version below 0.4.0 gets code 1."""
    lab.check(lab.attach(), cniVersion="0.3.1").fails(1)


@pytest.mark.convention("CFG7 STA4")
@pytest.mark.needs("1.1.0")
def test_gc_and_status_are_of_1_1(lab):
    """GC and STATUS with a version below 1.1.0 get code 1."""
    lab.call("STATUS", cniVersion="1.0.0").fails(1)
    lab.call("GC", cniVersion="1.0.0", name="contract-gc",
             **{"cni.dev/valid-attachments": []}).fails(1)


@pytest.mark.convention("CFG8")
def test_keys_of_runtimes(lab):
    """The keys that runtimes add, or pass on from the list, do no harm."""
    lab.attach(capabilities={"notInvented": True}, args={"org.example": {"a": [1]}},
               runtimeConfig={"cgroupPath": "/pods/a"}, disableCheck=False, disableGC=False,
               cniVersions=[lab.version], dns={}, **{"cni.dev/not-invented": 1})


@pytest.mark.convention("CFG11")
def test_large_configuration(lab):
    """A configuration of 1 MiB is served: annotations alone may have 256 KiB."""
    room = (1 << 20) - len(with_text(lab, '"note": ""'))
    lab.attach(stdin=with_text(lab, f'"note": "{"x" * room}"'))


@pytest.mark.convention("CFG11")
def test_deep_configuration(lab):
    """Nesting without end gets an error, and does not crash the plugin."""
    deep = with_text(lab, f'"note": {"[" * 100_000}{"]" * 100_000}')
    lab.call("ADD", lab.pod(), stdin=deep).fails(6, 7)


@pytest.mark.spec("CFG12")
def test_foreign_ipam(lab):
    """ipam.type is not ignored: ADD fails if it names a plugin that does not exist."""
    lab.call("ADD", lab.pod(), ipam={"type": "not-invented"}).fails()


@pytest.mark.convention("CFG13 RES10")
def test_dns_of_the_configuration(lab):
    """The configuration's dns is the result's."""
    dns = {"nameservers": ["192.0.2.53"], "domain": "example.org", "search": ["a.example.org"],
           "options": ["ndots:2"]}
    reported = lab.attach(dns=dns).result.get("dns")
    assert reported == dns


@pytest.mark.convention("CFG14")
def test_null_is_absent(lab):
    """An optional key that is null counts as absent."""
    lab.attach(stdin=json.dumps({**lab.config(), **dict.fromkeys(
        ("args", "runtimeConfig", "prevResult", "dns", "capabilities"))}).encode())


@pytest.mark.convention("CFG14")
def test_last_key_counts(lab):
    """Of two members with one key the last counts."""
    lab.attach(stdin=b'{"cniVersion": "99.0.0", ' + json.dumps(lab.config()).encode()[1:])


# ---- result

def own_interface(pod):
    """Its place in the result, and its entry."""
    found = [(index, entry) for index, entry in enumerate(pod.result["interfaces"])
             if entry["name"] == "eth0" and entry.get("sandbox") == pod.path]
    assert len(found) == 1
    return found[0]


def parse_prefix(text):
    assert "/" in text
    return ipaddress.ip_interface(text)


@pytest.mark.spec("RES1 RES2 RES5 RES12")
def test_result_in_each_version(lab):
    """stdout has one JSON object and nothing else, in the version and the form that were asked for:
    ip4 and ip6 before 0.3.0, then ips, which name their family until 1.0.0."""
    for version in lab.since("0.1.0"):
        result = lab.attach(cniVersion=version).result
        assert result.get("cniVersion", "0.1.0") == version, f"{version} is answered with {result}"
        if version < "0.3.0":
            parse_prefix((result.get("ip4") or result["ip6"])["ip"])
            continue
        for entry in result["ips"]:
            family = str(parse_prefix(entry["address"]).version)
            assert entry.get("version") == (family if version < "1.0.0" else None)
            if entry.get("gateway"):
                ipaddress.ip_address(entry["gateway"])


@pytest.mark.spec("RES3")
def test_interfaces(lab):
    """The pod's interface has CNI_NETNS as its sandbox. Interfaces without one are on the node. A
    MAC or MTU in the result is the interface's."""
    pod = lab.attach()
    own_interface(pod)
    on_node = {link["ifname"]: link for link in ip("link show")}
    for entry in pod.result["interfaces"]:
        link = pod.link(entry["name"]) if entry.get("sandbox") else on_node.get(entry["name"])
        assert link, f"the node has no {entry['name']}"
        for key, real in (("mac", link.get("address")), ("mtu", link["mtu"])):
            assert entry.get(key, real) == real


@pytest.mark.convention("RES4 RES6 RES7 RES8")
def test_result_for_runtimes(lab):
    """podman needs the MAC of the pod's interface, and an index in each address. containerd needs
    an address on that interface and names that differ; an index beyond the list crashes it."""
    pod = lab.attach()
    index, entry = own_interface(pod)
    names = [entry["name"] for entry in pod.result["interfaces"]]
    assert re.fullmatch(r"(\w\w:){5}\w\w", entry.get("mac", "")), f"no MAC in {entry}"
    assert len(set(names)) == len(names)
    assert {entry.get("interface") for entry in pod.result["ips"]} == {index}


@pytest.mark.spec("RES9 ADD4")
def test_routes(lab):
    """Each route of the result has a prefix as its dst, and is in the pod when ADD returns."""
    pod = lab.attach()
    for route in pod.result.get("routes") or []:
        dst = parse_prefix(route["dst"]).network
        with entered(pod.path):
            real = json.loads(subprocess.check_output(
                f"ip -j -{dst.version} route show table all exact {dst}".split()))
        assert [r for r in real if route.get("gw") in (None, "", r.get("gateway"))], (
            f"the result has {route}, and the pod has {real}")


@pytest.mark.spec("RES11 ADD4")
def test_addresses(lab):
    """When ADD returns, the interface is up and has the result's addresses, of both families if it
    has both."""
    pod = lab.attach()
    link, reported = pod.link(), {parse_prefix(entry["address"]) for entry in pod.result["ips"]}
    assert "UP" in link["flags"]
    assert addresses_of(link) == reported


@pytest.mark.convention("PREV2 CAP5")
def test_result_survives_a_chain(lab):
    """The result has only keys that its version defines, as the next plugin drops the others."""
    for version in lab.since("1.0.0"):
        new = version >= "1.1.0"
        known = {"interfaces": "name mac sandbox" + " mtu socketPath pciID" * new,
                 "ips": "address gateway interface",
                 "routes": "dst gw" + " mtu advmss priority table scope" * new}
        result = lab.attach(cniVersion=version).result
        odd = set(result) - {"cniVersion", "dns", *known}
        for part, keys in known.items():
            odd |= set().union(*result.get(part) or []) - set(keys.split())
        assert not odd, f"a result of {version} has {sorted(odd)}"


# ---- errors

def some_errors(lab, version):
    """Of the environment, of the configuration, of the namespace, and of the work itself."""
    pod = lab.pod()
    pod.ip("link add eth0 type veth peer name other")
    return [lab.call("ADD", pod, env, cniVersion=version, **keys) for env, keys in (
        ({"CNI_IFNAME": None}, {}), ({}, {"name": "a/b"}), ({"CNI_NETNS": pod.path + "-none"}, {}),
        ({}, {}))]


@pytest.mark.spec("ERR1 ERR2 ERR3 ERR4 ERR7")
def test_error_objects(lab):
    """A failure prints one object and nothing else on stdout, with a msg and a code. Codes below
    100 are the well-known ones. These errors are not 3, after which no DEL would follow."""
    for answer in some_errors(lab, lab.version):
        answer.fails()
        error = answer.object()
        code = error.get("code")
        assert isinstance(code, int), str(answer)
        assert code >= 100 or code in WELL_KNOWN_CODES - {3}, str(answer)
        assert isinstance(error["msg"], str) and error["msg"] and "ips" not in error, str(answer)


@pytest.mark.spec("ERR1")
@pytest.mark.deviates("bridge", "no cniVersion", "its library leaves the key out")
def test_errors_have_a_version(lab):
    """An error has a cniVersion."""
    for answer in some_errors(lab, lab.version):
        assert answer.object().get("cniVersion") in lab.supported, f"no cniVersion; {answer}"


@pytest.mark.spec("ERR1")
@pytest.mark.deviates("weft", "CNI_IFNAME", "It parses no JSON")
@pytest.mark.deviates("bridge", "another cniVersion", "its library leaves the key out")
def test_errors_repeat_the_version(lab):
    """An error's cniVersion is the configuration's."""
    version = lab.since("0.3.0")[0]
    for answer in some_errors(lab, version):
        assert answer.object().get("cniVersion") == version, f"another cniVersion; {answer}"


@pytest.mark.convention("ERR5")
@pytest.mark.deviates("bridge", "invalid characters in containerID",
                      "it repeats all of a bad value")
def test_errors_are_short(lab):
    """Runtimes show an error's words in an event. They have less than 1 KiB, whatever came in."""
    pod, long = lab.pod(), "+" * 5000
    for answer in (lab.call("ADD", pod, {"CNI_CONTAINERID": long}), lab.call("ADD", pod, name=long),
                   lab.call("ADD", pod, cniVersion=long)):
        assert len(answer.fails()) < 1024, f"{len(answer.fails())} characters; {answer}"


# ---- VERSION and STATUS

@pytest.mark.spec("VER1 VER3 CAP1")
def test_supported_versions(lab):
    """VERSION prints a cniVersion and supportedVersions. The configuration names only those:
    podman and CRI-O ignore it otherwise."""
    reported = lab.call("VERSION").succeeds().object()
    named = {lab.conf["cniVersion"], *lab.conf.get("cniVersions", [])}
    assert reported.get("cniVersion") and named <= set(reported["supportedVersions"]), (
        f"the configuration names {sorted(named)}, and VERSION prints {reported}")


@pytest.mark.spec("VER1")
@pytest.mark.deviates("weft", "answered with 1.1.0", "It parses no JSON")
@pytest.mark.deviates("bridge", "answered with 1.0.0", "its library prints its newest")
def test_version_repeats_the_version(lab):
    """The cniVersion that VERSION prints is the input's."""
    version = lab.since("0.3.0")[0]
    reported = lab.call("VERSION", stdin=json.dumps({"cniVersion": version}).encode()).object()
    assert reported["cniVersion"] == version, f"{version} is answered with {reported['cniVersion']}"


@pytest.mark.convention("VER2")
def test_version_needs_nothing(lab):
    """VERSION works with no input, and with the dummies that libcni passes."""
    dummies = dict.fromkeys(("CNI_NETNS", "CNI_IFNAME", "CNI_PATH"), "dummy")
    for env, stdin in (({"CNI_PATH": None}, b""),
                       ({**dummies, "CNI_CONTAINERID": ""}, b'{"cniVersion":"1.0.0"}')):
        answer = lab.call("VERSION", None, env, stdin).succeeds()
        assert answer.object()["supportedVersions"] == lab.supported, str(answer)


@pytest.mark.convention("RES13")
@pytest.mark.deviates("bridge", "lacks ['1.1.0']", "it is older than that specification")
def test_versions_of_runtimes(lab):
    """The plugin has the versions that today's runtimes use: 0.3.1 to 1.1.0."""
    lacking = {"0.3.1", "0.4.0", "1.0.0", "1.1.0"} - set(lab.supported)
    assert not lacking, f"it lacks {sorted(lacking)}"


@pytest.mark.convention("CAP1")
def test_configuration_for_older_runtimes(lab):
    """The configuration's cniVersion is at most 1.0.0, or containerd 1.7 and podman 4 cannot read
    the result. Newer versions belong into cniVersions."""
    assert lab.conf["cniVersion"] <= "1.0.0"


@pytest.mark.spec("STA1 STA2")
@pytest.mark.needs("1.1.0")
def test_status(lab):
    """A plugin that can serve ADD answers STATUS with success and no output. It needs no pod in
    the environment, and changes no link."""
    pod = lab.attach()
    before = pod.state(), link_names()
    lab.call("STATUS").is_silent()
    assert (pod.state(), link_names()) == before, "STATUS changes links"
