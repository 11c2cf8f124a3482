# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/admin/test_restore.py."""

from pathlib import Path

FILE = "/tmp/saved"
RESTORE = ("ledger", "restore", FILE)


def save(node):
    node.run("weftctl", "ledger", "save", FILE)
    return Path(node.root(FILE)).read_bytes()


def give(node, saved):
    Path(node.root(FILE)).write_bytes(saved)
