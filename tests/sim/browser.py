#!/usr/bin/env python3
"""Drives headless Chromium through the DevTools protocol. As a program, takes a screenshot of a page.

    with Browser() as browser:
        browser.open("report.html")
        browser.click("#compare")
        png = browser.screenshot()
"""
import argparse
import base64
import json
import os
import pathlib
import select
import shutil
import signal
import subprocess
import sys
import tempfile

FLAGS = ["--headless", "--remote-debugging-pipe", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
         "--disable-background-networking", "--disable-component-update", "--disable-dev-shm-usage",
         "--disable-lcd-text"]
HUNG_SECONDS = 120

# Returns a position at which the mouse hits an element that matches the selector, or null.
FIND_TARGET = """(selector) => {
  for (const element of document.querySelectorAll(selector)) {
    (element.closest("svg")?.parentNode.parentNode ?? element).scrollIntoView({block: "nearest"});
    const box = element.getBoundingClientRect();
    const x = Math.round(box.x + box.width / 2), y = Math.round(box.y + box.height / 2);
    if (element.contains(document.elementFromPoint(x, y))) return {x, y};
  }
  return null;
}"""


class Browser:
    """One tab. `errors` collects its exceptions and console messages, `requests` the addresses that it asks for."""

    def __init__(self):
        program = shutil.which("chromium") or shutil.which("chromium-browser")
        if not program:
            sys.exit("chromium is not installed: run script/bootstrap test")
        self.errors, self.requests = [], []
        self._received, self._last_id, self._session, self._loaded = b"", 0, {}, False
        self._profile = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        self._log = pathlib.Path(self._profile.name, "stderr")
        flags = [*FLAGS, f"--user-data-dir={self._profile.name}"]
        if os.geteuid() == 0:
            flags.append("--no-sandbox")  # Chromium's sandbox refuses to run as root
        # Chromium reads commands from descriptor 3 and answers on descriptor 4. A zero byte ends each message.
        with self._log.open("w") as log:
            self._process = subprocess.Popen(["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >&2', "sh", program, *flags],
                                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                                             env={**os.environ, "TMPDIR": self._profile.name}, start_new_session=True)
        tab = self.call("Target.createTarget", url="about:blank")
        self._session = self.call("Target.attachToTarget", **tab, flatten=True)
        for domain in ("Page", "Runtime", "Log", "Network"):
            self.call(f"{domain}.enable")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()
        self._profile.cleanup()

    def _receive(self):
        while b"\0" not in self._received:
            pipe = self._process.stdout.fileno()
            more = select.select([pipe], [], [], HUNG_SECONDS)[0] and os.read(pipe, 1 << 20)
            if not more:
                raise RuntimeError(f"Chromium does not answer:\n{self._log.read_text()[-2000:]}")
            self._received += more
        text, self._received = self._received.split(b"\0", 1)
        message = json.loads(text)
        method, params = message.get("method"), message.get("params")
        if method == "Page.loadEventFired":
            self._loaded = True
        elif method == "Network.requestWillBeSent":
            self.requests.append(params["request"]["url"])
        elif method in ("Runtime.exceptionThrown", "Runtime.consoleAPICalled"):
            self.errors.append(params)
        elif method == "Log.entryAdded" and params["entry"]["level"] == "error":
            self.errors.append(params)
        return message

    def call(self, method, **params):
        self._last_id += 1
        command = {"id": self._last_id, "method": method, "params": params, **self._session}
        self._process.stdin.write(json.dumps(command).encode() + b"\0")
        self._process.stdin.flush()
        while (answer := self._receive()).get("id") != self._last_id:
            pass
        if "error" in answer or "exceptionDetails" in answer["result"]:
            raise RuntimeError(f"{command}: {answer}")
        return answer["result"]

    def evaluate(self, script):
        return self.call("Runtime.evaluate", expression=script, returnByValue=True,
                         awaitPromise=True)["result"].get("value")

    def _wait_until_drawn(self):
        self.evaluate("(async () => { for (let i = 0; i < 3; ++i) await new Promise(requestAnimationFrame); })()")

    def open(self, path, width=1400, height=900, dark=False, scale=1):
        """Loads a file or an http address. Returns the milliseconds until its scripts have run."""
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale,
                  mobile=width < 600)
        self.call("Emulation.setEmulatedMedia",
                  features=[{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}])
        self._loaded = False
        is_address = str(path).startswith("http://")
        self.call("Page.navigate", url=path if is_address else pathlib.Path(path).resolve(strict=True).as_uri())
        while not self._loaded:
            self._receive()
        self._wait_until_drawn()
        return self.evaluate("performance.getEntriesByType('navigation')[0].duration")

    def click(self, selector):
        """Clicks with the mouse on the first matching element that no other element covers."""
        position = self.evaluate(f"({FIND_TARGET})({json.dumps(selector)})")
        if not position:
            raise RuntimeError(f"the mouse cannot reach '{selector}'; errors of the page: {self.errors}")
        self._wait_until_drawn()
        for kind in ("mousePressed", "mouseReleased"):
            self.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1, **position)
        self._wait_until_drawn()

    def press(self, key):
        for kind in ("keyDown", "keyUp"):
            self.call("Input.dispatchKeyEvent", type=kind, key=key)
        self._wait_until_drawn()

    def screenshot(self):
        return base64.b64decode(self.call("Page.captureScreenshot")["data"])

    def pdf(self):
        return base64.b64decode(self.call("Page.printToPDF")["data"])


def main():
    parser = argparse.ArgumentParser(description="Takes a screenshot of a page, or prints the page.")
    parser.add_argument("page", help="an HTML file")
    parser.add_argument("output", type=pathlib.Path, help="a .png or .pdf file")
    parser.add_argument("--width", type=int, default=1400)
    parser.add_argument("--height", type=int, default=900)
    parser.add_argument("--scale", type=float, default=1, help="pixels of the picture for each pixel of the page")
    parser.add_argument("--dark", action="store_true")
    parser.add_argument("--click", action="append", default=[], metavar="SELECTOR", help="click this element first")
    flags = parser.parse_args()
    with Browser() as browser:
        browser.open(flags.page, flags.width, flags.height, flags.dark, flags.scale)
        for selector in flags.click:
            browser.click(selector)
        flags.output.write_bytes(browser.pdf() if flags.output.suffix == ".pdf" else browser.screenshot())
        if browser.errors:
            sys.exit(f"the page has errors: {browser.errors}")


if __name__ == "__main__":
    main()
