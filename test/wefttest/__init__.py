# SPDX-License-Identifier: Apache-2.0
"""What Weft's Python tests are built from. test/README.md shows how to write one.

    Cluster  hosts on a network of their own, which can be cut and healed     cluster.py
    Host     a machine on which commands run; a cluster calls them its nodes  host.py
    Agent    the weftd of a host                                              agent.py
    Pod      a network namespace, attached by the real CNI program            pod.py
    traffic  pings, connections and streams between all of these              traffic.py
    policies network policies, written short                                  policies.py

The other modules and the subpackages each serve one subject. Only fixtures.py and runner/ need
pytest, so deploy/try and the benchmarks work without it.
"""

from wefttest.agent import Agent
from wefttest.cluster import Cluster
from wefttest.context import SOURCE, Skip, build_directory, is_long, is_sanitized, random_seed, step
from wefttest.host import Host
from wefttest.pod import Pod
from wefttest.wait import Deadline, NotYet, RigError, wait_until

__all__ = ["SOURCE", "Agent", "Cluster", "Deadline", "Host", "NotYet", "Pod", "RigError", "Skip",
           "build_directory", "is_long", "is_sanitized", "random_seed", "step", "wait_until"]
