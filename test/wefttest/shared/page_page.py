# SPDX-License-Identifier: Apache-2.0
"""What other tests share with test/system/page/test_page.py."""

import os

WIRE_MAX = 150_000


def keep_shot(browser, name):
    if directory := os.environ.get("WEFT_SHOTS"):
        with open(os.path.join(directory, f"{name}.png"), "wb") as f:
            f.write(browser.screenshot())


def must_have_stayed_at(browser, url):
    assert [asked for asked in browser.urls if not asked.startswith(url)] == [], "requests"
    assert browser.errors == [], "errors in the browser"
    browser.urls.clear()
