# SPDX-License-Identifier: Apache-2.0
"""Reads the tables of weftctl and weftd from their help, for the manual pages and docs/reference.

Each program is given as the words of the command that runs it."""

import re
import subprocess

# They have no variable, or none that belongs into a file.
NOT_SETTINGS = ("help", "version", "reset", "conf")


def output(*command):
    return subprocess.run(command, check=True, text=True, stdout=subprocess.PIPE).stdout


def parts(text):
    """The paragraphs. Indented lines are tables or commands, and are parts of their own."""
    for paragraph in text.strip("\n").split("\n\n"):
        yield from re.findall(r"(?m)(?:^ .*\n)+|(?:^[^ ].*\n)+", paragraph + "\n")


def offers(weftctl, *words):
    """Word and description of what may follow: agent/cli/main.c."""
    lines = output(*weftctl, "--complete", *words).splitlines()
    return [line.split("\t") for line in lines if "\t" in line]


def verbs(weftctl):
    """Name, usage, summary as a sentence, and the text."""
    summaries = {}
    for first, summary in offers(weftctl, "help", ""):
        seconds = offers(weftctl, "help", first, "")
        if summary not in (text for _, text in seconds):  # else it is no verb by itself
            summaries[first] = summary
        summaries.update((f"{first} {second}", text) for second, text in seconds)
    for name, summary in summaries.items():
        usage, text = output(*weftctl, "help", *name.split()).split("\n\n", 1)
        usage = " ".join(usage.split()[2:]).replace(" [-o json] [--socket PATH]", "")
        sentence = summary[0].upper() + summary[1:] + ("" if summary[-1] == "?" else ".")
        yield name, usage, sentence, text


def options(weftctl):
    """Usage and text of the options that every verb has."""
    return re.findall(r"(?m)^  (-\S+(?: \S+)?)  +(.*)", output(*weftctl, "help"))


def flags(weftd):
    """Name, the rest of the usage, and the text."""
    pattern = r"(?m)^  --([a-z0-9-]+)(\[\S+| [^\s]+)? +(.*(?:\n {4}.*)*)"
    for name, value, text in re.findall(pattern, output(*weftd, "--help")):
        yield name, value, " ".join(text.split())


def variables(weftd):
    """Name, the form of its value, and the text."""
    for name, value, text in flags(weftd):
        if name not in NOT_SETTINGS:
            yield "WEFT_" + name.upper().replace("-", "_"), value.strip(), text
