# SPDX-License-Identifier: Apache-2.0
"""The manual's blocks of commands, for tests that type them as they stand.

    manual = Manual()
    machine.type(manual.take(INSTALL, "weftctl init"))
    manual.left(INSTALL)  -> the blocks of that page that nobody took

A block is named by its page and its first words, so a test notices when it goes or moves. A block
whose fence names a language, such as ```text, holds no commands.
"""

import os
import re

from wefttest import SOURCE

INSTALL, UNINSTALL = "docs/install/linux.md", "docs/operate/uninstall.md"
ENCRYPTION = "docs/guides/encryption.md"
FENCED = r"(?ms)^```(\w*)\n(.*?)^```$"


def blocks_of(page):
    with open(os.path.join(SOURCE, page), encoding="utf-8") as f:
        return [text for language, text in re.findall(FENCED, f.read()) if not language]


def file_of(page, words):
    """The one block with a language, such as ```yaml, whose text begins so."""
    with open(os.path.join(SOURCE, page), encoding="utf-8") as f:
        found, = [text for language, text in re.findall(FENCED, f.read())
                  if language and text.startswith(words)]
    return found


class Manual:
    def __init__(self):
        self.taken = set()

    def take(self, page, words):
        """The one block of that page whose text begins so."""
        found = [text for text in blocks_of(page) if text.startswith(words)]
        if len(found) != 1:
            raise LookupError(f"{page} has {len(found)} blocks that begin with '{words}': "
                              "the test that types it must know of the change")
        self.taken.add((page, found[0]))
        return found[0]

    def left(self, *pages):
        return [text for page in pages for text in blocks_of(page)
                if (page, text) not in self.taken]
