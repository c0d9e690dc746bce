"""Generates users, groups, tokens and changes, and compares each answer with the model."""

from dataclasses import dataclass, replace

from ..connection import Response, SetupError
from . import omissions
from .model import Entity, Rule, Token
from .world import POLICIES, World

STEPS = 24
PROBES_PER_STEP = 12
# The names are also folders, so that templates matter.
USERS = ("prod", "shop")
GROUPS = ("g", "h")
NETWORKS = ["127.0.0.0/8"]


@dataclass
class User:
    policies: set[str]
    is_bound: bool
    password: str
    entity: Entity
    logins: list[Token]


class History(World):
    users: dict[str, User]
    tokens: list[Token]

    def run(self) -> None:
        self.prepare()

        common = [self.delegate] * 8 + [self.change_policy, self.change_entity, self.change_group, self.omit] * 2
        steps = [*common, self.log_in_again, self.change_user, self.set_password, self.replace_user]
        for _ in range(STEPS):
            self.random.choice(steps)()
            self.check(self.tokens[-1])
            self.check(self.random.choice(self.tokens))

        self.reorganize()

    def prepare(self) -> None:
        if self.namespace:
            self.server.require("POST", f"sys/namespaces/{self.namespace.rstrip('/')}")
        self.require("POST", f"sys/mounts/{self.mount}", {"type": "kv-v2"})
        self.require("POST", f"sys/auth/{self.name}", {"type": "userpass"})
        self.accessor = self.send("GET", f"sys/auth/{self.name}").data["accessor"]
        omissions.prepare(self)

        self.write_rules("creator", [Rule("auth/token/create*", frozenset({"update"}))])
        self.write_rules("sudo", [Rule("auth/token/create*", frozenset({"update", "sudo"}))])
        for name in POLICIES:
            self.write_policy(name)

        listed = {"allowed_policies": self.full({*POLICIES, "creator"}), "orphan": True}
        self.require("POST", f"auth/token/roles/{self.name}-listed", listed)
        self.require("POST", f"auth/token/roles/{self.name}-open", {"disallowed_policies": ["other"]})

        self.users, self.tokens = {}, []
        for name in USERS:
            self.add_user(name)
            self.log_in(name)
        for group in GROUPS:
            self.change_group(group)

    def check(self, token: Token) -> None:
        probes = self.random.sample(self.probes(), PROBES_PER_STEP)
        listed = self.send("POST", "sys/capabilities", {"token": token.secret, "paths": [it.path for it in probes]})
        rule = "1 a deny wins" if not token.creator and not token.entity_only_refuses else "2 delegation never widens"
        rule = rule if token.is_valid else "3 removal ends access"

        for probe in probes:
            verdict, is_allowed = self.model.verdict(token, probe), self.allows(token, probe)
            evidence = f"{token.label} {'may' if is_allowed else 'may not'} {probe.capability} {probe.path}"
            self.expect(verdict.may if is_allowed else not verdict.must, rule, evidence)
            self.counts["(allowed)" if verdict.must else "(left open)" if verdict.may else "(refused)"] += 1

            is_listed = probe.capability in listed.data.get(probe.path, [])
            self.expect(is_listed == is_allowed, "1 capabilities agree", evidence)

    def add_token(self, response: Response, policies: set[str], entity: Entity | None) -> Token:
        token = Token(response.body["auth"]["client_token"], f"token {len(self.tokens)}", set(policies), entity)
        self.tokens.append(token)
        self.timeline.append(f"  that is {token.label}")
        return token

    def delegate(self) -> None:
        creators = [it for it in self.tokens if it.is_valid and not it.is_batch]
        if not creators:
            self.log_in_again()
            return

        creator = self.random.choice(creators)
        is_sudo = "sudo" in creator.policies
        endpoint = self.random.choice(["", "", "", "-orphan", f"/{self.name}-listed", f"/{self.name}-open"])
        is_exempt, is_orphan = endpoint.endswith("listed"), endpoint.endswith(("listed", "orphan"))
        is_batch = self.random.random() < 0.2

        own = {it for it in sorted(creator.policies - {"sudo"}) if self.random.random() < 0.7}
        named = self.random.choice([None, own, own, own | self.some_policies(2)])
        named = None if named is None and not is_exempt else {*(named or ()), "creator"}
        body = {"type": "batch" if is_batch else "service", **({"policies": self.full(named)} if named else {})}
        response = self.change("POST", f"auth/token/create{endpoint}", body, creator)

        lacks_policy = bool(named and named - creator.policies)
        if lacks_policy and is_sudo and endpoint.endswith("open") and not response.ok:
            return
        is_permitted = is_sudo or is_exempt or not lacks_policy
        self.expect(response.ok == is_permitted, "2 a token gets only the creator's policies", response.error)
        if not response.ok:
            return

        token = self.add_token(response, named or creator.policies, None if is_orphan else creator.entity)
        token.is_batch = is_batch
        token.parent = None if is_orphan else creator
        token.creator = None if is_sudo or is_exempt else creator
        token.entity_only_refuses = bool(token.entity) and (bool(named) or creator.entity_only_refuses)
        token.is_bound = creator.is_bound and bool(token.creator)
        if token.is_bound:
            networks = self.send("POST", "auth/token/lookup", {"token": token.secret}).data.get("bound_cidrs")
            self.expect(networks == NETWORKS, "2 a token keeps the creator's networks", f"it has {networks}")

    def change_policy(self) -> None:
        self.write_policy(self.random.choice(POLICIES))

    def change_entity(self) -> None:
        entity = self.users[self.random.choice(USERS)].entity
        entity.policies = self.some_policies(2)
        self.require("POST", f"identity/entity/id/{entity.id}", {"policies": self.full(entity.policies)})

    def change_group(self, group: str | None = None) -> None:
        group = group or self.random.choice(GROUPS)
        members = [it.entity for it in self.users.values() if self.random.random() < 0.6]
        for entity in (it.entity for it in self.tokens if it.entity):
            entity.groups = entity.groups | {group} if entity in members else entity.groups - {group}

        self.model.groups[group] = self.some_policies(2)
        body = {"policies": self.full(self.model.groups[group]), "member_entity_ids": [it.id for it in members]}
        self.require("POST", f"identity/group/name/{self.name}-{group}", body)

    def omit(self) -> None:
        omissions.write(self)

    def add_user(self, name: str) -> None:
        policies = self.some_policies(3) | {"creator"}
        policies |= {it for it, share in ((POLICIES[0], 0.8), ("sudo", 0.25)) if self.random.random() < share}
        user = User(policies, self.random.random() < 0.5, "first", Entity("", name), [])

        body = {"token_policies": self.full(policies), "token_bound_cidrs": NETWORKS if user.is_bound else []}
        self.require("POST", f"auth/{self.name}/users/{name}", {**body, "password": user.password})
        self.users[name] = user

    def try_login(self, name: str) -> Response:
        response = self.send("POST", f"auth/{self.name}/login/{name}", {"password": self.users[name].password}, "")
        self.timeline.append(f"{name} logs in → {response.error}")
        return response

    def log_in(self, name: str) -> None:
        user, response = self.users[name], self.try_login(name)
        if not response.ok:
            raise SetupError(self.timeline[-1])

        user.entity.id = response.body["auth"]["entity_id"]
        token = self.add_token(response, user.policies, user.entity)
        token.is_bound = user.is_bound
        user.logins.append(token)

    def log_in_again(self) -> None:
        self.log_in(self.random.choice(USERS))

    def change_user(self) -> None:
        name = self.random.choice(USERS)
        user = self.users[name]
        user.policies = user.policies ^ self.some_policies(1)
        self.require("POST", f"auth/{self.name}/users/{name}/policies", {"token_policies": self.full(user.policies)})

        for token in user.logins:
            renews = self.change("POST", "auth/token/renew-self", {}, token).ok
            is_current = token.is_valid and token.policies == user.policies
            self.expect(renews == is_current, "3 a renewal needs unchanged policies", token.label)

    def set_password(self) -> None:
        name = self.random.choice(USERS)
        user = self.users[name]
        password = self.random.choice(["first", "second"])
        endpoint = self.random.choice(["", "/password"])
        self.require("POST", f"auth/{self.name}/users/{name}{endpoint}", {"password": password})

        for token in user.logins:
            token.is_revoked |= password != user.password
        user.password = password
        self.check(user.logins[-1])

    def replace_user(self) -> None:
        """Deletes a user, and gives the name to another person."""
        name = self.random.choice(USERS)
        former = self.users[name]
        self.require("DELETE", f"auth/{self.name}/users/{name}")
        for token in former.logins:
            token.is_revoked = True
        self.check(former.logins[-1])

        self.add_user(name)
        if former.entity.policies or former.entity.groups:
            self.expect(not self.try_login(name).ok, "3 a new user does not get a former entity", name)
        # The administrator decides that the new user has the same entity.
        alias = self.alias(former.entity)
        self.require("POST", alias, {"name": name, "canonical_id": former.entity.id, "mount_accessor": self.accessor})
        self.users[name].entity = former.entity
        self.log_in(name)

    def alias(self, entity: Entity) -> str:
        return (
            f"identity/entity-alias/id/{self.send('GET', f'identity/entity/id/{entity.id}').data['aliases'][0]['id']}"
        )

    def reorganize(self) -> None:
        """Makes a change that names no restriction. Whether the server accepts it or not, each `deny` must hold."""
        denied = [(token, it) for token in self.tokens for it in self.probes() if self.model.is_denied(token, it)]
        entity = self.users[self.random.choice(USERS)].entity
        other = self.require("POST", "identity/entity", {"name": f"{self.name}-other"}).data["id"]
        alias = {"name": entity.name, "canonical_id": entity.id, "mount_accessor": self.accessor}
        moved = f"{self.name}/moved"

        method, path, body = self.random.choice(
            [
                ("POST", self.alias(entity), {**alias, "name": "other"}),
                ("POST", self.alias(entity), {**alias, "canonical_id": other}),
                ("DELETE", self.alias(entity), None),
                ("POST", "identity/entity/merge", {"from_entity_ids": [entity.id], "to_entity_id": other}),
                ("POST", "sys/remount", {"from": self.mount, "to": moved}),
            ]
        )
        is_accepted = self.change(method, path, body).ok
        self.counts["(reorganization accepted)" if is_accepted else "(reorganization rejected)"] += 1
        if is_accepted and path == "sys/remount":
            self.server.await_path(f"{self.namespace}{moved}/config")
            self.mount = moved

        for token, probe in denied:
            probe = replace(probe, mount=self.mount)
            evidence = f"{token.label} may {probe.capability} {probe.path}"
            self.expect(not self.allows(token, probe), "4 a reorganization lifts no deny", evidence)
