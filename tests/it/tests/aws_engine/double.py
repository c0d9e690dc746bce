"""Runs moto with checks of signatures and permissions, and stops when standard input is closed.

Listens on a free port, or on the HOST:PORT of its argument, and prints the port.
The user `server` has only the permissions that the manual lists. POST /control
changes these settings, and returns them with the users and the calls so far:

- `hold`: the response to the next successful call of this action waits until `held` is set to false.
- `is_early`: the held call also takes effect only then.
- `fail`: each call of this action gets status 500, without an effect.
- `add_key`: gives this user a further access key.
- `remove_key`: deletes the key with this ID.
- `remove`: deletes this user.
- `load`: gives these users, as an earlier response has described them, their IDs, keys and tags.
- `throttle`: the number of the next calls that are throttled, by action. It starts at 1 for each.
- `miss`: each action that starts with one of these words gets NoSuchEntity.
- `is_ideal`: turns throttling and lag off.

The lag counts calls, so it does not depend on the speed of the machine. The first write, list and
lookup miss a new user. The first deletion misses a rotated key, and its first signature is refused.
After each change of a user's keys, one list still shows the earlier keys.
"""

import json
import logging
import sys
import threading
from collections.abc import Callable, Iterable
from typing import Any
from urllib.parse import parse_qsl

from moto import settings
from moto.iam.models import iam_backends
from moto.moto_server.werkzeug_app import (
    DomainDispatcherApplication,
    create_backend_app,
)
from werkzeug.serving import make_server
from werkzeug.wrappers import Request, Response

IAM = iam_backends["123456789012"]["aws"]
MOTO = DomainDispatcherApplication(create_backend_app)
STATE: dict[str, Any] = {"hold": None, "is_early": False, "held": False, "fail": None, "calls": []}
STATE.update(throttle={}, miss=[], is_ideal=False)
# Pairs of a new user or key, and the kind of call that misses it once.
UNSEEN: set[tuple[str, str]] = set()
EARLIER_KEYS: dict[str, list[Any]] = {}
CHANGED = threading.Condition()
ACTIONS = """iam:GetUser iam:CreateUser iam:DeleteUser iam:TagUser iam:CreateAccessKey iam:ListAccessKeys
iam:DeleteAccessKey iam:AttachUserPolicy iam:DetachUserPolicy iam:ListAttachedUserPolicies iam:PutUserPolicy
iam:DeleteUserPolicy iam:ListUserPolicies iam:AddUserToGroup iam:RemoveUserFromGroup iam:ListGroupsForUser
iam:ListAttachedGroupPolicies iam:ListGroupPolicies iam:GetGroupPolicy
sts:AssumeRole sts:GetFederationToken sts:GetSessionToken"""


def policy(actions: str) -> str:
    statement = {"Effect": "Allow", "Action": actions.split(), "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def describe(user: Any) -> dict[str, Any]:
    return {
        "keys": {key.access_key_id: key.secret_access_key for key in user.access_keys},
        "id": user.id,
        "path": user.path,
        "policies": [*user.managed_policies, *user.policies],
        "groups": [group.name for group in IAM.get_groups_for_user(user.name)],
        "tags": IAM.list_user_tags(user.name),
    }


def load(name: str, saved: dict[str, Any]) -> None:
    if name not in IAM.users:
        IAM.create_user("us-east-1", name, tags=saved["tags"])
    user = IAM.users[name]
    user.id, user.access_keys = saved["id"], []
    for key_id, secret in saved["keys"].items():
        key = IAM.access_keys[key_id] = user.create_access_key("AKIA")
        key.access_key_id, key.secret_access_key = key_id, secret


def control(changes: dict[str, Any]) -> dict[str, Any]:
    for name, saved in changes.pop("load", {}).items():
        load(name, saved)
    if changes.keys() & {"add_key", "remove_key"}:
        EARLIER_KEYS.clear()
    if name := changes.pop("add_key", None):
        IAM.create_access_key(name)
    if key := changes.pop("remove_key", None):
        IAM.delete_access_key(key, IAM.get_user_from_access_key_id(key).name)
    if name := changes.pop("remove", None):
        IAM.delete_user(name)
    STATE.update(changes)
    CHANGED.notify_all()
    return STATE | {"users": {name: describe(user) for name, user in IAM.users.items()}}


def pause() -> None:
    STATE.update(hold=None, held=True)
    CHANGED.wait_for(lambda: not STATE["held"])


def error(status: int, code: str) -> Response:
    return Response(f"<ErrorResponse><Error><Code>{code}</Code></Error></ErrorResponse>", status)


def misses(name: str, kind: str) -> bool:
    is_unseen = (name, kind) in UNSEEN
    UNSEEN.discard((name, kind))
    return is_unseen


def keys_of(name: str) -> list[Any]:
    return list(IAM.users[name].access_keys) if name in IAM.users else []


def disturbance(request: Request, call: dict[str, str]) -> Response | None:
    """Returns the response to a call that is throttled, or that misses a change."""
    action, name = call["Action"], call.get("UserName", "")
    if STATE["throttle"].setdefault(action, 1):
        STATE["throttle"][action] -= 1
        return error(400, "Throttling")
    if misses(request.headers.get("Authorization", "").partition("=")[2].partition("/")[0], "sign"):
        return error(403, "InvalidClientTokenId")
    kind = next((it for it in ("Get", "List") if action.startswith(it)), "write")
    if action.startswith(tuple(STATE["miss"])) or misses(call.get("AccessKeyId", name), kind):
        return error(404, "NoSuchEntity")
    if action != "ListAccessKeys" or name not in EARLIER_KEYS:
        return None
    member = "<member><AccessKeyId>{0.access_key_id}</AccessKeyId><CreateDate>{1}Z</CreateDate></member>"
    text = "".join(member.format(key, key.create_date.isoformat()) for key in EARLIER_KEYS.pop(name))
    for tag in ("AccessKeyMetadata", "ListAccessKeysResult", "ListAccessKeysResponse"):
        text = f"<{tag}>{text}</{tag}>"
    return Response(text)


def begin_lag(action: str, name: str, earlier_keys: list[Any]) -> None:
    if action == "CreateUser":
        UNSEEN.update((name, kind) for kind in ("Get", "List", "write"))
    if action == "CreateAccessKey" and not name.startswith("vault-"):
        UNSEEN.update((keys_of(name)[-1].access_key_id, kind) for kind in ("sign", "write"))
    if action in ("CreateAccessKey", "DeleteAccessKey"):
        EARLIER_KEYS[name] = earlier_keys
    if action == "DeleteUser":
        EARLIER_KEYS.pop(name, None)


def answer(request: Request) -> Response:
    if request.path == "/control":
        return Response(json.dumps(control(json.loads(request.data))))
    call = dict(parse_qsl(request.get_data(as_text=True)))
    STATE["calls"].append(call)
    if call["Action"] == STATE["fail"]:
        return Response(status=500)
    # Tests check a credential with curl. A throttled check would look like a revocation.
    is_spared = STATE["is_ideal"] or request.user_agent.string.startswith("curl/")
    if not is_spared and (disturbed := disturbance(request, call)):
        return disturbed
    if call["Action"] == STATE["hold"] and STATE["is_early"]:
        pause()
    again = Request.from_values(method="POST", headers=list(request.headers), data=request.get_data())
    name = call.get("UserName", "")
    earlier_keys = keys_of(name)
    # Unlike IAM, moto deletes a user that still has keys.
    if call["Action"] == "DeleteUser" and earlier_keys:
        return error(409, "DeleteConflict")
    response = Response.from_app(MOTO, again.environ, buffered=True)
    if response.status_code != 200:
        return response
    if not STATE["is_ideal"]:
        begin_lag(call["Action"], name, earlier_keys)
    if call["Action"] == STATE["hold"]:
        pause()
    return response


def application(environ: dict[str, Any], start: Callable[..., Any]) -> Iterable[bytes]:
    request = Request(environ)
    request.get_data()
    with CHANGED:
        return answer(request)(environ, start)


def main() -> None:
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    for name in ("server", "billing", "reports"):
        IAM.create_user("us-east-1", name)
    IAM.create_access_key("server")
    IAM.put_user_policy("server", "engine", policy(ACTIONS))
    managed = IAM.create_policy("", "/", policy("s3:GetObject"), "read", [])
    for name in ("readers", "empty"):
        IAM.create_group(name)
    IAM.attach_group_policy(managed.arn, "readers")
    IAM.put_group_policy("readers", "queues", policy("sqs:ListQueues"))
    settings.INITIAL_NO_AUTH_ACTION_COUNT = 0
    host, port = (sys.argv[1] if sys.argv[1:] else "127.0.0.1:0").split(":")
    server = make_server(host, int(port), application, threaded=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    print(server.server_port, flush=True)
    sys.stdin.read()


main()
