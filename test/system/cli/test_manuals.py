# SPDX-License-Identifier: Apache-2.0
"""What `ninja install` brings besides the programs: completion in the real shells, and the manual
pages in the real man. Without zsh, fish or man it runs the other cases, and counts as skipped."""

import os
import pty
import re
import select
import shutil
import subprocess
import tempfile

import pytest

from wefttest.cni import cases
from wefttest.cni.canned import KUBE, NODE, PLAIN
from wefttest.cni.cases import contains, equal, table
from wefttest.cni.fakeagent import FakeAgent, answers

pytestmark = [pytest.mark.root, pytest.mark.ci, pytest.mark.cores(0.25)]

BUILD = cases.builds("WEFT_BUILD")[0]
WAIT_S = 60
PEERS = [{"name": "alpha"}, {"name": "beta.example"}, {"name": "gone", "state": "left"},
         {"name": "evil$(reboot)"}, {"name": "--stolen"}]
tmp = None
env = {}


def here(*programs):
    """Rows for those that are installed."""
    for program in programs:
        if shutil.which(program):
            yield program, program
        else:
            cases.LACKING.append(program)


def output(*command):
    done = subprocess.run(command, env=env, cwd=tmp, capture_output=True, text=True,
                          timeout=WAIT_S)
    equal((done.returncode, done.stderr), (0, ""), f"the end of {command}")
    return done.stdout


def meson(*words):
    """With a log of its own: the build's must keep what its owner has really installed."""
    subprocess.run(["unshare", "--mount", "sh", "-c",
                    'mount --bind "$0" meson-logs && exec meson "$@"', f"{tmp}/logs", *words],
                   cwd=BUILD, check=True, stdout=subprocess.DEVNULL)


def installed(end):
    found = [os.path.join(directory, name) for directory, _, names in os.walk(f"{tmp}/root")
             for name in names if os.path.join(directory, name).endswith(end)]
    equal(len(found), 1, f"the number of installed files {end}")
    return found[0]


def offers(*words):
    return [line.split("\t")[0] for line in output("weftctl", "--complete", *words).splitlines()]


@table([("a verb", ["lead"], ["leader"]),
        ("a second word", ["leader", ""], ["move"]),
        ("after help", ["help", "policy", "l"], ["list", "load"]),
        ("no argument after help", ["help", "forget", ""], []),
        ("nodes, but no dangerous name", ["forget", ""], ["alpha", "beta.example"]),
        ("past options", ["-o", "json", "leader", "--yes", "move", "b"], ["beta.example"]),
        ("nodes and pods", ["trace", "alpha", ""], ["alpha", "beta.example", "default/web-1"]),
        ("a port", ["trace", "alpha", "alpha", ""], []),
        ("one word too many", ["forget", "alpha", ""], []),
        ("the verb's options", ["forget", "--s"], ["--stolen", "--socket"]),
        ("no other verb's", ["pods", "--s"], ["--socket"]),
        ("a file", ["policy", "load", ""], [":files"]),
        ("no agent", ["--socket", "/nowhere", "forget", ""], []),
        ("no verb", ["frobnicate", ""], [])])
def test_weftctl_offers(words, wanted):
    equal(offers(*words), wanted, "the offers")


TYPED = {"weftctl stat": "weftctl status",
         "weftctl leader m": "weftctl leader move",
         "weftctl forget b": "weftctl forget beta.example",
         "weftctl --socket=agent forget --sto": "weftctl --socket=agent forget --stolen",
         "weftctl who def": "weftctl who default/web-1",
         "weftctl policy load some": "weftctl policy load some-policies.yaml",
         "weftd --node-i": "weftd --node-ip",
         "weftd --secret-file some": "weftd --secret-file some-policies.yaml"}


def read_until(terminal, pattern):
    text = ""
    while not (found := re.search(pattern, text)):
        if not select.select([terminal], [], [], WAIT_S)[0]:
            raise AssertionError(f"the shell has only said {text!r}")
        text += os.read(terminal, 4096).decode(errors="replace")
    return found


def press_tab(command, setup):
    """Yields what Tab makes of each line: Ctrl-A then puts a printf before it."""
    ours, theirs = pty.openpty()
    with subprocess.Popen(["setsid", "--ctty", *command], env=env, cwd=tmp, stdin=theirs,
                          stdout=theirs, stderr=theirs) as shell:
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


def completed_by(shell):
    if shell == "bash":
        installed("/bash-completion/completions/weftd")
        return press_tab(["bash", "--norc", "-i"],
                         f". {installed('/bash-completion/completions/weftctl')}")
    if shell == "zsh":
        functions = os.path.dirname(installed("/zsh/site-functions/_weft"))
        return press_tab(["zsh", "-f", "-i"], f"bindkey -e; fpath+=({functions}); "
                                              "autoload compinit; compinit -u -D")
    files = os.path.dirname(installed("/fish/vendor_completions.d/weftctl.fish"))
    text = output("fish", "-c", f"set -p fish_complete_path {files}; "
                  "for line in $argv; complete -C $line; end", *TYPED)
    return (line.rsplit(" ", 1)[0] + " " + offer.split("\t")[0]
            for line, offer in zip(TYPED, text.splitlines()))


@table(here("bash", "zsh", "fish"))
def test_a_shell_completes(shell):
    equal(list(completed_by(shell)), list(TYPED.values()), "the lines")


def words_of(text):
    return " ".join(text.split()).lower()


@table(here("man"))
def test_the_pages_say_what_help_says(man):
    pages = {name: words_of(output("env", "MANWIDTH=2000", man, "--warnings", "-l",
                                   installed(f"/man/man{name[-1]}/{name}")))
             for name in ("weftctl.8", "weftd.8", "weftd.conf.5")}
    verbs = re.findall(r"(?m)^  ([a-z]+(?: [a-z]+)?)(?: +[A-Z[]|  |$)", output("weftctl", "help"))
    flags = re.findall(r"(?m)^  (--.*(?:\n {4}.*)*)", output("weftd", "--help"))
    equal((len(verbs) > 20, len(flags) > 40), (True, True), "enough verbs and flags")
    for verb in set(verbs) - {"help"}:
        text = output("weftctl", "help", *verb.split()).split("\n\n", 1)[1]
        contains(pages["weftctl.8"], words_of(text), "weftctl(8)")
    for flag in flags:
        contains(pages["weftd.8"], words_of(flag), "weftd(8)")
    with open(installed("/etc/weft/weftd.conf"), encoding="utf-8") as file:
        for variable in re.findall(r"(?m)^#(WEFT_\w+=)", file.read()):
            contains(pages["weftd.conf.5"], variable.lower(), "weftd.conf(5)")


def test_uninstall_leaves_only_the_settings():
    meson("--internal", "uninstall")
    equal(installed(""), f"{tmp}/root/etc/weft/weftd.conf", "the file that is left")


@pytest.fixture(scope="module", autouse=True)
def surroundings():
    global name, path, tmp
    with tempfile.TemporaryDirectory(prefix="weft-s-") as tmp:
        os.mkdir(f"{tmp}/logs")
        os.mknod(f"{tmp}/some-policies.yaml")
        meson("install", "--no-rebuild", "--destdir", f"{tmp}/root")
        path = [os.path.dirname(installed(f"bin/{name}")) for name in ("weftctl", "weftd")]
        env.update(PATH=":".join([*path, os.environ["PATH"]]), HOME=tmp, TERM="dumb",
                   WEFT_SOCKET=f"{tmp}/agent")
        with FakeAgent(env["WEFT_SOCKET"],
                       answers(status={**NODE, "peers": PEERS, "pods": [PLAIN, KUBE]})):
            yield
