"""Runs moto with checks of signatures and permissions, and stops when standard input is closed.

Prints the port. The accounts HOME and OTHER both have a role `web`. Further paths:

- /latest/… is the metadata service of an instance in HOME. Its role may read IAM and EC2.
- POST /sign returns the parameters of a login that botocore has signed.
- POST /control sets `reply`, which replaces the next response, or creates `alice` anew. It returns
  the IDs of the fixtures, and the number of calls that have arrived.

The first call of each action is throttled, and the next one misses its user, role or instance.
"""

import base64
import io
import json
import logging
import sys
import threading
from collections.abc import Callable, Iterable
from typing import Any

from botocore.auth import SigV4Auth, SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from moto import settings
from moto.ec2.models import ec2_backends
from moto.iam.models import iam_backends
from moto.moto_server.werkzeug_app import (
    DomainDispatcherApplication,
    create_backend_app,
)
from moto.sts.models import sts_backends
from werkzeug.serving import make_server
from werkzeug.wrappers import Request, Response

HOME, OTHER = "123456789012", "210987654321"
BODY = "Action=GetCallerIdentity&Version=2011-06-15"
FORM = "application/x-www-form-urlencoded; charset=utf-8"
READING = ["iam:GetUser", "iam:GetRole", "iam:GetInstanceProfile", "ec2:DescribeInstances"]
CALLERS: dict[str, Credentials] = {}
STATE: dict[str, Any] = {"calls": 0, "reply": None}
MISSING = dict.fromkeys(("GetUser", "GetRole", "GetInstanceProfile"), "NoSuchEntity")
MISSING["DescribeInstances"] = "InvalidInstanceID.NotFound"
# The error codes that the next calls of each action get.
FAULTS = {action: ["Throttling", code] for action, code in MISSING.items()}
MOTO = DomainDispatcherApplication(create_backend_app)


def policy(**statement: Any) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow"} | statement]})


def add_role(account: str, name: str, path: str = "/", actions: Iterable[str] = ()) -> Any:
    iam = iam_backends[account]["aws"]
    trust = policy(Principal={"AWS": "*"}, Action="sts:AssumeRole")
    role = iam.create_role(name, trust, path, None, "", [], "3600")
    if actions:
        iam.put_role_policy(name, "read", policy(Action=list(actions), Resource="*"))
    return role


def add_session(caller: str, role: Any, session: str) -> None:
    sts = sts_backends[role.account_id]["aws"]
    assumed = sts.assume_role("us-east-1", session, role.arn, "", 3600, "")
    keys = (assumed.access_key_id, assumed.secret_access_key, assumed.session_token)
    CALLERS[caller] = Credentials(*keys)


def add_alice() -> None:
    iam = iam_backends[HOME]["aws"]
    iam.users.pop("alice", None)
    iam.create_user("us-east-1", "alice", "/people/")
    key = iam.create_access_key("alice")
    CALLERS["alice"] = Credentials(key.access_key_id, key.secret_access_key)


def add_instance() -> None:
    role = add_role(HOME, "node", actions=[*READING, "sts:AssumeRole"])
    profile = iam_backends[HOME]["aws"].create_instance_profile("node", "/", ["node"])
    ec2 = ec2_backends[HOME]["eu-west-1"]
    options = {"instance_type": "t3.micro", "is_instance_type_default": False}
    instance = ec2.run_instances("ami-1", 1, None, [], region_name="eu-west-1", **options)
    instance = instance.instances[0]
    ec2.associate_iam_instance_profile(instance.id, iam_instance_profile_name=profile.name)
    STATE.update(instance=instance.id, vpc=instance.vpc_id, subnet=instance.subnet_id)
    add_session("node", role, instance.id)


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def sign(wish: dict[str, Any]) -> dict[str, str]:
    credentials, region = CALLERS[wish["caller"]], wish.get("region", "us-east-1")
    if "secret" in wish:
        credentials = Credentials(credentials.access_key, wish["secret"], credentials.token)
    url, headers = wish.get("url", "https://sts.amazonaws.com/"), wish.get("headers", {})
    if wish.get("presigned"):
        request = AWSRequest("GET", f"{url}?{BODY}", headers, "")
        SigV4QueryAuth(credentials, "sts", region).add_auth(request)
    else:
        request = AWSRequest("POST", url, {"Content-Type": FORM} | headers, wish.get("body", BODY))
        SigV4Auth(credentials, wish.get("service", "sts"), region).add_auth(request)
    return {
        "iam_http_request_method": request.method,
        "iam_request_url": encoded(request.url),
        "iam_request_body": encoded(request.data),
        "iam_request_headers": encoded(json.dumps(dict(request.headers) | wish.get("added", {}))),
    }


def control(changes: dict[str, Any]) -> dict[str, Any]:
    if changes.pop("recreate_alice", False):
        add_alice()
    if changes.pop("stop_instance", False):
        ec2_backends[HOME]["eu-west-1"].stop_instances([STATE["instance"]])
    STATE.update(changes)
    return STATE | {"alice": [CALLERS["alice"].access_key, CALLERS["alice"].secret_key]}


def metadata(path: str) -> str:
    if not path.endswith("/security-credentials/node"):
        return "node"
    key, secret, token = CALLERS["node"].get_frozen_credentials()[:3]
    found = {"AccessKeyId": key, "SecretAccessKey": secret, "Token": token}
    return json.dumps(found | {"Code": "Success", "Expiration": "2099-01-01T00:00:00Z"})


def presigned(request: Request) -> Response:
    """Checks a presigned URL of alice, because moto checks only the header Authorization."""
    url, _, signature = request.query_string.decode().rpartition("&X-Amz-Signature=")
    names = request.args["X-Amz-SignedHeaders"].split(";")
    signed = AWSRequest("GET", f"https://{request.host}/?{url}", {n: request.headers[n] for n in names})
    signed.context["timestamp"] = request.args["X-Amz-Date"]
    auth = SigV4QueryAuth(CALLERS["alice"], "sts", "us-east-1")
    text = auth.string_to_sign(signed, auth.canonical_request(signed))
    if auth.signature(text, signed) != signature:
        return Response(status=403)
    user = iam_backends[HOME]["aws"].users["alice"]
    result = f"<Arn>{user.arn}</Arn><UserId>{user.id}</UserId><Account>{HOME}</Account>"
    for name in ("Result", "Response"):
        result = f"<GetCallerIdentity{name}>{result}</GetCallerIdentity{name}>"
    return Response(result, content_type="text/xml")


def application(environ: dict[str, Any], start: Callable[..., Any]) -> Iterable[bytes]:
    request = Request(environ, populate_request=False)
    if request.path in ("/sign", "/control"):
        handler = sign if request.path == "/sign" else control
        return Response(json.dumps(handler(json.loads(request.data))))(environ, start)
    if request.path.startswith("/latest/"):
        headers = {"X-aws-ec2-metadata-token-ttl-seconds": "21600"}
        return Response(metadata(request.path), headers=headers)(environ, start)
    STATE["calls"] += 1
    if reply := STATE["reply"]:
        STATE["reply"] = None
        request.get_data()
        return Response(reply["body"], reply["status"], reply["headers"])(environ, start)
    environ["wsgi.input"] = io.BytesIO(request.get_data())
    if faults := FAULTS.setdefault(request.values.get("Action", ""), ["Throttling"]):
        code = faults.pop(0)
        body = f"<ErrorResponse><Error><Code>{code}</Code></Error></ErrorResponse>"
        return Response(body, 404 if code == "NoSuchEntity" else 400)(environ, start)
    return (presigned(request) if request.method == "GET" else MOTO)(environ, start)


def main() -> None:
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    add_alice()
    add_instance()
    web = add_role(HOME, "web", "/apps/")
    add_session("web", web, "one")
    add_session("web-as-instance", web, STATE["instance"])
    add_session("other-web", add_role(OTHER, "web", "/guests/"), "one")
    add_role(OTHER, "reader", actions=READING)
    settings.INITIAL_NO_AUTH_ACTION_COUNT = 0
    server = make_server("127.0.0.1", 0, application, threaded=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    print(server.server_port, flush=True)
    sys.stdin.read()


main()
