# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/leader/test_etcd_move.py."""


from wefttest import NotYet, step, wait_until

FULL = "database space exceeded"


def status_of(node):
    return str(node.agent.status())


def wait_status(node, words, shown=True):
    wait_until(lambda: (words in (text := status_of(node))) == shown or NotYet(text), 30,
               f"'{words}' in the status of {node.name}: {shown}")


def wait_move(leader, words):
    def attempt():
        done = leader.run("weftctl", "leader", "move", "store:etcd", check=False)
        said = " ".join((done.stdout + done.stderr).split())
        return said if words in said else NotYet(said)
    step(wait_until(attempt, 30, f"the move to say '{words}'", poll_s=0.5))


def fill(etcd):
    etcd.restart_all("--quota-backend-bytes", 1)


def make_room(etcd):
    etcd.restart_all()
    etcd.ctl("alarm", "disarm")
