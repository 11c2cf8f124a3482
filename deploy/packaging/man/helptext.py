# SPDX-License-Identifier: Apache-2.0
"""Reads the tables of weftctl and weftd from their help, for the manual pages and docs/reference.

Each program is given as the words of the command that runs it."""

import re
import subprocess

# These flags cannot be set in weftd.conf.
NOT_SETTINGS = ("help", "version", "reset", "conf")


def output(*command):
    return subprocess.run(command, check=True, text=True, stdout=subprocess.PIPE).stdout


def parts(text):
    """Splits a help text into paragraphs. A run of indented lines is a separate part."""
    for paragraph in text.strip("\n").split("\n\n"):
        yield from re.findall(r"(?m)(?:^ .*\n)+|(?:^[^ ].*\n)+", paragraph + "\n")


def offers(weftctl, *words):
    """Returns the completions after `words`, as (word, description); see agent/cli/main.c."""
    lines = output(*weftctl, "--complete", *words).splitlines()
    return [line.split("\t") for line in lines if "\t" in line]


def verbs(weftctl):
    """Yields each command's name, usage, summary (as a sentence) and help text."""
    summaries = {}
    for first, summary in offers(weftctl, "help", ""):
        seconds = offers(weftctl, "help", first, "")
        if summary not in (text for _, text in seconds):  # otherwise `first` is only a group
            summaries[first] = summary
        summaries.update((f"{first} {second}", text) for second, text in seconds)
    for name, summary in summaries.items():
        usage, text = output(*weftctl, "help", *name.split()).split("\n\n", 1)
        usage = " ".join(usage.split()[2:]).replace(" [-o json] [--socket PATH]", "")
        sentence = summary[0].upper() + summary[1:] + "."
        yield name, usage, sentence, text


def options(weftctl):
    """Returns the usage and description of each option that all commands accept."""
    return re.findall(r"(?m)^  (-\S+(?: \S+)?)  +(.*)", output(*weftctl, "help", "--all"))


def flags(weftd):
    """Yields each flag's name, value placeholder and description."""
    pattern = r"(?m)^  --([a-z0-9-]+)(\[\S+| [^\s]+)? +(.*(?:\n {4}.*)*)"
    for name, value, text in re.findall(pattern, output(*weftd, "--help")):
        yield name, value, " ".join(text.split())


def variable(flag):
    return "WEFT_" + flag.upper().replace("-", "_")


def variables(weftd):
    """Yields each variable's name, value placeholder and description."""
    for name, value, text in flags(weftd):
        if name not in NOT_SETTINGS:
            yield variable(name), value.strip(), text
