"""Flask-Limiter: two web servers share one limit, in a fixed and in a moving window."""

import common
from flask import Flask, request
from flask_limiter import Limiter


def web_server(url, strategy):
    app = Flask(__name__)
    limiter = Limiter(lambda: request.args["user"], app=app, storage_uri=url, strategy=strategy, headers_enabled=True,
                      default_limits=["5 per hour"])
    app.add_url_rule("/", "index", lambda: "hello")
    return app.test_client(), limiter


for strategy in ("fixed-window", "moving-window"):
    one, limiter = web_server(common.URL, strategy)
    other, _ = web_server(common.OTHER_URL, strategy)
    replies = [server.get("/?user=ann") for server in [one, other] * 4]
    assert [reply.status_code for reply in replies] == [200] * 5 + [429] * 3
    assert [int(reply.headers["X-RateLimit-Remaining"]) for reply in replies] == [4, 3, 2, 1, 0, 0, 0, 0]
    assert one.get("/?user=bob").status_code == 200
    limiter.reset()
    assert other.get("/?user=ann").status_code == 200
    limiter.reset()  # both strategies use the same keys, with different types
