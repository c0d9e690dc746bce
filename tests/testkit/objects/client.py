"""A client of S3, Azure Blob Storage and GCS, with which tests look into a bucket on loopback.

Usage: client.py CLOUD ADDRESS IDENTITY SECRET create|version|lock|count|names|get|put BUCKET [NAME]

`put` reads the standard input. `get` ends with status 3 if the object is missing. `names` ends each name with NUL.
In S3, `version` turns on versioning, and `lock` creates a bucket whose Object Lock keeps each version for a day.
`count` prints the number of versions and delete markers of an object.
"""

import base64
import hashlib
import hmac
import http.client
import sys
import time
from email.utils import formatdate
from urllib.parse import quote
from xml.etree import ElementTree

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
OBJECT_LOCK = b"""<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>
<DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"""


class Client:
    def __init__(self, cloud, address, identity, secret):
        self.cloud, self.address, self.identity, self.secret = cloud, address, identity, secret

    def send(self, method, path, query=None, body=b"", aws_headers=None):
        query = dict(sorted((query or {}).items()))
        path = quote(f"/{self.identity}/{path}" if self.cloud == "azure" else f"/{path}")
        encoded = "&".join(f"{name}={quote(value, safe='')}" for name, value in query.items())
        if self.cloud == "s3":
            headers = self.aws_headers(method, path, encoded, body, aws_headers or {})
        elif self.cloud == "azure":
            headers = self.azure_headers(method, path, query, body)
        else:
            headers = {"Authorization": f"Bearer {self.secret}"}
        connection = http.client.HTTPConnection(self.address, timeout=100)
        connection.request(method, f"{path}?{encoded}" if encoded else path, body or None, headers)
        response = connection.getresponse()
        return response.status, response.read()

    def aws_headers(self, method, path, query, body, further):
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = {"host": self.address, "x-amz-content-sha256": digest, "x-amz-date": now}
        headers["content-md5"] = base64.b64encode(hashlib.md5(body).digest()).decode()
        headers = dict(sorted({**headers, **further}.items()))
        lines, signed = "".join(f"{name}:{value}\n" for name, value in headers.items()), ";".join(headers)
        request = f"{method}\n{path}\n{query}\n{lines}\n{signed}\n{digest}"
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(request.encode()).hexdigest()])
        key = f"AWS4{self.secret}".encode()
        for part in [*scope.split("/"), text]:
            key = hmac.digest(key, part.encode(), "sha256")
        login = f"Credential={self.identity}/{scope}, SignedHeaders={signed}, Signature={key.hex()}"
        return {**headers, "Authorization": f"AWS4-HMAC-SHA256 {login}"}

    def azure_headers(self, method, path, query, body):
        headers = {"x-ms-blob-type": "BlockBlob", "x-ms-date": formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
        lines = [method, "", "", str(len(body) or ""), *[""] * 8]
        lines += [f"{name}:{value}" for name, value in headers.items()]
        lines += [f"/{self.identity}{path}", *(f"{name}:{value}" for name, value in query.items())]
        signature = hmac.digest(base64.b64decode(self.secret), "\n".join(lines).encode(), "sha256")
        return {**headers, "Authorization": f"SharedKey {self.identity}:{base64.b64encode(signature).decode()}"}

    def names(self, bucket):
        is_azure = self.cloud == "azure"
        query = {"restype": "container", "comp": "list"} if is_azure else {"list-type": "2"}
        while True:
            page = ElementTree.fromstring(succeeded(self.send("GET", bucket, query)))
            yield from (name.text for name in page.iterfind(".//Blob/Name" if is_azure else "{*}Contents/{*}Key"))
            token = page.findtext("NextMarker" if is_azure else "{*}NextContinuationToken")
            if not token:
                return
            query["marker" if is_azure else "continuation-token"] = token


def succeeded(response):
    status, body = response
    if status >= 300:
        sys.exit(f"status {status}: {body!r}")
    return body


def main(client, command, bucket, name=None):
    if command == "create":
        succeeded(client.send("PUT", bucket, {"restype": "container"} if client.cloud == "azure" else {}))
    elif command == "version":
        succeeded(client.send("PUT", bucket, {"versioning": ""}, VERSIONING))
    elif command == "lock":
        succeeded(client.send("PUT", bucket, aws_headers={"x-amz-bucket-object-lock-enabled": "true"}))
        succeeded(client.send("PUT", bucket, {"object-lock": ""}, OBJECT_LOCK))
    elif command == "count":
        page = ElementTree.fromstring(succeeded(client.send("GET", bucket, {"versions": "", "prefix": name})))
        print(sum(key.text == name for key in page.iterfind("*/{*}Key")))
    elif command == "names":
        sys.stdout.buffer.write("".join(f"{name}\0" for name in client.names(bucket)).encode())
    elif command == "put":
        succeeded(client.send("PUT", f"{bucket}/{name}", body=sys.stdin.buffer.read()))
    else:
        response = client.send("GET", f"{bucket}/{name}")
        if response[0] == 404:
            sys.exit(3)
        sys.stdout.buffer.write(succeeded(response))


if __name__ == "__main__":
    main(Client(*sys.argv[1:5]), *sys.argv[5:])
