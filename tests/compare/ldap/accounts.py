"""Tracks which entry owns which name, and tells by the rules of the manual whether two entries are one person."""

from collections.abc import Callable
from dataclasses import dataclass, field

from .deployment import Names
from .directory import Person
from .world import Entity, World


@dataclass(eq=False)
class Account:
    # The person and the DN of the last login.
    person: Person
    dn: str
    ids: set[str] = field(default_factory=set)
    last_id: str = ""
    # The sources of the IDs, that of the last login first. Releases up to 0.5.0 have not stored them.
    sources: list[str] = field(default_factory=list)
    # The round of the binding. Release 0.4.0 has not stored it.
    bound: int | None = None
    # The round of a rebind that no login has followed yet, and its `username`.
    opened: int | None = None
    opened_for: str | None = None
    # The entities that the account could use at one of its logins, by their alias.
    entities: dict[str, Entity] = field(default_factory=dict)


class Accounts:
    def __init__(self, world: World) -> None:
        self.world = world
        self.all: list[Account] = []
        self.is_earlier_release = False
        # True before an upgrade. Releases up to 0.6.0 accept further IDs, join accounts and share aliases, and the
        # program to test must keep what they have stored.
        self.awaits_upgrade = False
        # The owners of the login names, and those of the aliases.
        self.owners: dict[str, Account] = {}
        self.alias_owners: dict[str, Account] = {}
        # The round in which the administrator has shared an alias with a username.
        self.shares: dict[tuple[str, str], int] = {}

    @property
    def names(self) -> list[str]:
        return [*(self.owners | self.alias_owners)]

    def holder(self, name: str) -> Account | None:
        """Returns the account that the endpoints `bindings` and `rebind` find under a name."""
        return self.owners.get(name) or self.alias_owners.get(name)

    def owned_by(self, account: Account) -> Names:
        return self.select(lambda owner: owner is account)

    def foreign_to(self, account: Account) -> Names:
        """Returns the names of the other accounts. With `username_as_alias`, each counts as both kinds."""
        foreign = self.select(lambda owner: owner is not account)
        return Names(foreign.all, foreign.all) if self.world.username_as_alias else foreign

    def shared_with(self, person: Person, usernames: set[str]) -> set[str]:
        """Returns the aliases that the administrator has shared with these names since the entry exists."""
        return {alias for (alias, name), time in self.shares.items() if name in usernames and person.created <= time}

    def aliases_beside(self, aliases: set[str]) -> set[str]:
        """Returns all aliases of the accounts that have these aliases."""
        owners = [self.alias_owners.get(alias) or self.owners.get(alias) for alias in aliases]
        return self.select(lambda owner: owner in owners).aliases

    def select(self, is_wanted: Callable[[Account], bool]) -> Names:
        usernames = {name for name, owner in self.owners.items() if is_wanted(owner)}
        aliases = {name for name, owner in self.alias_owners.items() if is_wanted(owner)}
        return Names(usernames, aliases)

    def related(self, person: Person) -> list[Account]:
        """Returns the accounts that own a name which the mount reads from this entry."""
        names = self.world.login_names(person) + person.values(self.world.userattr)
        return [owners[name] for name in names for owners in (self.owners, self.alias_owners) if name in owners]

    def recognize(self, person: Person) -> Account | None:
        """Returns the account that the entry must get without a rebind."""
        entry = self.world.entry_id(person)
        for account in self.all:
            if entry in account.ids:
                return account

        return self.guess(person) if self.awaits_upgrade else None

    def guess(self, person: Person) -> Account | None:
        """Returns the account that a release up to 0.6.0 gives to an entry with an unknown ID."""
        for account in self.related(person):
            is_other_kind = not any(it.startswith(f"{self.world.id_kind}:") for it in account.ids)
            if account.dn == self.world.dn(person) and (is_other_kind or self.may_be_copy(person, account)):
                return account
        return None

    def may_be_copy(self, person: Person, account: Account) -> bool:
        """Reports whether an entry is older than a binding, and on a server that has shown no ID for it."""
        if account.bound is None or person.created > account.bound:
            return False
        if self.is_earlier_release:
            return True
        if account.sources:
            return self.world.source not in account.sources
        return self.world.has_standby or person.modified <= account.bound

    def rebindable(self, person: Person, typed: str) -> list[Account]:
        """Returns the accounts that a rebind offers to an entry without an account."""
        primary = self.world.primary_name(person) or typed
        first = self.world.dn(person).partition(",")[0]
        offered = []
        for account in self.related(person):
            if account.opened is None or account.opened < person.created:
                continue

            earlier = account.dn.partition(",")[0]
            has_new_naming = not earlier.startswith(f"{self.world.naming}=")
            has_moved = (earlier == first or has_new_naming) and self.owners.get(primary) is account
            is_successor = account.dn == self.world.dn(person) or has_moved
            if is_successor or account.opened_for in (typed, primary):
                offered.append(account)
        return offered

    def join(self, account: Account, person: Person, names: set[str]) -> None:
        """Adds the owners of these names to an account, as 0.6.0 does after a rebind by name of the entry's DN."""
        for other in {self.holder(name) for name in names} - {account}:
            if other is None or other.opened_for is None or other.dn != self.world.dn(person):
                continue

            account.ids |= other.ids
            account.sources += other.sources
            account.entities |= other.entities
            self.all.remove(other)
            self.give(self.owned_by(other), account)

    def give(self, names: Names, account: Account) -> None:
        self.owners.update(dict.fromkeys(sorted(names.usernames), account))
        self.alias_owners.update(dict.fromkeys(sorted(names.aliases), account))

    def assign(self, account: Account, person: Person, now: int | None) -> None:
        """Notes that the server has given an account to an entry."""
        if self.recognize(person) is not account:
            account.ids.clear()
            account.sources.clear()
            account.bound = None
        if account not in self.all:
            self.all.append(account)

        account.person = person
        account.dn = self.world.dn(person)
        account.ids = {it for it in account.ids if not it.startswith("dn:") or it == f"dn:{account.dn}"}
        account.last_id = self.world.entry_id(person)
        account.ids.add(account.last_id)
        if not self.is_earlier_release:
            account.sources.insert(0, self.world.source)
        account.bound = now if account.bound is None else account.bound
        account.opened = None
        account.opened_for = None

    def open(self, now: int, username: str | None) -> None:
        """Notes a rebind of one account, or of all."""
        for account in self.all:
            if username is None or self.holder(username) is account:
                account.opened = now
                account.opened_for = username or account.opened_for

    def release(self, name: str) -> None:
        usernames = self.owned_by(self.owners[name]).usernames if name in self.owners else {name}
        for alias, username in list(self.shares):
            if alias == name or username in usernames:
                del self.shares[alias, username]

        for owners in (self.owners, self.alias_owners):
            if account := owners.pop(name, None):
                account.entities.pop(name, None)
                account.ids = {account.last_id}
                del account.sources[1:]
