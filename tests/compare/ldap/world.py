"""What is true in one history: the directory, the configuration of the mount, and what the administrator has set."""

from collections import defaultdict
from dataclasses import dataclass, field

from .directory import PORTS, SUFFIX, Person


@dataclass
class Entity:
    """The entity of an alias. A change of the alias replaces this object."""

    grant: str | None = None
    denial: str | None = None
    is_disabled: bool = False
    needs_code: bool = False
    # Whether the administrator has given the alias to this entity, with version 0.6.0 or later.
    is_assigned: bool = False

    @property
    def is_restricted(self) -> bool:
        return bool(self.denial) or self.is_disabled or self.needs_code


@dataclass
class World:
    name: str
    userattr: str
    # The attributes that `userfilter` compares with the username.
    compared: list[str]
    username_as_alias: bool
    # The attribute with which each DN begins.
    naming: str
    has_bindings: bool = True
    # The server that answers, and whether `url` also names the other one.
    port: int = PORTS[0]
    has_standby: bool = False
    id_kind: str = "entryUUID"
    people: list[Person] = field(default_factory=list)
    # For each group of the directory, the usernames and DNs of its members.
    members: defaultdict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    restricted_records: set[str] = field(default_factory=set)
    entities: defaultdict[str, Entity] = field(default_factory=lambda: defaultdict(Entity))

    @property
    def base(self) -> str:
        return f"ou={self.name},{SUFFIX}"

    @property
    def url(self) -> str:
        standbys = [port for port in PORTS if port != self.port and self.has_standby]
        return ",".join(f"ldap://127.0.0.1:{port}" for port in [self.port, *standbys])

    @property
    def source(self) -> str:
        """Returns the kind of the IDs that the mount sees, and their server."""
        return f"{self.id_kind}@{self.port}"

    def dn(self, person: Person) -> str:
        return f"{self.naming}={person.values(self.naming)[0]},ou={person.unit},{self.base}"

    def entry_id(self, person: Person) -> str:
        """Returns the ID that the mount sees, in the form of the endpoint `bindings`."""
        values = {
            "entryUUID": person.entry_uuid(self.port),
            "objectGUID": person.serial.encode().hex(),
            "dn": self.dn(person),
        }
        return f"{self.id_kind}:{values[self.id_kind]}"

    def login_names(self, person: Person) -> list[str]:
        return [name for attribute in self.compared for name in person.values(attribute)]

    def primary_name(self, person: Person) -> str | None:
        values = person.values(self.userattr if self.userattr in self.compared else self.compared[0])
        if len(values) != 1:
            return None

        # A name that finds two entries is not primary.
        found = [it for it in self.people if values[0] in self.login_names(it)]
        return values[0] if len(found) == 1 else None

    def vault_alias(self, person: Person, typed: str) -> str:
        """Returns the alias that Vault uses. Each login on Vault checks this function."""
        if self.username_as_alias and self.userattr != self.naming:
            return typed
        return person.values(self.userattr)[0]

    def is_restricted(self, name: str) -> bool:
        """Reports whether a username or a DN has a deny, MFA or a disabled entity."""
        groups = (members for group, members in self.members.items() if not group.startswith("of-"))
        return name in self.restricted_records or self.entities[name].is_restricted or any(name in it for it in groups)
