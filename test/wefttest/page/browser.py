# SPDX-License-Identifier: Apache-2.0
"""Drives one headless Chromium through its DevTools pipe, and notes all that it asks for."""

import base64
import fcntl
import json
import os
import select
import shutil
import signal
import subprocess
import tempfile

from wefttest import NotYet, RigError, Skip, wait_until
from wefttest.place import child_of

ANSWER_S = 120
WIRE_MAX = 150_000  # bytes that one visit of the page may cost
DESKTOP, PHONE = (1440, 960), (390, 844)
KEY_CODES = {"Tab": 9, "Enter": 13, "Escape": 27}
FLAGS = ("--headless", "--no-sandbox", "--disable-gpu", "--no-zygote", "--hide-scrollbars",
         "--remote-debugging-pipe", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-extensions", "--no-proxy-server",
         "--disable-dev-shm-usage", "--disable-crash-reporter")
# Chromium's crash handlers leave its process group, and end only some time after it. A namespace of
# processes ends with its first one.
ENCLOSED = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc")


def need_chromium():
    if not shutil.which("chromium"):
        raise Skip("chromium is not installed: run deploy/packaging/install-packages page once")


class Browser:
    """Use as a context manager."""

    def __enter__(self):
        self.urls, self.errors, self.answers, self.received = [], [], [], 0
        self.number, self.unread, self.session = 0, b"", None
        self.home = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        (reads, self.output), (self.input, writes) = os.pipe(), os.pipe()

        def as_3_and_4():
            for place, fd in enumerate([fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 5)
                                        for fd in (reads, writes)], 3):
                os.dup2(fd, place)
        self.process = subprocess.Popen(
            [*ENCLOSED, "chromium", *FLAGS, f"--user-data-dir={self.home.name}", "about:blank"],
            env={"PATH": os.defpath, "HOME": self.home.name, "TMPDIR": self.home.name},
            close_fds=False, preexec_fn=as_3_and_4, start_new_session=True,
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        os.close(reads)
        os.close(writes)
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target,
                                 flatten=True)["sessionId"]
        for domain in ("Network", "Runtime", "Log"):
            self.call(f"{domain}.enable")
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            os.kill(child_of(self.process.pid), signal.SIGKILL)
        self.process.wait()
        os.close(self.input)
        os.close(self.output)
        self.home.cleanup()

    def read_message(self):
        while b"\0" not in self.unread:
            ready = select.select([self.input], [], [], ANSWER_S)[0]
            if not ready or not (more := os.read(self.input, 1 << 20)):
                raise RigError("Chromium does not answer")
            self.unread += more
        message, self.unread = self.unread.split(b"\0", 1)
        return json.loads(message)

    def note(self, method, facts):
        if method == "Network.requestWillBeSent":
            self.urls.append(facts["request"]["url"])
        elif method == "Network.responseReceivedExtraInfo":
            self.answers.append(facts["statusCode"])
        elif method == "Network.loadingFinished":
            self.received += facts["encodedDataLength"]
        elif method == "Runtime.exceptionThrown":
            self.errors.append(json.dumps(facts["exceptionDetails"]))
        elif method == "Log.entryAdded" and facts["entry"]["source"] == "security":
            self.errors.append(facts["entry"]["text"])

    def call(self, method, **params):
        self.number += 1
        message = {"id": self.number, "method": method, "params": params}
        message |= {"sessionId": self.session} if self.session else {}
        os.write(self.output, json.dumps(message).encode() + b"\0")
        while (answer := self.read_message()).get("id") != self.number:
            self.note(answer.get("method"), answer.get("params"))
        if "error" in answer:
            raise RigError(f"Chromium: {method}: {answer['error']}")
        return answer["result"]

    def value(self, expression):
        done = self.call("Runtime.evaluate", expression=expression, returnByValue=True,
                         awaitPromise=True)
        if "exceptionDetails" in done:
            raise RigError(f"Chromium: {expression[:100]}: {done['result'].get('description')}")
        return done["result"].get("value")

    def text(self, selector):
        return self.value(f"document.querySelector({json.dumps(selector)})?.innerText") or ""

    def wait_text(self, selector, words, seconds=60):
        def shown():
            text = self.text(selector)
            return text if words in text else NotYet(f"{text!r} {self.text('#lost')}")
        return wait_until(shown, seconds, f"'{words}' in {selector}", poll_s=0.5)

    def screen(self, size=DESKTOP, scheme="light"):
        self.call("Emulation.setDeviceMetricsOverride", width=size[0], height=size[1],
                  deviceScaleFactor=2 if size == PHONE else 1, mobile=size == PHONE)
        self.call("Emulation.setEmulatedMedia",
                  features=[{"name": "prefers-color-scheme", "value": scheme}])

    def open(self, url):
        self.call("Page.navigate", url=url)
        self.wait_text("#where", "seen from")

    def press(self, *keys):
        for key in keys:
            for kind in ("keyDown", "keyUp"):
                self.call("Input.dispatchKeyEvent", type=kind, key=key,
                          windowsVirtualKeyCode=KEY_CODES.get(key, 0))

    def click(self, selector):
        box = self.value(f"document.querySelector('{selector}').getBoundingClientRect().toJSON()")
        for kind in ("mousePressed", "mouseReleased"):
            self.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1,
                      x=box["x"] + box["width"] / 2, y=box["y"] + box["height"] / 2)

    def screenshot(self, height=None):
        """Of the whole page, or of its top, as PNG."""
        box = self.value("document.body.getBoundingClientRect().toJSON()")
        shot = self.call("Page.captureScreenshot", captureBeyondViewport=True, clip={
            "x": 0, "y": 0, "width": box["width"], "height": height or box["height"],
            "scale": 1})
        return base64.b64decode(shot["data"])

    def save_screenshot(self, name):
        """For a person: WEFT_SHOTS=DIR keeps them."""
        if directory := os.environ.get("WEFT_SHOTS"):
            with open(os.path.join(directory, f"{name}.png"), "wb") as f:
                f.write(self.screenshot())

    def assert_stayed_at(self, url):
        """Since the last call the page has asked no other site, and has had no error."""
        assert [asked for asked in self.urls if not asked.startswith(url)] == []
        assert self.errors == []
        self.urls.clear()
