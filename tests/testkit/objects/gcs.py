"""A double of the XML API of Google Cloud Storage. Prints its port, and ends when its input is closed.

Usage: gcs.py EMAIL TOKEN

It accepts TOKEN, and unexpired JWTs of the service account EMAIL, whose signatures it does not verify. It has objects
with generations, listings of type 2, and multipart uploads. A test changes its behavior with the object `faults` in the
bucket `control`: a JSON object with the keys of `NO_FAULTS`.

The API is nearly that of S3. With the fault `s3`, the double serves clients of S3 too, and verifies no signature.
"""

import base64
import hashlib
import itertools
import json
import sys
import threading
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote
from xml.etree import ElementTree
from xml.sax.saxutils import escape

NO_FAULTS = {
    # The kinds of conditions that the double ignores: "absent", "generation".
    "ignore": [],
    # The maximum number of names in a page of a listing.
    "page": 1000,
    # The number of empty pages before the names of a listing, as for deleted names. Each takes `page_seconds`.
    "empty_pages": 0,
    "page_seconds": 0,
    # The only folder that has these pages, or None for all.
    "slow_folder": None,
    # The number of an empty page whose next request fails, and of one that always leads to itself.
    "failing_page": None,
    "endless_page": None,
    # The rules for clients of S3: {"etags": the accepted forms, of "quoted" and "bare", "object_lock": bool}.
    "s3": None,
    # Whether the double is named MinIO, and closes the connection after status 412 without a header that says so.
    "minio": False,
    # The listing of versions for any prefix, as [element, name, ID, whether it is current]. With it, each write gets a
    # version ID. The deletion of a version removes it from here, and creates the object `deleted/NAME/ID` in `control`.
    "versions": None,
    # Whether each second change of an object is throttled.
    "throttle": False,
    # An answer to all requests with a method: {"method", "status", "code", "headers"}, optionally with "name".
    "refuse": None,
    # Answers to the next writes and deletions of the object `k`: [status, whether the request takes effect].
    "fail": [],
    # A write of this name waits until a test changes the faults again. The object `control/held` then exists.
    "hold": None,
    # If set, only a write with this content is held.
    "content": None,
}
NAME_BYTES_MAX = 1024
PART_BYTES_MIN = 5 << 20

changed = threading.Condition()
buckets = {"control": {}}
uploads = {}
throttled = set()
generations = itertools.count(time.time_ns() // 1000)


class Refusal(Exception):
    def __init__(self, status, code, headers=None):
        self.answer = status, headers or {}, xml("Error", element("Code", code))


class Object:
    def __init__(self, data):
        self.data, self.generation, self.time = data, next(generations), time.time()
        self.etag = f'"{hashlib.md5(data).hexdigest()}"'

    def headers(self):
        modified = formatdate(self.time, usegmt=True)
        return {"ETag": self.etag, "x-goog-generation": self.generation, "Last-Modified": modified}


def element(name, text):
    return f"<{name}>{escape(str(text))}</{name}>"


def xml(root, content):
    return f"<?xml version='1.0' encoding='UTF-8'?><{root}>{content}</{root}>".encode()


def faults():
    found = buckets["control"].get("faults")
    return {**NO_FAULTS, **(json.loads(found.data) if found else {})}


def is_valid(token):
    try:
        claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        return claims["iss"] == sys.argv[1] and claims["exp"] > time.time()
    except (IndexError, KeyError, ValueError):
        return token == sys.argv[2]


def change_faults(**changes):
    buckets["control"]["faults"] = Object(json.dumps({**faults(), **changes}).encode())


def empty_page(number):
    time.sleep(faults()["page_seconds"])
    if number == faults()["failing_page"]:
        change_faults(failing_page=None)
        raise Refusal(500, "InternalError")
    following = number if number == faults()["endless_page"] else number + 1
    content = element("IsTruncated", "true") + element("NextContinuationToken", f"{following}:")
    return 200, {}, xml("ListBucketResult", content)


def listing(objects, query):
    prefix, delimiter, after = (query.get(name, "") for name in ("prefix", "delimiter", "start-after"))
    # A token is the number of empty pages so far, and the last name.
    skipped, _, last = query.get("continuation-token", "0:").partition(":")
    is_slow = faults()["slow_folder"] in (None, query.get("prefix"))
    if is_slow and int(skipped) < faults()["empty_pages"]:
        return empty_page(int(skipped))
    last = bytes.fromhex(last).decode()
    entries = {}
    for name, found in objects.items():
        if name.startswith(prefix) and name > after:
            end = name.find(delimiter, len(prefix)) if delimiter else -1
            entries[name if end < 0 else name[: end + 1]] = found if end < 0 else None
    names = sorted(name for name in entries if name > last)
    page = names[: min(int(query.get("max-keys", 1000)), faults()["page"])]
    content = element("IsTruncated", str(page != names).lower())
    if page != names:
        content += element("NextContinuationToken", f"{skipped}:{page[-1].encode().hex()}")
    for name in filter(entries.get, page):
        found = entries[name]
        modified = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(found.time))
        fields = {"Key": name, "LastModified": modified, "ETag": found.etag, "Size": len(found.data)}
        content += f"<Contents>{''.join(element(*field) for field in fields.items())}</Contents>"
    for name in itertools.filterfalse(entries.get, page):
        content += f"<CommonPrefixes>{element('Prefix', name)}</CommonPrefixes>"
    return 200, {}, xml("ListBucketResult", content)


def versions(method, name, query):
    if method == "DELETE":
        buckets["control"][f"deleted/{name}/{query['versionId']}"] = Object(b"")
        change_faults(versions=[it for it in faults()["versions"] if it[1:3] != [name, query["versionId"]]])
        return 204, {}, b""
    content = ""
    for kind, key, version, is_latest in faults()["versions"]:
        fields = element("Key", key) + element("VersionId", version) + element("IsLatest", str(is_latest).lower())
        content += f"<{kind}>{fields}</{kind}>"
    return 200, {}, xml("ListVersionsResult", content)


def multipart(method, objects, name, query, body):
    if "uploads" in query:
        upload = str(next(generations))
        uploads[upload] = {}
        return 200, {}, xml("InitiateMultipartUploadResult", element("UploadId", upload))
    parts = uploads.get(query["uploadId"])
    if parts is None:
        raise Refusal(404, "NoSuchUpload")
    if method == "PUT":
        part = parts[query["partNumber"]] = Object(body)
        return 200, {"ETag": part.etag}, b""
    del uploads[query["uploadId"]]
    if method == "DELETE":
        return 204, {}, b""
    chosen = [parts[number.text].data for number in ElementTree.fromstring(body).iterfind(".//{*}PartNumber")]
    if any(len(data) < PART_BYTES_MIN for data in chosen[:-1]):
        raise Refusal(400, "InvalidArgument")
    found = objects[name] = Object(b"".join(chosen))
    return 200, found.headers(), xml("CompleteMultipartUploadResult", element("ETag", found.etag))


def put(objects, name, expected, body):
    if len(name.encode()) > NAME_BYTES_MAX or "\n" in name or "\r" in name:
        raise Refusal(400, "InvalidObjectName")
    if name == faults()["hold"] and faults()["content"] in (None, body.decode("latin-1")):
        buckets["control"]["held"] = Object(b"")
        changed.wait_for(lambda: name != faults()["hold"])
        buckets["control"].pop("held", None)
    is_checked = expected is not None and ("absent" if expected == "0" else "generation") not in faults()["ignore"]
    if is_checked and int(expected) != (objects[name].generation if name in objects else 0):
        raise Refusal(412, "PreconditionFailed")
    objects[name] = Object(body)
    changed.notify_all()
    version = {"x-amz-version-id": objects[name].generation} if faults()["versions"] else {}
    return 200, objects[name].headers() | version, b""


def check_s3_write(found, headers, body):
    checksum = base64.b64encode(hashlib.sha256(body).digest()).decode()
    if faults()["s3"].get("object_lock") and headers.get("x-amz-checksum-sha256") != checksum:
        raise Refusal(400, "InvalidRequest")
    forms = {"quoted": found.etag, "bare": found.etag.strip('"')} if found else {}
    accepted = [None, *(etag for form, etag in forms.items() if form in faults()["s3"]["etags"])]
    if headers.get("If-Match") not in accepted or (found and headers.get("If-None-Match")):
        raise Refusal(412, "PreconditionFailed")


def answer(method, target, headers, body):
    path, _, query = target.partition("?")
    bucket, _, name = (unquote(part) for part in path[1:].partition("/"))
    query = dict(parse_qsl(query, keep_blank_values=True))
    is_s3 = faults()["s3"] and headers.get("Authorization", "").startswith("AWS4")
    if not is_s3 and not is_valid(headers.get("Authorization", "").removeprefix("Bearer ")):
        raise Refusal(401, "AuthenticationRequired")
    refuse = faults()["refuse"]
    if refuse and bucket != "control" and refuse["method"] == method and refuse.get("name", name) == name:
        raise Refusal(refuse["status"], refuse["code"], refuse.get("headers"))
    if method == "PUT" and not name:
        buckets.setdefault(bucket, {})
        return 200, {}, b""
    if bucket not in buckets:
        raise Refusal(404, "NoSuchBucket")
    objects = buckets[bucket]
    if "versions" in query or "versionId" in query:
        return versions(method, name, query)
    if not name:
        return listing(objects, query)
    if name == "k" and method in ("PUT", "DELETE") and faults()["fail"]:
        (status, applies), *rest = faults()["fail"]
        change_faults(fail=rest)
        if applies and method == "PUT":
            objects[name] = Object(body)
        elif applies:
            objects.pop(name, None)
        raise Refusal(status, "InternalError")
    if faults()["throttle"] and bucket != "control" and method in ("PUT", "DELETE"):
        throttled.symmetric_difference_update([name])
        if name in throttled:
            raise Refusal(429, "SlowDown")
    if is_s3 and method == "PUT":
        check_s3_write(objects.get(name), headers, body)
    if "uploads" in query or "uploadId" in query:
        return multipart(method, objects, name, query, body)
    if method == "PUT":
        return put(objects, name, headers.get("x-goog-if-generation-match"), body)
    if name not in objects:
        raise Refusal(404, "NoSuchKey")
    if method == "DELETE":
        del objects[name]
        return 204, {}, b""
    return 200, objects[name].headers(), objects[name].data


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    wbufsize = -1

    def respond(self):
        length = int(self.headers.get("Content-Length") or 0)
        body = self.rfile.read(length)
        # The parser also accepts a request that ends within its headers.
        if len(body) < length or (self.command == "PUT" and not self.headers.get("Content-Length")):
            self.close_connection = True
            return
        try:
            with changed:
                status, headers, content = answer(self.command, self.path, self.headers, body)
        except Refusal as refusal:
            status, headers, content = refusal.answer
        self.send_response(status)
        for name, value in {**headers, "Content-Length": len(content)}.items():
            self.send_header(name, str(value))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)
        if status == 412 and faults()["minio"]:
            self.wfile.flush()
            time.sleep(0.2)
            self.close_connection = True

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = respond

    def version_string(self):
        return "MinIO" if faults()["minio"] else "UploadServer"

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 512

    def handle_error(self, request, address):
        # Tests cut connections.
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(request, address)


if __name__ == "__main__":
    server = Server(("127.0.0.1", 0), Handler)
    print(server.server_port, flush=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    sys.stdin.read()
