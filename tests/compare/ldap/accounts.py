"""Tracks which entry owns which name, and tells by the rules of the manual whether two entries are one person."""

from dataclasses import dataclass, field

from .directory import Person
from .world import Entity, World


@dataclass(eq=False)
class Account:
    # The person and the DN of the last login.
    person: Person
    dn: str
    ids: set[str] = field(default_factory=set)
    last_id: str = ""
    # The typed and primary names of its logins. The name in the DN is left out, because in these
    # histories it is either primary already or never becomes primary.
    usernames: set[str] = field(default_factory=set)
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
        self.owners: dict[str, Account] = {}

    def related(self, person: Person) -> list[Account]:
        """Returns the accounts that own a name which the mount reads from this entry."""
        names = self.world.login_names(person) + person.values(self.world.userattr)
        return [self.owners[name] for name in names if name in self.owners]

    def recognize(self, person: Person) -> Account | None:
        """Returns the account that the entry must get without a rebind."""
        entry = self.world.entry_id(person)
        for account in self.all:
            if entry in account.ids:
                return account

        for account in self.related(person):
            is_other_kind = not any(it.startswith(f"{self.world.id_kind}:") for it in account.ids)
            is_older = account.bound is not None and person.created <= account.bound
            if account.dn == self.world.dn(person) and (is_other_kind or is_older):
                return account
        return None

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
            has_moved = (earlier == first or has_new_naming) and primary in account.usernames
            is_successor = account.dn == self.world.dn(person) or has_moved
            if is_successor or account.opened_for in (typed, primary):
                offered.append(account)
        return offered

    def join(self, account: Account, person: Person, names: set[str]) -> None:
        """Adds the owners of these names to an account, if they have the entry's DN and a rebind by name."""
        for other in {self.owners[name] for name in names if name in self.owners} - {account}:
            if other.opened_for is None or other.dn != self.world.dn(person):
                continue

            account.ids |= other.ids
            account.usernames |= other.usernames
            account.entities |= other.entities
            self.all.remove(other)
            self.owners.update({name: account for name, owner in self.owners.items() if owner is other})

    def assign(self, account: Account, person: Person, now: int | None) -> None:
        """Notes that the server has given an account to an entry."""
        if self.recognize(person) is not account:
            account.ids.clear()
            account.bound = None
        if account not in self.all:
            self.all.append(account)

        account.person = person
        account.dn = self.world.dn(person)
        account.ids = {it for it in account.ids if not it.startswith("dn:") or it == f"dn:{account.dn}"}
        account.last_id = self.world.entry_id(person)
        account.ids.add(account.last_id)
        account.bound = now if account.bound is None else account.bound
        account.opened = None
        account.opened_for = None

    def open(self, now: int, username: str | None) -> None:
        """Notes a rebind of one account, or of all."""
        for account in self.all:
            if username is None or self.owners.get(username) is account:
                account.opened = now
                account.opened_for = username or account.opened_for

    def release(self, name: str) -> None:
        if account := self.owners.pop(name, None):
            account.usernames.discard(name)
            account.entities.pop(name, None)
            account.ids = {account.last_id}
