"""The random steps of one history. Each step changes the directory, or acts on all servers."""

import re
from collections import Counter
from dataclasses import dataclass, replace
from random import Random

from ..connection import SetupError
from .accounts import Account, Accounts
from .deployment import (
    ADDRESSES,
    COMMON_NAMES,
    DENIALS,
    ENTITY_GRANTS,
    NAMES,
    RESTRICTED_GROUPS,
    UIDS,
    Mount,
    Names,
    Outcome,
    Verdict,
)
from .directory import ID_KINDS, PASSWORD, PORTS, UNITS, Directory, Person, reader
from .invariants import COMMAND, Login
from .world import Entity, World

FILTERS = (["uid"], ["mail"], ["uid", "mail"], ["uid", "mail"], ["mail", "uid"])


@dataclass
class Violation:
    seed: int
    invariant: str
    evidence: str
    timeline: list[str]


class History:
    vault: Mount

    def __init__(self, seed: int, directory: Directory, counts: Counter[str]) -> None:
        self.seed = seed
        self.random = Random(seed)
        self.directory = directory
        self.counts = counts
        self.round = 0
        self.hired = 0
        self.was_rebuilt = False
        self.timeline: list[str] = []
        # The first violation of each invariant.
        self.violations: dict[str, Violation] = {}

        self.ours: Mount | None = None
        # False while a release before 0.5.0 runs, whose refusals have no remedies.
        self.is_checked = True

        self.world = World(
            name=f"history{seed}",
            userattr=self.random.choice(["uid", "uid", "uid", "mail", "mail", "cn"]),
            compared=self.random.choice(FILTERS),
            username_as_alias=self.random.random() < 0.4,
            naming=self.random.choice(["uid", "uid", "cn"]),
        )
        self.accounts = Accounts(self.world)

    @property
    def mounts(self) -> list[Mount]:
        return [self.vault, self.ours] if self.ours else [self.vault]

    @property
    def is_current(self) -> bool:
        """Reports whether Strongroom runs in version 0.6.0 or later."""
        return self.ours is not None and not self.accounts.is_earlier_release

    def note(self, text: str) -> None:
        self.timeline.append(f"round {self.round}: {text}")

    def fail(self, invariant: str, evidence: str) -> None:
        self.violations.setdefault(invariant, Violation(self.seed, invariant, evidence, list(self.timeline)))

    # The steps in the directory.

    def found_company(self) -> None:
        for dn in [self.world.base, *(f"ou={unit},{self.world.base}" for unit in UNITS)]:
            self.directory.add(dn, objectClass=["organizationalUnit"])
        for _ in range(3):
            self.join()

    def change_directory(self) -> None:
        steps = [self.join, self.leave, self.rename, self.move, self.change_addresses, self.rebuild]
        for step in self.random.choices(steps, [4, 3, 4, 1, 4, 0.6], k=self.random.randrange(3)):
            step()

    def pick(self, pool: list[str]) -> str:
        """Returns a name that nobody has, except for some namesakes."""
        taken = [name for person in self.world.people for name in person.all_values]
        free = [name for name in pool if name not in taken]
        return self.random.choice(free if free and self.random.random() < 0.9 else pool)

    def is_vacant(self, person: Person) -> bool:
        return all(self.world.dn(it) != self.world.dn(person) for it in self.world.people)

    def create_entry(self, person: Person) -> None:
        person.created = self.round
        person.modified = self.round
        person.serial = f"{self.seed}-{person.number}-{len(self.timeline)}"
        self.directory.add_person(self.world.dn(person), person)
        self.world.people.append(person)
        self.note(f"{self.world.dn(person)} is created for {person}")

    def delete_entry(self, person: Person) -> None:
        self.directory.delete(self.world.dn(person))
        self.world.people.remove(person)

    def join(self) -> None:
        self.hired += 1
        addresses = [self.pick(ADDRESSES)]
        # A common name may be the username of another person.
        cn = self.pick(COMMON_NAMES) if self.random.random() < 0.85 else self.random.choice(UIDS)
        person = Person(self.hired, self.pick(UIDS), cn, addresses, self.random.choice(UNITS))
        if self.is_vacant(person):
            self.create_entry(person)

    def leave(self) -> None:
        if len(self.world.people) > 1:
            person = self.random.choice(self.world.people)
            self.delete_entry(person)
            self.note(f"person {person.number} leaves")

    def rename(self) -> None:
        person = self.random.choice(self.world.people)
        cn = self.random.choice([person.cn, self.pick(COMMON_NAMES)])
        self.update(person, replace(person, uid=self.pick(UIDS), cn=cn))

    def move(self) -> None:
        person = self.random.choice(self.world.people)
        self.update(person, replace(person, unit=self.random.choice(UNITS)))

    def change_addresses(self) -> None:
        person = self.random.choice(self.world.people)
        addresses = list(dict.fromkeys([*person.mail, self.pick(ADDRESSES)]))
        self.random.shuffle(addresses)
        self.update(person, replace(person, mail=addresses[: self.random.randint(1, 3)]))

    def update(self, person: Person, changed: Person) -> None:
        dn = self.world.dn(changed)
        if dn != self.world.dn(person):
            if not self.is_vacant(changed):
                return
            self.directory.move(self.world.dn(person), dn)

        vars(person).update(vars(changed), modified=self.round)
        for attribute in ("uid", "cn", "mail"):
            self.directory.set(dn, attribute, person.values(attribute))
        self.note(f"the entry becomes {person}")

    def rebuild(self) -> None:
        people = list(self.world.people)
        for person in people:
            self.delete_entry(person)

        self.world.naming = self.random.choice(["uid", "cn"])
        self.was_rebuilt = True
        self.note("the directory is rebuilt")
        for person in people:
            if self.is_vacant(person):
                self.create_entry(person)

    # The steps of the administrator.

    def act(self) -> None:
        if self.was_rebuilt and self.ours and self.is_checked and self.random.random() < 0.7:
            self.note("rebind all=true")
            self.ours.write("rebind", all=True)
            self.accounts.open(self.round, None)
        self.was_rebuilt = False

        steps = [self.write_record, self.add_member, self.edit_entity, self.change_alias, self.change_server]
        for step in self.random.choices(steps, [3, 2, 4, 2, 1.5], k=self.random.randint(1, 3)):
            step()

        for _ in range(3):
            person = self.random.choice(self.world.people)
            self.try_login(person, self.random.choice(self.world.login_names(person)))

    def configure(self) -> None:
        world = self.world
        comparisons = "".join(f"({attribute}={{{{.Username}}}})" for attribute in world.compared)
        config = {
            "url": world.url,
            "binddn": reader(world.id_kind),
            "userattr": world.userattr,
            "userfilter": f"(|{comparisons})",
            "username_as_alias": world.username_as_alias,
        }
        self.note(f"config {config}")
        for mount in self.mounts:
            mount.write(
                "config", bindpass=PASSWORD, userdn=world.base, groupdn=world.base, token_policies="base", **config
            )

    def disable_bindings(self, ours: Mount) -> None:
        self.note("config disable_name_bindings=true")
        ours.write("config", disable_name_bindings=True)
        self.world.has_bindings = False

    def change_server(self) -> None:
        self.world.port = self.random.choice(PORTS)
        self.world.has_standby = self.random.random() < 0.5
        self.world.id_kind = self.random.choices(ID_KINDS, [4, 1, 1])[0]
        self.configure()

    def any_name(self) -> str:
        """Returns a name of somebody, or sometimes one that is former or future."""
        person = self.random.choice(self.world.people)
        used = self.world.login_names(person) + person.values(self.world.userattr)
        return self.random.choice(used if self.random.random() < 0.75 else self.accounts.names or NAMES)

    def write_record(self) -> None:
        name = self.any_name()
        restriction = self.random.choice([*DENIALS, *RESTRICTED_GROUPS]) if self.random.random() < 0.25 else None
        policies = [f"record-{name}", *([restriction] if restriction in DENIALS else [])]
        groups = [restriction] if restriction in RESTRICTED_GROUPS else []

        self.note(f"users/{name} gets the policies {policies} and the groups {groups}")
        self.world.restricted_records.discard(name)
        if restriction:
            self.world.restricted_records.add(name)
        for mount in self.mounts:
            mount.write(f"users/{name}", policies=policies, groups=",".join(groups))

    def add_member(self) -> None:
        member = self.any_name()
        group = f"of-{member}"
        if self.random.random() < 0.25:
            group = self.random.choice(RESTRICTED_GROUPS)
            member = self.random.choice([member, member, self.world.dn(self.random.choice(self.world.people))])
        else:
            for mount in self.mounts:
                mount.write(f"groups/{group}", policies=f"group-{member}")

        # The group has only its newest member, so that restrictions also end.
        dn = f"cn={group},{self.world.base}"
        if not self.world.members[group]:
            self.directory.add(dn, objectClass=["organizationalRole", "extensibleObject"])
        self.world.members[group] = [member]
        self.directory.set(dn, "member", [member] if "=" in member else [])
        self.directory.set(dn, "memberUid", [] if "=" in member else [member])
        self.directory.apply()
        self.note(f"the group {group} has the member {member}")

    def edit_entity(self) -> None:
        name = self.any_name()
        entity = self.world.entities[name]
        restriction = self.random.choice([*DENIALS, "disabled", "code"]) if self.random.random() < 0.35 else None
        entity.grant = self.random.choice(ENTITY_GRANTS)
        entity.denial = restriction if restriction in DENIALS else None
        entity.is_disabled = restriction == "disabled"
        entity.needs_code = restriction == "code"
        self.store_entity(name)

    def store_entity(self, name: str) -> None:
        entity = self.world.entities[name]
        policies = [policy for policy in (entity.grant, entity.denial) if policy]
        self.note(f"the alias {name} has {entity}")
        for mount in self.mounts:
            mount.set_entity(name, policies, entity.is_disabled, entity.needs_code)

    def change_alias(self) -> None:
        entities = self.world.entities
        name = self.random.choice([self.any_name(), *self.accounts.names])
        new_name = self.any_name()
        way = self.random.choice(["rename", "link", "delete"])

        if way == "rename" and new_name != name:
            self.note(f"the alias {name} is renamed to {new_name}")
            entities[new_name] = replace(entities[name], is_assigned=self.is_current)
            entities[name] = Entity()
            for mount in self.mounts:
                mount.rename_alias(name, new_name)
        # Releases before 0.5.0 leave no trace of a new link, so the upgrade page asks to release such names.
        elif way == "link" and self.is_checked:
            self.note(f"the alias {name} is linked to a new entity")
            entities[name] = Entity(self.random.choice(ENTITY_GRANTS), is_assigned=self.is_current)
            for mount in self.mounts:
                mount.link(name)
            self.store_entity(name)
        else:
            self.note(f"the alias {name} is deleted")
            entities[name] = Entity()
            for mount in self.mounts:
                mount.delete_alias(name)

    # Logins, and the remedies for their refusal.

    def try_login(self, person: Person, typed: str) -> None:
        """Logs in. After a refusal, the administrator may run its command, which must end that refusal."""
        if self.ours is None:
            self.note(f"person {person.number} logs in as {typed}: {self.on_vault(person, typed)}")
            return

        login = self.log_in(self.ours, person, typed)
        while self.is_checked and login.is_stricter and login.ours.verdict is Verdict.REFUSAL:
            if self.violations or self.random.random() < 0.4:
                return

            refusal = login.ours
            self.remedy(self.ours, login)
            login = self.log_in(self.ours, person, typed)
            if login.ours == refusal:
                self.fail("every refusal has a remedy", "the command has not ended the refusal")

    def on_vault(self, person: Person, name: str) -> Outcome:
        outcome = self.vault.log_in(name, person.password)
        if outcome.alias not in ("", self.world.vault_alias(person, name)):
            raise SetupError(f"history {self.seed}: Vault gives {name} the unexpected alias {outcome.alias}")
        return outcome

    def log_in(self, ours: Mount, person: Person, typed: str) -> Login:
        world = self.world
        with ours.deployment.log.open() as log:
            log.seek(0, 2)
            outcome = ours.log_in(typed, person.password)
            logged = log.read()

        on_vault = {name: self.on_vault(person, name) for name in dict.fromkeys([typed, *world.login_names(person)])}
        self.note(f"person {person.number} logs in as {typed}: {outcome}")
        self.timeline += [f"    Vault gives {name} {result}" for name, result in on_vault.items()]

        stored = ours.account(world.entry_id(person), [*person.all_values, *self.accounts.names])
        bound = Names(set(stored["names"]), set(stored["aliases"]))
        account = self.account_of(person, typed, bound.all)
        foreign = self.accounts.foreign_to(account)
        earlier = self.accounts.owned_by(account)
        shared = self.accounts.shared_with(person, bound.usernames)
        owner_aliases = self.accounts.aliases_beside(shared & {world.vault_alias(person, typed)})
        login = Login(
            world, person, typed, account, foreign, earlier, bound, shared, owner_aliases, outcome, on_vault, logged
        )

        if self.is_current:
            self.counts[f"{login.vault.verdict.value} on Vault, {outcome.verdict.value} on Strongroom"] += 1
            for invariant, evidence in login.violations():
                self.fail(invariant, evidence)

        # Of the refused logins, only those for the restrictions of another name store their bindings.
        is_stored = outcome.verdict is not Verdict.REFUSAL or "denied: your directory entry" in outcome.error
        if typed in bound.usernames and is_stored and stored["dn"] == world.dn(person):
            self.remember(login)
        return login

    def log_in_everybody(self, ours: Mount) -> list[Login]:
        """Logs in each person under each of her names."""
        return [self.log_in(ours, it, name) for it in self.world.people for name in self.world.login_names(it)]

    def account_of(self, person: Person, typed: str, bound: set[str]) -> Account:
        """Returns the account that the entry may have. Of several that a rebind offers, the server chooses one."""
        if account := self.accounts.recognize(person):
            if self.accounts.awaits_upgrade:
                self.accounts.join(account, person, bound)
            return account

        offered = self.accounts.rebindable(person, typed)
        offered.sort(key=lambda it: not self.accounts.owned_by(it).all <= bound)
        return offered[0] if offered else Account(person, self.world.dn(person))

    def remember(self, login: Login) -> None:
        self.accounts.assign(login.account, login.person, self.round if self.is_checked else None)
        self.accounts.give(login.bound, login.account)

        aliases = login.vault_aliases | {login.ours.alias}
        for alias in aliases & login.bound.aliases:
            login.account.entities[alias] = self.world.entities[alias]

        # The owner of a shared alias may keep the entity that the other account uses.
        for alias in aliases & login.shared & login.owner_aliases:
            self.accounts.alias_owners[alias].entities[alias] = self.world.entities[alias]

    def remedy(self, ours: Mount, login: Login) -> None:
        """Runs the command of a refusal on Strongroom, and makes the same change on Vault."""
        commands = COMMAND.findall(login.ours.error)
        # A refusal that offers to rebind a name, or in 0.6.0 to share it, also offers to release it.
        owner = self.accounts.holder(self.taken_name(commands[-1]) or "")
        is_same_person = owner is not None and owner.person is login.person
        shares = "/share " in commands[0] and self.random.random() < 0.7
        command = commands[0] if is_same_person or shares else commands[-1]
        words = command.replace("'", "").split()
        self.note(command)
        self.counts["remedy: " + re.sub(r"history\d+|[\w-]*\d[\w@.-]*", "*", " ".join(words))] += 1

        if words[1] == "login":
            # Another restriction may refuse this login too, and has its own command.
            name = words[-1].removeprefix("username=")
            inner = self.log_in(ours, login.person, name)
            while name not in inner.bound.usernames and COMMAND.search(inner.ours.error):
                refusal = inner.ours
                self.remedy(ours, inner)
                inner = self.log_in(ours, login.person, name)
                if inner.ours == refusal:
                    break
            return

        path = words[2]
        name = ours.alias_at(path) if path.startswith("identity/") else path.rpartition("/")[2]
        ours.deployment.run_command(command)

        if path.endswith("/rebind"):
            self.accounts.open(self.round, words[3].removeprefix("username="))
        elif path.endswith("/share"):
            self.accounts.shares[words[3].removeprefix("alias="), words[4].removeprefix("username=")] = self.round
        elif "/bindings/" in path:
            self.accounts.release(name)
        elif "/users/" in path:
            self.world.restricted_records.discard(name)
            self.vault.delete(f"users/{name}")
        elif path.startswith("identity/entity-alias/"):
            self.world.entities[name] = Entity()
            self.vault.delete_alias(name)
        else:
            self.world.entities[name].is_disabled = False
            self.vault.deployment.write(f"identity/entity/id/{self.vault.entity(name)['id']}", disabled=False)

    @staticmethod
    def taken_name(command: str) -> str | None:
        return command.replace("'", "").partition("/bindings/")[2] or None
