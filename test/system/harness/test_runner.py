# SPDX-License-Identifier: Apache-2.0
"""The plugin in wefttest/runner, on small test files made here. It must see failures, hangs and
leftovers, keep to the cores, and clean up after a killed run."""

import os
import re
import shutil
import signal
import subprocess
import sys
import textwrap

import pytest

from wefttest import SOURCE, build_directory, wait_until
from wefttest.cluster import leftovers
from wefttest.runner import record

pytestmark = pytest.mark.ci

IMPORTS = "import os, pathlib, signal, subprocess, pytest\nfrom wefttest import Cluster\n"
MAKE_NAMESPACE = """subprocess.run("ip netns add left-$WEFT_RUN_ID", shell=True, check=True)"""


class Checkout:
    """A tree with the real plugin and no tests but those that add() writes."""

    def __init__(self, top):
        self.top = top
        for name in ("test/wefttest", "deploy/packaging/weftbuild", "include"):
            shutil.copytree(f"{SOURCE}/{name}", top / name)
        (top / "docs/reference").mkdir(parents=True)
        for name in (".pytest.ini", "test/conftest.py", record.PAGE):
            shutil.copy(f"{SOURCE}/{name}", top / name)

    def add(self, name, text):
        path = self.top / "test" / f"{os.path.dirname(name) or 'some'}"
        path.mkdir(exist_ok=True)
        (path / f"test_{os.path.basename(name)}.py").write_text(IMPORTS + textwrap.dedent(text))

    def start(self, *arguments):
        """It ignores SIGINT, as a program does that a shell starts with "&"."""
        return subprocess.Popen([sys.executable, "-m", "pytest", *arguments], cwd=self.top,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_IGN))

    def run(self, *arguments):
        """The numbers of passed, failed and skipped tests. `said` then holds the output."""
        process = self.start(*arguments)
        self.said = process.communicate()[0]
        print(self.said)
        counts = re.fullmatch(r"(\d+) passed, (\d+) failed, (\d+) skipped",
                              self.said.splitlines()[-1])
        assert (process.returncode == 0) == (counts[2] == "0")
        return tuple(map(int, counts.groups()))


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    monkeypatch.setenv("WEFT_BUILD", build_directory())
    return Checkout(tmp_path)


@pytest.mark.parametrize("body, said", [
    pytest.param("print('a clue'); assert False", "a clue", id="fails"),
    pytest.param("os.system('echo another clue >&2'); assert False", "\nanother clue\n",
                 id="starts a program"),
    pytest.param("assert [1, 2] == [1, 3]", "At index 1 diff: 2 != 3", id="compares"),
    pytest.param("os.read(os.pipe()[0], 1)", "within 1 s", id="hangs"),
    pytest.param("os.kill(os.getpid(), signal.SIGKILL)", "SIGKILL", id="is killed"),
    pytest.param("subprocess.Popen(['setsid', 'tail', '-f', '/dev/null'])", "left behind",
                 id="leaves a process"),
    pytest.param(MAKE_NAMESPACE, "left behind: netns left-", id="leaves a namespace",
                 marks=pytest.mark.root),
])
def test_a_bad_test_fails_alone(checkout, body, said):
    limit = 1 if "within" in said else 60
    checkout.add("bad", f"@pytest.mark.time_limit({limit})\ndef test_bad(): {body}")
    checkout.add("good", "def test_good(): pass")
    assert checkout.run() == (1, 1, 0)
    assert said in checkout.said
    assert checkout.said.count("test_good.py") == 1, "a worker has written to the terminal"


def test_a_limit_does_not_count_the_time_in_which_the_machine_is_busy(checkout):
    checkout.add("slow", """
        @pytest.mark.time_limit(2)
        def test_slow():
            subprocess.run(["timeout", "6", "sh", "-c", "while :; do :; done"])
        """)
    assert checkout.run() == (1, 0, 0)


def test_skips_are_named_and_can_be_forbidden(checkout):
    checkout.add("some", "def test_good(): pass\ndef test_absent(): pytest.skip('no vxlan')")
    assert checkout.run() == (1, 0, 1)
    assert "test_absent: no vxlan" in checkout.said
    assert checkout.run("--no-skips") == (1, 1, 0)


def test_levels(checkout):
    checkout.add("one/tiers", """
        def test_gate(): pass
        @pytest.mark.sanitized
        def test_both(): pass
        @pytest.mark.ci
        def test_heavy(): pass
        @pytest.mark.slow
        def test_late(): pass
        @pytest.mark.search("soak")
        def test_endless(): pass
        """)
    checkout.add("two/other", "def test_other(): pass")
    for arguments, passed in (("", 3), ("--ci", 2), ("--release", 5),
                              ("--release test/one", 4), ("--search soak", 1), ("-k late", 1)):
        assert checkout.run(*arguments.split()) == (passed, 0, 0), arguments
    for arguments in ("-k misspelt", "--release -k endless", "--search soak test/two"):
        assert checkout.run(*arguments.split()) == (0, 1, 0), arguments


def test_a_story_brings_its_earlier_steps_and_goes_on_after_a_failure(checkout):
    checkout.add("story", """
        pytestmark = pytest.mark.story
        @pytest.fixture(scope="module", params=["red", "blue"])
        def done(): return []
        def test_first(done): done.append(1)
        def test_second(done): assert done == [1] and os.path.exists("repaired")
        def test_third(done): pass
        """)
    assert checkout.run("-k", "third and red") == (2, 1, 0)
    (checkout.top / "repaired").touch()
    assert checkout.run("--last-failed") == (2, 0, 0)


def test_files_with_one_mark_share_their_fixtures(checkout):
    for name in ("one", "two"):
        checkout.add(name, """
            @pytest.mark.shares("something")
            def test_uses(tmp_path_factory):
                pathlib.Path(f"used {os.getpid()} {id(tmp_path_factory)}").touch()
            """)
    assert checkout.run() == (2, 0, 0)
    assert len(list(checkout.top.glob("used *"))) == 1


def interrupt_release_check(checkout):
    """The first file has failed by then, although it would pass afterwards."""
    checkout.add("first/bad", "def test_bad(): assert os.path.exists('waits')")
    checkout.add("second/waits", """
        def test_waits():
            if not os.path.exists("waits"):
                pathlib.Path("waits").touch()
                signal.pause()
        """)
    process = checkout.start("--release", "--cores=1")
    wait_until((checkout.top / "waits").exists, 120, "the second file", [process])
    process.terminate()
    assert "run the same command again" in process.communicate()[0]


def test_a_release_check_resumes_and_writes_its_results(checkout):
    page = checkout.top / record.PAGE
    before = page.read_text()
    interrupt_release_check(checkout)
    assert checkout.run("--release", "--ignore=test/first") == (1, 0, 0)
    assert page.read_text() == before, "neither of these runs was a whole check"
    assert checkout.run("--release") == (1, 1, 0), "the failure still counts"
    for part in ("| `first` | 0 | 1 | 0 |", "- `test/first/test_bad.py::test_bad`"):
        assert part in page.read_text()
    assert checkout.run("--release") == (2, 0, 0), "a finished check is not resumed"
    assert "test_bad" not in page.read_text()
    assert page.read_text().endswith(before.partition(record.END)[2])


def test_a_release_check_begins_anew_if_a_test_has_changed(checkout):
    interrupt_release_check(checkout)
    checkout.add("first/bad", "def test_bad(): pass")
    assert checkout.run("--release") == (2, 0, 0)


def test_files_share_the_cores(checkout):
    """Two files of half a core each can only end together. The third notices any company."""
    os.mkfifo(checkout.top / "fifo")
    for name, mode in (("reads", "r"), ("writes", "w")):
        checkout.add(name, f"""
            @pytest.mark.cores(0.5)
            def test_meets():
                open("fifo", "{mode}").close()
                pathlib.Path("{name}").touch()
            """)
    checkout.add("alone", "def test_alone(): assert {'reads', 'writes'} <= set(os.listdir())")
    assert checkout.run("--cores=1") == (3, 0, 0)


@pytest.mark.root
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_an_ended_run_leaves_nothing(checkout, number):
    checkout.add("waits", f"""
        def test_waits():
            with Cluster(1) as cluster:
                {MAKE_NAMESPACE}
                pathlib.Path(f"ids {{cluster.id}} {{os.environ['WEFT_RUN_ID']}}").touch()
                signal.pause()
        """)
    process = checkout.start()
    found = wait_until(lambda: list(checkout.top.glob("ids *")), 120, "the cluster", [process])
    _, cluster_id, run_id = found[0].name.split()
    process.send_signal(number)
    said = process.communicate()[0]  # the guard holds this pipe until it has finished
    if number == signal.SIGTERM:
        assert "in test_waits" in said, "it does not say where the test was waiting"
        assert said.endswith("\n0 passed, 1 failed, 0 skipped\n")
    assert leftovers(cluster_id) == []
    assert not os.path.exists(f"/run/netns/left-{run_id}")
