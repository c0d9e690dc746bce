"""Other ways in which clients write the same path or value."""

import json
from random import Random

from .calls import Call, Spelling
from .connection import Json


def of_value(kind: str, value: Json) -> dict[str, Json]:
    """Returns other forms of a value, by their names."""
    if isinstance(value, bool):
        return {"text for boolean": str(value).lower(), "capitalized boolean": str(value), "number for boolean": +value}
    if isinstance(value, int | float):
        units = {"duration with unit": f"{value // 60}m"} if kind == "duration" else {}
        return {"text for number": str(value), **units}
    if not value:
        return {}
    if isinstance(value, str):
        return {"list for text": value.split(","), **({"number for text": int(value)} if value.isdigit() else {})}
    if isinstance(value, dict):
        forms = {"list of maps": [{name: it} for name, it in value.items()], "JSON text": json.dumps(value)}
        if all(isinstance(it, str) for it in value.values()):
            forms["list of pairs"] = [f"{name}={it}" for name, it in value.items()]
        return forms
    if isinstance(value[0], dict):
        return {"item for list": value[0]} if len(value) == 1 else {}
    if len(value) == 1:
        return {"item for list": value[0]}
    if any("," in str(it) for it in value):
        return {}
    return {"comma text": ",".join(map(str, value)), "comma text with blanks": ", ".join(map(str, value))}


def of_field(random: Random, call: Call, name: str) -> Spelling | None:
    field, value = call.endpoint.fields[name], call.body[name]
    forms = [Spelling(form, field=name, sent=(name, it)) for form, it in of_value(field.kind, value).items()]
    forms += [Spelling("old name", field=name, sent=(old, value)) for old in field.old_names]
    return random.choice(forms) if forms else None


def of_path(random: Random, call: Call) -> Spelling:
    segments = call.path.split("/")
    fixed = call.endpoint.path.split("/")
    first = min(2 if segments[0] == "auth" else 1, len(segments) - 1)
    # Names are more interesting than the fixed segments of an endpoint.
    places = range(first, len(segments))
    at = random.choices(places, [1 if segments[it] in fixed else 6 for it in places])[0]
    before, segment, after = "/".join(segments[:at]), segments[at], "".join(f"/{it}" for it in segments[at + 1 :])
    forms = [("final slash", f"{call.path}/")] * 3
    if before and not segment.startswith("<"):
        other_case = segment.upper() if segment.islower() else segment.lower()
        forms += [("other case", f"{before}/{other_case}{after}")] * 3
        forms += [
            ("escaped letter", f"{before}/%{ord(segment[0]):02x}{segment[1:]}{after}"),
            ("escaped slash", f"{before}%2F{segment}{after}"),
            ("double slash", f"{before}//{segment}{after}"),
        ]
    name, path = random.choice(forms)
    return Spelling(name, path=path)
