# SPDX-License-Identifier: Apache-2.0
"""What `ninja install` brings besides the programs: completion in the real shells, and the manual
pages in the real man."""

import os
import pty
import re
import shutil
import subprocess

import pytest

from wefttest import Deadline, build_directory
from wefttest.cni.canned import KUBE, NODE, PLAIN
from wefttest.cni.fakeagent import FakeAgent, answers

pytestmark = [pytest.mark.root, pytest.mark.ci, pytest.mark.cores(0.5)]

WAIT_S = 60
PEERS = [{"name": "alpha"}, {"name": "beta.example"}, {"name": "gone", "state": "left"},
         {"name": "evil$(reboot)"}, {"name": "--yes"}]


class Installation:
    """The installed files below `home`, and the environment of somebody who uses them."""

    def __init__(self, home):
        self.home = home
        (home / "logs").mkdir()
        self.meson("install", "--no-rebuild", "--destdir", home / "root")
        path = [str(self.find(f"bin/{name}").parent) for name in ("weftctl", "weftd")]
        self.env = {"PATH": ":".join([*path, os.environ["PATH"]]), "HOME": str(home),
                    "TERM": "dumb", "WEFT_SOCKET": f"{home}/agent"}

    def meson(self, *words):
        """With a log of its own: the build's must keep what its owner has really installed."""
        subprocess.run(["unshare", "--mount", "sh", "-c",
                        'mount --bind "$0" meson-logs && exec meson "$@"', self.home / "logs",
                        *words], cwd=build_directory(), check=True, stdout=subprocess.DEVNULL)

    def files(self):
        return [path for path in (self.home / "root").rglob("*") if not path.is_dir()]

    def find(self, end):
        found, = (path for path in self.files() if str(path).endswith(end))
        return found

    def run(self, *command):
        done = subprocess.run(command, env=self.env, cwd=self.home, capture_output=True, text=True,
                              timeout=WAIT_S)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    made = Installation(tmp_path_factory.mktemp("home"))
    (made.home / "some-policies.yaml").touch()
    with FakeAgent(made.env["WEFT_SOCKET"],
                   answers(status={**NODE, "peers": PEERS, "pods": [PLAIN, KUBE]})):
        yield made


def skip_without(program):
    if not shutil.which(program):
        pytest.skip(f"{program} is not installed")


@pytest.mark.parametrize("line, offers", [
    ("lead", "leader"),
    ("leader ", "move"),
    ("help policy l", "list learn"),
    ("help forget ", ""),
    ("forget ", "alpha beta.example"),  # but no dangerous name
    ("-o json leader --yes move b", "beta.example"),
    ("trace alpha ", "alpha beta.example default/web-1"),
    ("trace alpha alpha ", ""),
    ("forget alpha ", ""),
    ("token --t", "--ttl"),
    ("pods --s", "--socket"),
    ("policy apply ", ":files"),
    ("--socket /nowhere forget ", ""),
    ("frobnicate ", "")])
def test_weftctl_offers(installed, line, offers):
    text = installed.run("weftctl", "--complete", *line.split(" "))
    assert [offer.split("\t")[0] for offer in text.splitlines()] == offers.split()


TYPED = {"weftctl stat": "weftctl status",
         "weftctl leader m": "weftctl leader move",
         "weftctl forget b": "weftctl forget beta.example",
         "weftctl --socket=agent forget --y": "weftctl --socket=agent forget --yes",
         "weftctl who def": "weftctl who default/web-1",
         "weftctl policy apply some": "weftctl policy apply some-policies.yaml",
         "weftd --node-i": "weftd --node-ip",
         "weftd --secret-file some": "weftd --secret-file some-policies.yaml"}


def read_until(terminal, pattern):
    text = ""
    while not (found := re.search(pattern, text)):
        assert Deadline(WAIT_S).wait_readable(terminal), f"the shell has only said {text!r}"
        text += os.read(terminal, 4096).decode(errors="replace")
    return found


def press_tab(installed, command, setup):
    """Yields what Tab makes of each line: Ctrl-A then puts a printf before it."""
    ours, theirs = pty.openpty()
    with subprocess.Popen(["setsid", "--ctty", *command], env=installed.env, cwd=installed.home,
                          stdin=theirs, stdout=theirs, stderr=theirs) as shell:
        os.close(theirs)
        try:
            os.write(ours, f"{setup}; PS1=$((6 * 7))'> '\n".encode())
            read_until(ours, "42> ")
            for line in TYPED:
                os.write(ours, f"{line}\t\x01printf '{{%s}}' \n".encode())
                words = read_until(ours, r"(?s)((?:{[^%{}]+})+).*42> ")[1]
                yield words[1:-1].replace("}{", " ")
        finally:
            shell.kill()
            os.close(ours)


def complete_in_bash(installed):
    installed.find("/bash-completion/completions/weftd")
    script = installed.find("/bash-completion/completions/weftctl")
    return press_tab(installed, ["bash", "--norc", "-i"], f". {script}")


def complete_in_zsh(installed):
    functions = installed.find("/zsh/site-functions/_weft").parent
    return press_tab(installed, ["zsh", "-f", "-i"],
                     f"bindkey -e; fpath+=({functions}); autoload compinit; compinit -u -D")


def complete_in_fish(installed):
    files = installed.find("/fish/vendor_completions.d/weftctl.fish").parent
    text = installed.run("fish", "-c", f"set -p fish_complete_path {files}; "
                         "for line in $argv; complete -C $line; end", *TYPED)
    return (line.rsplit(" ", 1)[0] + " " + offer.split("\t")[0]
            for line, offer in zip(TYPED, text.splitlines()))


SHELLS = {"bash": complete_in_bash, "zsh": complete_in_zsh, "fish": complete_in_fish}


@pytest.mark.parametrize("shell", SHELLS)
def test_shell_completes(installed, shell):
    skip_without(shell)
    assert list(SHELLS[shell](installed)) == list(TYPED.values())


def words_of(text):
    return " ".join(text.split()).lower()


def read_page(installed, name):
    skip_without("man")
    return words_of(installed.run("env", "MANWIDTH=2000", "man", "--warnings", "-l",
                                  installed.find(f"/man/man{name[-1]}/{name}")))


def test_weftctl_page_has_the_help_of_each_verb(installed):
    page = read_page(installed, "weftctl.8")
    verbs = re.findall(r"(?m)^  ([a-z]+(?: [a-z]+)?)(?: +[A-Z[]|  |$)",
                       installed.run("weftctl", "help", "--all"))
    assert len(verbs) > 20
    for verb in set(verbs) - {"help"}:
        assert words_of(installed.run("weftctl", "help", *verb.split()).split("\n\n", 1)[1]) in page


def test_weftd_page_has_the_help_of_each_flag(installed):
    page = read_page(installed, "weftd.8")
    flags = re.findall(r"(?m)^  (--.*(?:\n {4}.*)*)", installed.run("weftd", "--help"))
    assert len(flags) > 40
    assert [flag for flag in flags if words_of(flag) not in page] == []


def test_settings_page_has_each_variable(installed):
    page = read_page(installed, "weftd.conf.5")
    variables = re.findall(r"(?m)^#(WEFT_\w+=)", installed.find("/etc/weft/weftd.conf").read_text())
    assert variables
    assert [name for name in variables if name.lower() not in page] == []


def test_uninstall_leaves_only_the_settings(tmp_path):
    installed = Installation(tmp_path)
    installed.meson("--internal", "uninstall")
    assert installed.files() == [tmp_path / "root/etc/weft/weftd.conf"]
