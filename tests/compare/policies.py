"""Generates policies whose rules just match a call, or just miss it."""

from random import Random

from .calls import Call, Policy
from .connection import Json

ALL = ["create", "read", "update", "patch", "delete", "list", "sudo"]
# The names of objects in paths. The caller's entity has each as metadata, so that a template can stand for it.
NAMES = {"web": "lower", "MyApp": "mixed", "db-1": "other"}


def rule_path(random: Random, call: Call) -> tuple[str, str]:
    """Returns the name of a form of rules, and such a rule's path."""
    segments = call.path.split("/")
    at = random.randrange(len(segments))
    forms = [
        ("exact", call.path),
        ("exact", call.path + ("/" if call.endpoint.method == "LIST" else "")),
        ("glob below", f"{call.path}/*"),
        ("glob", f"{call.path}*"),
        ("glob", "/".join([*segments[:at], "*"])),
        ("plus", "/".join([*segments[:at], "+", *segments[at + 1 :]])),
    ]
    if any(it in NAMES for it in segments):
        for form, suffix in [("template", ""), ("template", ""), ("template without value", "-unset")]:
            parts = (f"{{{{identity.entity.metadata.{NAMES[it]}{suffix}}}}}" if it in NAMES else it for it in segments)
            forms.append((form, "/".join(parts)))
    return random.choice(forms)


def listed_values(random: Random, call: Call, name: str) -> list[Json]:
    """Returns values for a rule: none, all or one of the items of the call, a glob, or another value."""
    value = call.body[name]
    items = value.split(",") if isinstance(value, str) else value if isinstance(value, list) else [value]
    item = random.choice(items or [None])
    choices = [[], items, [item], [item], [random.choice(call.endpoint.fields[name].samples)]]
    if isinstance(item, str) and item[:2].isalpha():
        choices.append([f"{item[:2]}*"])
    return [it for it in random.choice(choices) if isinstance(it, str | int)]


def on_parameter(random: Random, call: Call, name: str) -> Policy:
    values = listed_values(random, call, name)
    others: dict[str, Json] = {it: [] for it in random.choice([["*"], list(call.body), list(call.body)[1:]])}
    limits: list[tuple[str, Json]] = [
        ("denied_parameters", {name: values}),
        ("allowed_parameters", {**others, name: values}),
        ("required_parameters", [random.choice([name, name, random.choice(list(call.endpoint.fields))])]),
    ]
    key, limit = random.choices(limits, [3, 2, 1])[0]
    value = call.body.get(limit[0] if isinstance(limit, list) else name, True)
    facts = {
        key: True,
        f"{key} with a number": any(type(it) is int for it in values),
        f"{key} with a zero": 0 in values,
        f"{key} on an empty value": value in (None, "", [], {}),
        f"{key} on a text with commas": isinstance(value, str) and "," in value,
    }
    return Policy(
        tuple(fact for fact, applies in facts.items() if applies), {call.path: {"capabilities": ALL, key: limit}}
    )


def on_path(random: Random, call: Call) -> Policy:
    form, path = rule_path(random, call)
    features = [form]
    rules = {path: {"capabilities": ALL if random.random() < 0.7 else random.sample(ALL, 4)}}
    if random.random() < 0.4:
        form, path = rule_path(random, call)
        denies = random.random() < 0.7
        features += ["two rules", *(["deny", f"deny {form}"] if denies else ["two grants", form])]
        rules[path] = {"capabilities": ["deny"] if denies else random.sample(ALL, 3)}
    return Policy(tuple(features), rules)
