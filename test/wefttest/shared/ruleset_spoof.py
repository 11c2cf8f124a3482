# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/ruleset/test_spoof.py."""

import json
import subprocess

from wefttest import traffic

COUNT = 500
PORT = 7100


class Listener:
    """Counts frames with the token, and those for the given addresses, while it is open."""

    def __init__(self, place, interface, *addresses):
        self.process = place.popen(*traffic.python("spoof"), "listen", interface, *addresses,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        traffic.wait_line(self.process, 30, f"listener in {place.name}")

    def end(self):
        self.process.stdin.close()
        counts = json.loads(traffic.wait_line(self.process, 30, "listener"))
        traffic.stop(self.process)
        return counts


def spoof(place, *arguments):
    place.run(*traffic.python("spoof"), *arguments)
