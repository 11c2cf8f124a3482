# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/pod/test_away.py."""

import json
import subprocess
import time

from wefttest import Pod, wait_until
from wefttest.layout import TOOLS
from wefttest.place import waits_in_poll
from wefttest.pod import CONFIG

NEWEST = {**CONFIG, "cniVersion": "1.1.0"}


class Call:
    """The CNI program, started and waiting for its stdin."""

    def __init__(self, pod, command, prefix=()):
        self.pod, self.command = pod, command
        self.process = pod.node.popen(*prefix, f"{TOOLS}/weft", env=pod.cni_env(command),
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def send(self, config=NEWEST):
        with self.process.stdin as stdin:
            stdin.write(json.dumps(config).encode())
        self.process.stdin, self.sent = None, time.monotonic()
        return self

    def wait_sent(self):
        wait_until(lambda: waits_in_poll(self.process), 20, f"{self.command} is sent",
                   [self.process])
        return self

    def end(self, code, words="", seconds=20):
        """Code 0 is success. The pod's address follows what the runtime would believe."""
        printed, _ = self.process.communicate(timeout=seconds)
        answer = json.loads(printed or "{}")
        what = f"{self.command} of {self.pod.name}, which printed {answer}"
        assert (self.process.returncode != 0, answer.get("code", 0)) == (code != 0, code), what
        assert words in printed.decode(), f"{what}: should say '{words}'"
        if code == 0 and self.command == "ADD":
            self.pod.result, self.pod.address = answer, answer["ips"][0]["address"].split("/")[0]
        if code == 0 and self.command == "DEL":
            self.pod.address = None


def make_pods(node, stem, count):
    names = [f"{stem}-{number}" for number in range(count)]
    node.ip("\n".join(f"netns add {name}" for name in names))
    node.pods.update((name, Pod(node, name)) for name in names)
    return [node.pods[name] for name in names]
