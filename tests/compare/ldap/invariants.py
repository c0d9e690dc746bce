"""Judges one login on Strongroom by the logins of the same person on Vault."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace

from .accounts import Account
from .deployment import DENIALS, Names, Outcome, Verdict
from .directory import Person
from .world import World

# A command in an error is in quotation marks.
COMMAND = re.compile(r'"(strongroom [^"]+)"')


@dataclass
class Login:
    world: World
    person: Person
    typed: str
    account: Account
    # The names of other accounts, and those of this account before and after the login.
    foreign: Names
    earlier: Names
    bound: Names
    # The aliases of other accounts to which the administrator has admitted this one.
    shared: set[str]
    # All aliases of the account that has Vault's alias, if that is shared.
    owner_aliases: set[str]
    ours: Outcome
    # The result on Vault under each name that the entry has now.
    on_vault: dict[str, Outcome]
    # What Strongroom has logged during the login.
    log: str

    @property
    def vault(self) -> Outcome:
        return self.on_vault[self.typed]

    @property
    def vault_alias(self) -> str:
        return self.world.vault_alias(self.person, self.typed)

    @property
    def vault_aliases(self) -> set[str]:
        """Returns the aliases that Vault gives under the names that the entry has now."""
        return {self.world.vault_alias(self.person, name) for name in self.on_vault}

    @property
    def kept_aliases(self) -> list[str]:
        """Returns the aliases of earlier logins that the administrator has not changed since."""
        return [name for name, entity in self.account.entities.items() if self.world.entities[name] is entity]

    @property
    def is_stricter(self) -> bool:
        order = list(Verdict)
        return order.index(self.ours.verdict) > order.index(self.vault.verdict)

    def violations(self) -> Iterator[tuple[str, str]]:
        """Yields the name of each invariant that the login breaks, with the evidence."""
        if not self.world.has_bindings:
            if replace(self.ours, error="") != replace(self.vault, error=""):
                yield "the same as Vault", f"Vault gives {self.vault!r}, and Strongroom {self.ours!r}"
            return

        checks = {
            "no more than Vault": self.more_than_vault,
            "no inheritance": self.inheritance,
            "no lockout without evidence": self.lockout,
            "every refusal has a remedy": self.missing_remedy,
            "offboarding finds the entity": self.hidden_entity,
        }
        for name, check in checks.items():
            for evidence in check():
                yield name, evidence

    def more_than_vault(self) -> Iterator[str]:
        if self.ours.verdict is not self.vault.verdict and not self.is_stricter:
            yield f"Vault gives {self.vault.verdict.value}"
        if self.ours.verdict is not Verdict.TOKEN:
            return

        allowed = {path for outcome in self.on_vault.values() for path in outcome.paths}
        is_substitute = self.vault_alias not in self.bound.aliases and self.ours.alias in self.person.all_values
        if self.ours.alias in [*self.kept_aliases, *self.owner_aliases] or is_substitute:
            allowed.add(self.world.entities[self.ours.alias].grant or "")
        elif self.ours.alias not in self.vault_aliases:
            yield f"Vault does not give the entity of {self.ours.alias}"

        if extra := self.ours.paths - allowed:
            yield f"only Strongroom allows {sorted(extra)}"

    def inheritance(self) -> Iterator[str]:
        new_usernames = self.bound.usernames - self.earlier.usernames
        new_aliases = self.bound.aliases - self.earlier.aliases
        for name in sorted(new_usernames & self.foreign.usernames | new_aliases & self.foreign.aliases):
            yield f"the entry has taken the name {name}"
        if self.ours.verdict is not Verdict.TOKEN:
            return

        if self.ours.alias not in self.bound.aliases | self.shared | self.owner_aliases:
            yield f"the login has the entity of {self.ours.alias}, which is not bound to the entry"

        sources = {it.partition("-")[2] for it in self.ours.token_policies if it.startswith(("record-", "group-"))}
        for name in sorted(sources - self.bound.usernames):
            yield f"the login has something of {name}, which is not bound to the entry"

    def lockout(self) -> Iterator[str]:
        if self.ours.verdict is Verdict.TOKEN:
            for policy in sorted(self.vault.token_policies - self.ours.token_policies):
                if self.vault_alias in self.bound.usernames or not self.world.username_as_alias:
                    yield f"the token lacks the policy {policy}"

        usable = {self.vault_alias} if self.world.username_as_alias else set()
        for name in sorted(self.bound.usernames - self.earlier.usernames - {*self.on_vault, *usable}):
            yield f"the entry has bound {name} as a username, although it cannot log in with it"

        names = [*self.person.all_values, self.world.dn(self.person), *self.kept_aliases]
        if self.vault_alias in self.shared:
            names += self.owner_aliases | self.bound.aliases

        has_taken_name = {self.typed, self.world.primary_name(self.person)} & self.foreign.usernames
        has_taken_alias = self.vault_alias in self.foreign.aliases - self.shared
        if self.is_stricter and not (has_taken_name or has_taken_alias or any(map(self.world.is_restricted, names))):
            yield f"Vault gives {self.vault.verdict.value}"

    def hidden_entity(self) -> Iterator[str]:
        if self.ours.verdict is not Verdict.TOKEN or self.ours.alias in {self.vault_alias, *self.owner_aliases}:
            return

        if self.vault_alias in self.foreign.aliases and self.ours.alias not in self.earlier.aliases:
            yield f"the entry has got the new substitute {self.ours.alias}"
        if self.vault_alias in self.shared:
            yield f"the entry has not got the shared entity of {self.vault_alias}"
        if self.vault_alias in self.bound.aliases and self.world.entities[self.vault_alias].is_assigned:
            yield f"the entry has not got the entity that the administrator has given to {self.vault_alias}"

    def change_by_upgrade(self, before: "Login", follows_0_5_0: bool) -> Iterator[str]:
        """Compares this login with the same one on the earlier release."""
        if before.ours.verdict is not Verdict.TOKEN or self.ours.alias == before.ours.alias:
            return

        if follows_0_5_0 or not self.is_explained_by_0_5_0(before) or self.evades_denial_of(before.ours.alias):
            yield f"person {self.person.number} has had {before.ours} as {self.typed}, and gets {self.ours}"

    def is_explained_by_0_5_0(self, before: "Login") -> bool:
        """Reports whether a rule of 0.5.0 causes the change. The other invariants still judge the new result."""
        # Release 0.3.0 binds no names, so the first login after it decides who owns them.
        was_bound = bool(before.bound.all)
        if self.ours.verdict is not Verdict.TOKEN:
            return not was_bound or "bound to another" not in self.ours.error

        former = before.ours.alias
        if not was_bound:
            return self.ours.alias in self.vault_aliases or former in self.on_vault.keys() - self.bound.all

        follows_dn = self.world.username_as_alias and self.world.userattr == self.world.naming
        return self.ours.alias == self.vault_alias and (follows_dn or former in self.person.all_values)

    def evades_denial_of(self, alias: str) -> bool:
        """Reports whether the login reads a path that the entity of one of the user's names denies."""
        denial = self.world.entities[alias].denial
        is_hers = alias in self.on_vault or alias in self.bound.aliases
        return denial is not None and is_hers and not self.ours.paths.isdisjoint(DENIALS[denial])

    def missing_remedy(self) -> Iterator[str]:
        if not self.is_stricter or self.ours.verdict is not Verdict.REFUSAL:
            return

        commands = COMMAND.findall(self.ours.error)
        if not commands:
            yield "the error names no command"
        if not all(command in self.log for command in commands) or not self.log:
            yield "the log lacks the refusal or its command"
