# SPDX-License-Identifier: Apache-2.0
"""Running pods as places in which commands can run, and HTTP requests to agnhost, the test server
of Kubernetes."""

import json
from concurrent.futures import ThreadPoolExecutor

from wefttest import NotYet, RigError
from wefttest.place import Netns

HTTP_PORT = 8080
HOST_PORT = 8099
ANSWER_S = 30  # for a request that must succeed
SILENT_S = 2   # for one that may fail
AT_ONCE = 6
LIST = 'for n in $(ls /run/netns); do printf "%s " "$n"; ip -n "$n" -j addr; done'


class KubePod(Netns):
    """A pod's network, entered with the node's files. So curl, ping and the programs of traffic.py
    are there, whatever the pod's image has."""

    def __init__(self, node, netns, pod_object):
        super().__init__(node, netns)
        self.node, self.name = node, pod_object["metadata"]["name"]
        self.addresses = [one["ip"] for one in pod_object["status"]["podIPs"]]
        self.address = self.addresses[0]
        self.address6 = next((address for address in self.addresses if ":" in address), None)


def namespaces(node):
    """The name of each pod's network namespace on this node, by address."""
    found = {}
    for line in node.run("sh", "-c", LIST).splitlines():
        name, _, links = line.partition(" ")
        for link in filter(None, json.loads(links or "[]")):
            found.update({a["local"]: name for a in link["addr_info"] if a["scope"] == "global"})
    return found


def is_running(pod_object):
    status = pod_object["status"]
    return (status.get("podIP") and status["phase"] == "Running"
            and "deletionTimestamp" not in pod_object["metadata"])


def running(kube, namespace, *selector):
    """The pods that run, sorted by node and name. None may use the host's network."""
    objects = list(filter(is_running, kube.get("pods", "-n", namespace, *selector)["items"]))
    objects.sort(key=lambda one: (one["spec"]["nodeName"], one["metadata"]["name"]))
    names = {node: namespaces(kube.node(node))
             for node in {one["spec"]["nodeName"] for one in objects}}
    found = []
    for one in objects:
        node, address = one["spec"]["nodeName"], one["status"]["podIP"]
        if address not in names[node]:
            raise RigError(f"{one['metadata']['name']} is said to run on {node} with {address}, "
                           "and no namespace there has it")
        found.append(KubePod(kube.node(node), names[node][address], one))
    return found


def wait_running(kube, namespace):
    """All pods of the namespace by name, once they are Ready."""
    kube.wait("condition=Ready", "-n", namespace, "pod", "--all")
    return {pod.name: pod for pod in running(kube, namespace)}


def try_http(place, address, port=HTTP_PORT, path="hostname", seconds=SILENT_S):
    """The body, or NotYet with the reason. At the default path, agnhost says its pod's name."""
    url = f"http://{f'[{address}]' if ':' in address else address}:{port}/{path}"
    done = place.run("curl", "-sSf", "-m", seconds, url, check=False)
    if done.returncode:
        return NotYet(f"{place.name} -> {url}: {done.stderr.strip()}")
    return done.stdout


def http(place, address, port=HTTP_PORT, path="hostname"):
    body = try_http(place, address, port, path, ANSWER_S)
    if isinstance(body, NotYet):
        raise RigError(body)
    return body


def client_of(body):
    """The address in agnhost's answer to /clientip."""
    return body and body.rpartition(":")[0].strip("[]")


def source_seen(place, address, port=HTTP_PORT):
    """The address from which the server sees this place come."""
    return client_of(http(place, address, port, "clientip"))


def assert_large_answer(place, address):
    command = "head -c 1500000 /dev/zero | base64 -w0".replace(" ", "%20").replace("|", "%7C")
    assert len(http(place, address, path=f"shell?cmd={command}")) > 2_000_000


def in_parallel(function, cases):
    """Calls function(*case) for every case, a few at once, and returns the results."""
    cases = list(cases)
    assert cases, "there is nothing to try"
    with ThreadPoolExecutor(AT_ONCE) as pool:
        return list(pool.map(lambda case: function(*case), cases))
