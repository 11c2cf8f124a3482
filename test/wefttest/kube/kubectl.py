# SPDX-License-Identifier: Apache-2.0
"""kubectl as a person runs it, from the control plane's network, as admin unless told otherwise."""

import json
import os
import subprocess

from wefttest import Deadline, RigError
from wefttest import place as space
from wefttest.kube import cache


def place(kube, user="admin"):
    """Where its arguments are all that is missing. Its caches go where the cluster's files are,
    and away with them."""
    found = space.Place()
    found.name = "kubectl"
    found.enter = ("nsenter", "-t", str(kube.control.init), "-n", "--",
                   cache.program("kubectl"), f"--kubeconfig={kube.pki.path(user + '.conf')}",
                   f"--cache-dir={kube.path('kubectl')}")
    return found


def command(kube):
    """For a shell; its arguments come behind."""
    return place(kube).enter


def popen(kube, *argv):
    return place(kube).popen(*argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)


class Watch:
    """The objects of `kubectl get ... --watch` by name, to wait for what `kubectl wait` cannot."""

    def __init__(self, kube, *argv):
        self.kube, self.argv, self.restarts = kube, argv, 0
        self.begin()

    def begin(self):
        self.process = popen(self.kube, "get", *self.argv, "-o", "json", "--watch",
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
        deadline = Deadline(seconds)
        while True:
            fd = self.process.stdout.fileno()
            value = condition(list(self.objects.values()))
            if value and (self.restarts or not self.objects):  # the watch may still be listing
                value = condition(self.kube.get(*self.argv)["items"])
            if value:
                return value
            if not deadline.wait_readable(fd):
                raise RigError(f"{what}: not within {seconds} s ({value})")
            data = os.read(fd, 1 << 20)
            if not data:  # the API server ends a watch that reads too slowly
                self.restarts += 1
                self.__exit__()
                if deadline.is_over():
                    raise RigError(f"{what}: watching {' '.join(self.argv)} ended")
                self.begin()
            self.buffer += data.decode()
            self.take()
