#!/usr/bin/python3
"""Deposits for 20 s, and repeats each request until it succeeds."""
import http.client
import os
import sys
import time


def deposit(name: int) -> int:
    while True:
        try:
            connection = http.client.HTTPConnection(os.environ["WALLET"], timeout=3)
            connection.request("POST", f"/{name}")
            return int(connection.getresponse().read())
        except (OSError, ValueError, http.client.HTTPException):
            time.sleep(0.3)


count = deposit(1)
end = time.monotonic() + 20
while time.monotonic() < end:
    count += 1
    if (balance := deposit(count)) != count:
        sys.exit(f"the balance is {balance} after {count} deposits")
    time.sleep(0.1)
