"""The steps by which a credential is issued, used, renewed, revoked and used again.

Random calls almost never complete such a chain. A step states no expected result, because Vault's response is that.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from random import Random

from .connection import Json
from .pair import ADMIN, USER

TOKEN, ACCESSOR, ENTITY = (f"<login.auth.{it}>" for it in ("client_token", "accessor", "entity_id"))
CLIENT_ID, CLIENT_SECRET = "<client.data.client_id>", "<client.data.client_secret>"
PROVIDER, REDIRECT = "identity/oidc/provider/:name", "<service>/dev"
LOGIN = "POST auth/userpass/login/:username"
LIMITS = {"token_policies": [USER], "token_ttl": 3600, "token_max_ttl": 86400}
# The example of RFC 7636, appendix B.
VERIFIER, CHALLENGE = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk", "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"


@dataclass(frozen=True)
class Step:
    request: str
    # Fields beside the usual ones of the endpoint, and `:segments` of its path. None omits a usual field.
    values: dict[str, Json] = field(default_factory=dict)
    # Later steps refer to the response as `<name.data.id>`. They are left out if it lacks the field.
    # A lifecycle is complete only if each named step succeeds at least once.
    name: str = ""
    token: str | None = None
    header: str = ""


Steps = Iterator[Step]


class Choices(Random):
    """The random source of a sequence. Consecutive turns try each way to end the access."""

    turn = 0
    # The number of turns that try all options so far.
    turns = 1

    def in_turn(self, options: list[Step]) -> Step:
        self.turns = max(self.turns, len(options))
        return options[self.turn % len(options)]


def use(token: str) -> Step:
    return Step("GET auth/token/lookup-self", name="used", token=token)


def token_life(random: Choices, mount: str, *endings: Step) -> Steps:
    """Continues after the step `login`. The endings are further ways to take the access away."""
    by_token, by_accessor = {"token": TOKEN}, {"accessor": ACCESSOR}
    renewals = [
        Step("POST auth/token/renew-self", {"token": None}, token=TOKEN),
        Step("POST auth/token/renew", by_token | {"increment": random.choice([1800, 7200, 200000])}),
        Step("POST auth/token/renew-accessor", by_accessor),
    ]
    revocations = [
        Step("POST auth/token/revoke-self", token=TOKEN),
        Step("POST auth/token/revoke", by_token),
        Step("POST auth/token/revoke-orphan", by_token),
        Step("POST auth/token/revoke-accessor", by_accessor),
    ]
    if mount:
        revocations += [
            Step("POST sys/leases/revoke-prefix/:prefix", {":prefix": f"auth/{mount}/login"}),
            Step("DELETE sys/auth/:path", {":path": mount}),
            Step("POST identity/entity/id/:id", {":id": ENTITY, "disabled": True}),
        ]
    yield use(TOKEN)
    yield Step("POST auth/token/create", {"policies": [USER], "ttl": "30m"}, "child", TOKEN)
    yield from random.sample(renewals, 2)
    yield random.in_turn([*revocations, *endings])
    yield from (use(TOKEN), use("<child.auth.client_token>"), random.choice(renewals))


def token(random: Choices) -> Steps:
    creations = [f"POST auth/token/{it}" for it in ("create", "create-orphan", "create/:role_name")]
    lists = ["allowed_policies", "allowed_policies_glob", "disallowed_policies"]
    limit = random.choice(lists)
    yield Step("POST auth/token/roles/:role_name", {limit: ["ops"] if limit == lists[-1] else [USER, "dev"]})
    yield Step(random.choice(creations), {"policies": [USER], "ttl": "1h"}, "login")
    # A token without `sudo` asks for more than it has.
    yield from (Step(it, {"policies": ["root"]}, token=TOKEN) for it in creations)
    # With `sudo`, a token may give all policies except `root`.
    yield Step(creations[0], {"policies": [ADMIN]}, "admin")
    yield from (Step(it, {"policies": ["root"]}, token="<admin.auth.client_token>") for it in creations)
    demands: list[dict[str, Json]] = [{"policies": [it]} for it in ("dev", "ops", "ROOT", " root", "response-wrapping")]
    demands += [{"no_parent": True}, {"period": "1h"}, {"id": "chosen"}, {"entity_alias": "dev"}]
    for demand in random.sample(demands, 3):
        yield Step(random.choice(creations), {"policies": [USER]} | demand, token=TOKEN)
    yield from token_life(random, "", Step("DELETE auth/token/roles/:role_name"))


def user() -> Steps:
    yield Step("POST auth/userpass/users/:username", LIMITS)
    yield Step(LOGIN, name="login", token="")


def userpass(random: Choices) -> Steps:
    yield from user()
    yield from token_life(
        random,
        "userpass",
        Step("DELETE auth/userpass/users/:username"),
        Step("POST auth/userpass/users/:username", {"token_policies": ["dev"]}),
    )
    # Five wrong passwords lock the user out.
    yield from [Step(LOGIN, {"password": "ops"}, token="")] * random.choice([1, 1, 5])
    yield Step(LOGIN, token="")


def approle(random: Choices) -> Steps:
    role = "auth/approle/role/:role_name"
    secret, accessor = ({it: f"<secret.data.{it}>"} for it in ("secret_id", "secret_id_accessor"))
    yield Step(f"POST {role}", LIMITS | {"role_id": "dev", "secret_id_num_uses": random.choice([0, 1, 2])})
    yield Step(f"POST {role}/secret-id", name="secret")
    yield Step("POST auth/approle/login", secret, "login", "")
    yield from token_life(random, "approle", Step(f"DELETE {role}"))
    yield Step("POST auth/approle/login", secret, token="")
    # The first secret ID may be used up, which would hide that it is not destroyed.
    yield Step(f"POST {role}/secret-id", name="secret")
    ways = [("secret-id", secret), ("secret-id-accessor", accessor)]
    yield random.in_turn(
        [Step(f"{it} {role}/{path}/destroy", body) for path, body in ways for it in ("POST", "DELETE")]
    )
    yield Step("POST auth/approle/login", secret, token="")


def jwt(random: Choices) -> Steps:
    yield Step("POST auth/jwt/config")
    yield Step("POST auth/jwt/role/:name", LIMITS)
    yield Step("POST auth/jwt/login", name="login", token="")
    yield from token_life(random, "jwt", Step("DELETE auth/jwt/role/:name"))
    bounds: list[dict[str, Json]] = [
        {"bound_subject": "ops"},
        {"bound_audiences": ["ops"]},
        {"bound_claims": {"dev": "d"}},
    ]
    yield Step("POST auth/jwt/role/:name", random.choice(bounds))
    yield Step("POST auth/jwt/login", token="")


def mfa(random: Choices) -> Steps:
    method, code = "<method.data.method_id>", "<key.data.url.code>"
    owner = {"method_id": method, "entity_id": ENTITY}

    def login(passcode: str, is_single_step: bool) -> Steps:
        if is_single_step:
            yield Step(LOGIN, name="login", token="", header=f"X-Vault-MFA: {method}:{passcode}")
        else:
            yield Step(LOGIN, name="first", token="")
            body = {
                "mfa_request_id": "<first.auth.mfa_requirement.mfa_request_id>",
                "mfa_payload": {method: [passcode]},
            }
            yield Step("POST sys/mfa/validate", body, "login", "")

    yield from user()
    yield Step("POST identity/mfa/method/totp", {"period": 3600, "skew": 1, "qr_size": 0}, "method")
    own_key = Step("POST identity/mfa/method/totp/generate", {"method_id": method}, "key", TOKEN)
    yield random.choice([own_key, Step("POST identity/mfa/method/totp/admin-generate", owner, "key")])
    targets = [{"auth_method_types": ["userpass"]}, {"identity_entity_ids": [ENTITY]}]
    yield Step("POST identity/mfa/login-enforcement/:name", {"mfa_method_ids": [method]} | random.choice(targets))
    yield from login("000000", random.random() < 0.5)
    # The second login repeats a used code.
    yield from login(code, is_single_step=False)
    yield from login(code, random.random() < 0.5)
    if random.turn % 2:
        yield Step("POST identity/mfa/method/totp/admin-destroy", owner)
    yield from login("<key.data.url.next_code>", random.random() < 0.7)
    yield from token_life(random, "userpass")


def identity_token(random: Choices) -> Steps:
    issue = Step("GET identity/oidc/token/:name", name="signed", token=TOKEN)
    check = Step("POST identity/oidc/introspect", {"token": "<signed.data.token>"}, "used")
    endings = [
        Step("POST identity/entity/id/:id", {":id": ENTITY, "disabled": True}),
        Step("DELETE identity/entity/id/:id", {":id": ENTITY}),
        Step("POST identity/oidc/key/:name", {"allowed_client_ids": ["other"]}),
        Step("DELETE identity/oidc/role/:name"),
    ]
    yield from user()
    yield from (Step("POST identity/oidc/key/:name"), Step("POST identity/oidc/role/:name"), issue, check)
    yield from (Step("POST identity/oidc/key/:name/rotate"), check, random.in_turn(endings), check, issue)
    yield from (Step("DELETE identity/oidc/role/:name"), Step("DELETE identity/oidc/key/:name"), check)


def provider(client_type: str) -> Steps:
    client = {"client_type": client_type, "redirect_uris": [REDIRECT], "assignments": ["$name"]}
    yield from user()
    yield Step("POST identity/oidc/key/:name", {"algorithm": "ES256"})
    yield Step("POST identity/oidc/scope/:name", {"template": '{"name": {{identity.entity.name}}}'})
    yield Step("POST identity/oidc/assignment/:name", {"entity_ids": [ENTITY]})
    yield Step("POST identity/oidc/client/:name", client)
    yield Step("GET identity/oidc/client/:name", name="client")
    yield Step(f"POST {PROVIDER}", {"allowed_client_ids": [CLIENT_ID], "scopes_supported": ["$name"]})


def authorize(random: Choices, values: dict[str, str]) -> Step:
    usual = {"client_id": CLIENT_ID, "redirect_uri": REDIRECT, "response_type": "code", "scope": "openid $name"}
    return Step(f"{random.choice(['GET', 'POST'])} {PROVIDER}/authorize", usual | values, "grant", TOKEN)


def oidc_provider(random: Choices) -> Steps:
    is_public = random.random() < 0.5
    challenge = {"code_challenge": CHALLENGE, "code_challenge_method": "S256"} if is_public else {}
    request = {"state": "dev", "nonce": "ops"} | challenge
    body = {
        "grant_type": "authorization_code",
        "code": "<grant.code>",
        "redirect_uri": REDIRECT,
        "client_id": CLIENT_ID,
    }
    body |= {"code_verifier": VERIFIER} if is_public else {"client_secret": CLIENT_SECRET}
    grant, exchange = authorize(random, request), Step(f"POST {PROVIDER}/token", body, "tokens", "")
    bearer = "Authorization: Bearer <tokens.access_token>"
    reads = [Step(f"{it} {PROVIDER}/userinfo", name="used", token="", header=bearer) for it in ("GET", "POST")]
    endings = [
        Step("POST identity/entity/id/:id", {":id": ENTITY, "disabled": True}),
        Step("DELETE identity/entity/id/:id", {":id": ENTITY}),
        Step("POST identity/oidc/assignment/:name", {"entity_ids": []}),
        Step(f"POST {PROVIDER}", {"allowed_client_ids": ["other"]}),
        Step("DELETE identity/oidc/client/:name"),
        Step("POST auth/token/revoke", {"token": TOKEN}),
    ]
    yield from provider("public" if is_public else "confidential")
    yield from (grant, exchange, *reads, exchange, grant)
    yield Step(exchange.request, body | {random.choice(list(body)): random.choice(["", "other"])}, token="")
    yield replace(grant, values=grant.values | {random.choice(list(grant.values)): random.choice(["", "other"])})
    yield from (grant, random.in_turn(endings), random.choice(reads), exchange, grant)


def oidc_login(random: Choices) -> Steps:
    """Logs in as a browser does. Each server is its own identity provider."""
    config: dict[str, Json] = {
        "oidc_client_id": CLIENT_ID,
        "oidc_client_secret": CLIENT_SECRET,
        "jwt_validation_pubkeys": None,
    }
    config |= {"oidc_discovery_url": "<address>/v1/identity/oidc/provider/$name", "jwt_supported_algs": ["ES256"]}
    role = {"role_type": "oidc", "allowed_redirect_uris": [REDIRECT], "bound_audiences": [CLIENT_ID]}
    query = {it: f"<start.data.auth_url.{it}>" for it in ("state", "nonce", "code_challenge", "code_challenge_method")}
    callback = Step("GET auth/oidc/oidc/callback", {"state": query["state"], "code": "<grant.code>"}, "login", "")
    yield from provider("confidential")
    yield from (Step("POST auth/oidc/config", config), Step("POST auth/oidc/role/:name", LIMITS | role))
    yield Step("POST auth/oidc/oidc/auth_url", {"redirect_uri": "<service>/other"}, token="")
    yield Step("POST auth/oidc/oidc/auth_url", {"redirect_uri": REDIRECT}, "start", "")
    yield from (authorize(random, query), callback, callback)
    yield from token_life(random, "oidc", Step("DELETE auth/oidc/role/:name"))


def wrapping(random: Choices) -> Steps:
    old, new = ({"token": f"<{it}.wrap_info.token>"} for it in ("old", "new"))
    endings = [
        Step("POST sys/wrapping/unwrap", new),
        Step("POST sys/wrapping/unwrap", {"token": None}, token=new["token"]),
        Step("POST auth/token/revoke-accessor", {"accessor": "<new.wrap_info.accessor>"}),
    ]
    yield from (Step("POST sys/wrapping/wrap", name="old"), Step("POST sys/wrapping/lookup", old))
    yield from (Step("POST sys/wrapping/rewrap", old, "new"), Step("POST sys/wrapping/unwrap", old))
    yield from (random.in_turn(endings), Step("POST sys/wrapping/lookup", new), Step("POST sys/wrapping/unwrap", new))


def certificate(random: Choices) -> Steps:
    role: dict[str, Json] = {"allow_any_name": False, "allowed_domains": ["example.test"], "allow_subdomains": True}
    options = ["allow_bare_domains", "allow_localhost", "allow_ip_sans", "allow_wildcard_certificates"]
    role |= {it: random.random() < 0.5 for it in options}
    names = ["example.test", "badexample.test", "example.test.other.test", "*.example.test", "localhost", "a b"]
    names += ["dev@other.test", "dev@example.test", "*.test", "a.*.example.test", "dev.example.test."]
    demands = [{field: it} for field in ("common_name", "alt_names") for it in names]
    demands += [{"ip_sans": "127.0.0.1"}, {"uri_sans": "spiffe://other.test/dev"}, {"other_sans": "1.2.3.4;UTF8:dev"}]
    demands += [{"serial_number": "dev"}, {"user_ids": "dev"}, {"ttl": "700h"}]
    inside, serial = {"common_name": "dev.example.test"}, "<leaf.data.serial_number>"
    status = Step("GET pki/cert/:serial", {":serial": serial})
    revocations = [
        Step("POST pki/revoke", {"serial_number": serial}),
        Step("POST pki/revoke-with-key", {"serial_number": serial, "private_key": "<leaf.data.private_key>"}),
        Step("POST sys/leases/revoke/:url_lease_id", {":url_lease_id": "<leaf.lease_id>"}),
    ]
    yield Step("POST pki/root/generate/:exported", {"ttl": 2000000})
    yield Step("POST pki/roles/:name", role | {"generate_lease": True})
    yield from (Step("POST pki/issue/:role", inside, "leaf"), status)
    yield Step("POST pki/issue/:role", {"common_name": "other.test"})
    yield Step("POST pki/sign/:role", inside | {"csr": "<other_csr>"})
    yield from (Step("POST pki/issue/:role", inside | it) for it in random.sample(demands, 6))
    yield from (
        random.in_turn(revocations),
        status,
        Step("LIST pki/certs/revoked"),
        Step("GET pki/cert/crl", name="crl"),
    )


def ssh_certificate(random: Choices) -> Steps:
    role = {"allowed_users": "dev,qa", "allowed_domains": "example.test", "allow_subdomains": True, "max_ttl": 3600}
    role |= {"allowed_extensions": "permit-pty", "allowed_critical_options": "force-command"}
    demands: list[dict[str, Json]] = [{"valid_principals": it} for it in ("dev,qa", "dev,root", "DEV", "*", "", ",")]
    hosts = ("dev.example.test", "example.test", "badexample.test", "")
    demands += [{"cert_type": "host", "valid_principals": it} for it in hosts]
    demands += [{"ttl": 7200}, {"key_id": "dev"}, {"extensions": {"dev": ""}}, {"critical_options": {"dev": ""}}]
    sign = Step("POST ssh/sign/:role", {"valid_principals": "dev"}, "signed")
    yield Step("POST ssh/config/ca")
    yield from (Step("POST ssh/roles/:role", role | {"allow_host_certificates": random.random() < 0.7}), sign)
    yield from (
        Step(sign.request, sign.values | it) for it in [{"valid_principals": "root"}, *random.sample(demands, 5)]
    )
    yield from (random.in_turn([Step("DELETE ssh/roles/:role"), Step("DELETE ssh/config/ca")]), sign)


def ssh_password(random: Choices) -> Steps:
    lease, in_path = ({it: "<otp.lease_id>"} for it in ("lease_id", ":url_lease_id"))
    verify = Step("POST ssh/verify", {"otp": "<otp.data.key>"}, "used", "")
    revocations = [
        Step("POST sys/leases/revoke/:url_lease_id", in_path),
        Step("POST sys/revoke/:url_lease_id", in_path),
        Step("POST sys/leases/revoke-prefix/:prefix", {":prefix": "ssh/creds"}),
    ]
    yield Step("POST ssh/roles/:role", {"key_type": "otp", "cidr_list": "127.0.0.0/8", "allowed_users": "dev"})
    yield from (Step("POST ssh/creds/:role", name="otp"), verify, verify)
    yield Step("POST ssh/creds/:role", random.choice([{"ip": "10.0.0.1"}, {"username": "root"}]))
    yield from (Step("POST ssh/creds/:role", name="otp"), Step("POST sys/leases/lookup", lease))
    yield Step("LIST sys/leases/lookup/:prefix", {":prefix": "ssh/creds"})
    yield Step("POST sys/leases/renew/:url_lease_id", in_path)
    yield from (random.in_turn(revocations), verify, Step("POST sys/leases/lookup", lease))


def totp(_: Choices) -> Steps:
    check = Step("POST totp/code/:name", {"code": "<key.data.url.code>"}, "used")
    yield Step("POST totp/keys/:name", {"generate": True, "key": None, "period": 3600, "skew": 1}, "key")
    yield from (check, check, Step("DELETE totp/keys/:name"), Step(check.request, {"code": "<key.data.url.next_code>"}))


def transit(random: Choices) -> Steps:
    key = "transit/keys/:name"
    old, new = (Step("POST transit/decrypt/:name", {"ciphertext": f"<{it}.data.ciphertext>"}) for it in ("old", "new"))
    yield Step(f"POST {key}", {"exportable": True, "allow_plaintext_backup": True})
    yield from (Step("POST transit/encrypt/:name", name="old"), old, Step(f"POST {key}/rotate"))
    yield Step("POST transit/rewrap/:name", old.values, "new")
    yield Step(
        f"POST {key}/config", {"min_decryption_version": 2, "min_encryption_version": 2, "deletion_allowed": True}
    )
    yield from (old, new, Step(f"POST {key}/trim", {"min_available_version": 2}))
    yield from (Step("GET transit/backup/:name", name="saved"), Step(f"DELETE {key}"), new)
    restores = [Step(f"POST transit/restore{it}", {"backup": "<saved.data.backup>"}, "key") for it in ("", "/:name")]
    yield from (random.in_turn(restores), old, new)


Lifecycle = Callable[[Choices], Steps]


def turns(lifecycle: Lifecycle) -> int:
    """Returns the number of sequences that try each ending of a lifecycle."""
    choices = Choices(0)
    list(lifecycle(choices))
    return choices.turns


# The areas in which each lifecycle stores objects. Random calls between its steps come from them.
LIFECYCLES: dict[Lifecycle, list[str]] = {
    token: ["auth/token"],
    userpass: ["auth/userpass"],
    approle: ["auth/approle"],
    jwt: ["auth/jwt"],
    mfa: ["identity/mfa", "auth/userpass"],
    identity_token: ["identity/oidc", "auth/userpass"],
    oidc_provider: ["identity/oidc", "auth/userpass"],
    oidc_login: ["identity/oidc", "auth/userpass", "auth/oidc"],
    wrapping: ["sys/wrapping"],
    certificate: ["pki"],
    ssh_certificate: ["ssh"],
    ssh_password: ["ssh"],
    totp: ["totp"],
    transit: ["transit"],
}
