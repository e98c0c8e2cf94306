"""`POST /NAME` deposits 1 unless that name has been used, and returns the balance.

The planted bug: Redis remembers the name only after PostgreSQL has committed, so a retry can deposit again.
"""
import os
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import psycopg2
import redis

CACHE = redis.Redis.from_url(os.environ["CACHE"], socket_timeout=2)


class Wallet(BaseHTTPRequestHandler):
    database: Any = None

    def deposit(self) -> int:
        if not Wallet.database or Wallet.database.closed:
            Wallet.database = psycopg2.connect(user="wallet", dbname="postgres", connect_timeout=2,
                                               keepalives_idle=2, tcp_user_timeout=5000)
            Wallet.database.autocommit = True
        cursor = Wallet.database.cursor()
        if not CACHE.exists(self.path):
            cursor.execute("insert into deposits values (1)")
            CACHE.set(self.path, 1)
        cursor.execute("select sum(amount) from deposits")
        return int(cursor.fetchone()[0])

    def do_POST(self) -> None:
        try:
            balance = self.deposit()
        except (psycopg2.Error, redis.RedisError) as error:
            print(self.path, error)
            self.send_error(503)
            return
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n%d" % balance)


Wallet.timeout = 3
host, port = os.environ["WALLET"].split(":")
HTTPServer((host, int(port)), Wallet).serve_forever()
