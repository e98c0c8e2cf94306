"""A small S3 server on loopback with one bucket. It has short pages, and loses or refuses some requests.

Amazon's own library computes the signature that each request must have. Uploads need a checksum, as under Object Lock.
"""
import base64
import hashlib
import http.server
import itertools
import threading
import urllib.parse
from xml.sax.saxutils import escape

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

CREDENTIALS = Credentials("tester", "s3cret/+key", "s3cret-token")
REGION = "eu-west-1"
PAGE = 3


def error(status, code):
    return status, f"<Error><Code>{code}</Code><Message>{CREDENTIALS.token}</Message></Error>".encode()


def tag_of(body):
    return f'"{hashlib.md5(body).hexdigest()}"'


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def is_signed(self, path, query, body):
        fields = dict(part.split("=", 1) for part in self.headers["authorization"].split(" ", 1)[1].split(","))
        headers = {name: self.headers[name] for name in fields["SignedHeaders"].split(";")}
        request = AWSRequest(self.command, f"http://{self.headers['host']}{urllib.parse.quote(path)}", headers,
                             params=query)
        request.context["timestamp"] = headers["x-amz-date"]
        signer = S3SigV4Auth(CREDENTIALS, "s3", REGION)
        expected = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
        return (fields["Signature"] == expected and headers["x-amz-security-token"] == CREDENTIALS.token
                and headers["x-amz-content-sha256"] == hashlib.sha256(body).hexdigest())

    def listing(self, query):
        objects = self.server.objects
        keys = sorted(key for key in objects.keys() - self.server.unlisted
                      if key.startswith(query["prefix"]) and key > query.get("continuation-token", ""))
        text = "".join(f"<Contents><Key>{escape(key)}</Key><Size>{len(objects[key])}</Size></Contents>"
                       for key in keys[:PAGE])
        if len(keys) > PAGE:
            text += "<IsTruncated>true</IsTruncated>"
            text += f"<NextContinuationToken>{escape(keys[PAGE - 1])}</NextContinuationToken>"
        return 200, f"<ListBucketResult>{text}</ListBucketResult>".encode()

    def execute(self, body):
        url = urllib.parse.urlsplit(self.path)
        path, query = urllib.parse.unquote(url.path), dict(urllib.parse.parse_qsl(url.query))
        bucket, _, key = path[1:].partition("/")
        if not self.is_signed(path, query, body):
            return error(403, "SignatureDoesNotMatch")
        if self.server.has_expired:
            return error(400, "ExpiredToken")
        if self.command == "GET":
            self.server.on_get(key)
        objects = self.server.objects
        if bucket != "bucket":
            return error(404, "NoSuchBucket")
        if not key:
            return self.listing(query)
        if self.command == "GET":
            return (200, objects[key]) if key in objects else error(404, "NoSuchKey")
        if self.command == "DELETE":
            objects.pop(key, None)
            return 204, b""
        if self.headers["content-md5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
            return error(400, "InvalidRequest")
        is_new, tag = self.headers["if-none-match"], self.headers["if-match"]
        if (is_new or tag) and self.server.refusal:
            return error(self.server.refusal, "NotImplemented")
        if key in objects and self.server.obeys_conditions:
            if is_new or tag and not self.server.matches(tag, tag_of(objects[key])):
                return error(412, "PreconditionFailed")
        if body and len(body) + sum(map(len, objects.values())) > self.server.quota:
            return error(403, "QuotaExceeded")
        objects[key] = body
        self.server.on_put(key)
        return 200, b""

    def do_GET(self):
        body, number = self.rfile.read(int(self.headers["content-length"] or 0)), next(self.server.numbers)
        before = dict(self.server.objects)
        status, reply = error(503, "SlowDown") if number % 7 == 0 else self.execute(body)
        if number % 11 == 0 or self.server.objects != before and self.path.endswith("catalogue"):
            return  # the reply is lost
        self.send_response(status)
        self.send_header("Content-Length", str(len(reply)))
        self.send_header("ETag", tag_of(reply))
        self.end_headers()
        self.wfile.write(reply)

    do_PUT = do_DELETE = do_GET


class S3Server(http.server.HTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects, self.numbers, self.obeys_conditions = {}, itertools.count(1), True
        self.quota = float("inf")  # bytes of all objects
        self.refusal = None  # the status for each request with a condition
        self.matches = str.__eq__  # given If-Match and the object's tag
        self.on_put, self.unlisted = lambda key: None, set()
        self.on_get, self.has_expired = lambda key: None, False
        self.variables = {"AWS_ENDPOINT_URL_S3": f"http://127.0.0.1:{self.server_port}/", "AWS_REGION": REGION,
                          "AWS_ACCESS_KEY_ID": CREDENTIALS.access_key, "AWS_SESSION_TOKEN": CREDENTIALS.token,
                          "AWS_SECRET_ACCESS_KEY": CREDENTIALS.secret_key + "\n", "no_proxy": "127.0.0.1"}
        threading.Thread(target=self.serve_forever, daemon=True).start()
