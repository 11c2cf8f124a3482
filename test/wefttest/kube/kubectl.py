# SPDX-License-Identifier: Apache-2.0
"""kubectl as a person runs it, from the control plane's network, as admin unless told otherwise."""

import json
import os
import re
import subprocess

from wefttest import Deadline, RigError
from wefttest import place as space
from wefttest.kube import cache


def place(cluster, user):
    """Where its arguments are all that is missing. Its caches go where the cluster's files are,
    and away with them."""
    found = space.Place()
    found.name = "kubectl"
    found.enter = ("nsenter", "-t", str(cluster.control.init), "-n", "--",
                   cache.program("kubectl"), f"--kubeconfig={cluster.pki.path(user + '.conf')}",
                   f"--cache-dir={cluster.path('kubectl')}")
    return found


def command(cluster):
    """For a shell; its arguments come behind."""
    return place(cluster, "admin").enter


def run(cluster, argv, check=True, stdin=None, seconds=60, user="admin"):
    """The output; with check=False the CompletedProcess. kubectl counts its --timeout on the wall
    clock, so that number becomes a budget of ours (patience.py)."""
    argv = list(map(str, argv))
    for i, word in enumerate(argv):
        if found := re.fullmatch(r"--timeout=(\d+)s", word):
            seconds, argv[i] = int(found[1]), "--timeout=1h"
    return place(cluster, user).run(*argv, check=check, stdin=stdin, timeout_s=seconds + 10)


def dry_run(cluster, token, method, path, body=None, kind="json", api="api/v1"):
    """The API server's answer to the holder of a token; nothing is written."""
    data = ("-d", json.dumps(body), "-H", f"Content-Type: application/{kind}") if body else ()
    return json.loads(cluster.control.run(
        "curl", "-sS", "-m", "10", "--cacert", "/mnt/pki/ca.crt", "-X", method, *data,
        "-H", f"Authorization: Bearer {token}", f"{cluster.url}/{api}/{path}?dryRun=All"))


def popen(cluster, *argv):
    return place(cluster, "admin").popen(*argv, stdout=subprocess.PIPE,
                                         stderr=subprocess.DEVNULL)


class Watch:
    """The objects of `kubectl get ... --watch` by name, to wait for what `kubectl wait` cannot."""

    def __init__(self, cluster, *argv):
        self.cluster, self.argv, self.restarts = cluster, argv, 0
        self.begin()

    def begin(self):
        self.process = popen(self.cluster, "get", *self.argv, "-o", "json", "--watch",
                             "--output-watch-events")
        self.buffer, self.objects = "", {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.process.stdout.close()

    def take(self):
        """The events that are in the buffer whole."""
        decoder = json.JSONDecoder()
        while True:
            text = self.buffer.lstrip()
            try:
                event, end = decoder.raw_decode(text)
            except ValueError:
                self.buffer = text
                return
            self.buffer = text[end:]
            thing = event["object"]
            name = (thing["metadata"].get("namespace"), thing["metadata"]["name"])
            if event["type"] == "DELETED":
                self.objects.pop(name, None)
            else:
                self.objects[name] = thing

    def until(self, condition, seconds, what):
        """condition(objects) is asked after every event; what is not falsy is returned."""
        patience = Deadline(seconds)
        while True:
            fd = self.process.stdout.fileno()
            value = condition(list(self.objects.values()))
            if value and (self.restarts or not self.objects):  # the watch may still be listing
                value = condition(self.cluster.get(*self.argv)["items"])
            if value:
                return value
            if not patience.wait_readable(fd):
                raise RigError(f"{what}: not within {seconds} s ({value})")
            data = os.read(fd, 1 << 20)
            if not data:  # the API server ends a watch that reads too slowly
                self.restarts += 1
                self.__exit__()
                if patience.is_over():
                    raise RigError(f"{what}: watching {' '.join(self.argv)} ended")
                self.begin()
            self.buffer += data.decode()
            self.take()
