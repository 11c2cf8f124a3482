# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/kube/test_dual.py."""

import json
import shlex
import subprocess

from wefttest.kube import kubectl, weft


def install(cluster, families="v4,v6"):
    with open(weft.MANIFEST, encoding="ascii") as f:
        text = f.read().replace('FAMILIES, value: "v4"', f'FAMILIES, value: "{families}"')
    with open(cluster.path("weft.yaml"), "w", encoding="ascii") as copy:
        copy.write(text)
    weft.load_image(cluster)
    weft.install(cluster, copy.name)


def url(address, port, path):
    return f"http://[{address}]:{port}/{path}" if ":" in address else \
        f"http://{address}:{port}/{path}"


def weftctl_test(suite, families=2):
    """As an operator does it: the agent's container prints a command, and a shell runs that."""
    cluster = suite.cluster
    done = cluster.kubectl("-n", "weft", "exec", "ds/weft", "-c", "weftd", "--", "weftctl", "test",
                           "--pods", check=False)
    assert done.returncode and "kubectl -n weft run" in done.stdout, f"no command in {done}"
    command = done.stdout[done.stdout.index("kubectl -n weft run"):].partition("</dev/null")[0]
    function = f'kubectl() {{ {shlex.join(kubectl.command(cluster))} "$@"; }}'
    script = f"{function}\n{command} -o json </dev/null"
    done = subprocess.run(["sh", "-ec", script], capture_output=True, text=True, timeout=300,
                          check=False)
    assert done.returncode == 0 and "{" in done.stdout, f"the printed command: {done}"
    said, _ = json.JSONDecoder().raw_decode(done.stdout[done.stdout.index("{"):])
    # The other node and a pod there, in each family and two sizes; a Service; DNS.
    assert ((said["passed"] - weft.ask(cluster.nodes[0], "test")["passed"], said["not_tested"]) ==
            (4 * families + 2, 0)), f"checks of pods in {said}"
    assert len(cluster.get("pods", "-n", "weft")["items"]) == 2, "pods of Weft afterwards"
    said = weft.ask(cluster.nodes[0], "test", "--pods")
    assert said["not_tested"] == 2, f"what a node cannot test by itself, in {said}"
