"""Reduces a sequence to the calls and fields that a finding needs."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from .calls import Call


def simpler(call: Call) -> Iterator[Call]:
    if call.on_standby:
        yield replace(call, on_standby=False)
    if call.spelling:
        yield call.plain()
    if call.policy:
        yield replace(call, policy=None)
        if len(call.policy.rules) > 1:
            for path, rule in call.policy.rules.items():
                yield replace(call, policy=replace(call.policy, rules={path: rule}))
    # Without its usual fields, a call fails or generates an RSA key.
    for name in (it for it in call.body if it not in call.endpoint.base):
        yield replace(call, body={key: value for key, value in call.body.items() if key != name})


def shrink(calls: list[Call], fails: Callable[[list[Call]], bool]) -> list[Call]:
    """Returns a simpler sequence that still fails. The last call, which shows the finding, stays."""
    *earlier, last = calls
    # Most findings need only the first calls, and the writes to the same object.
    writes = [it for it in earlier if it.endpoint.writes]
    related = [it for at, it in enumerate(writes) if at < 2 or last.path.startswith(it.path)]
    guesses: list[list[Call]] = [[], related, writes]
    earlier = next((it for it in guesses if fails([*it, last])), earlier)
    size = len(earlier)
    while size:
        size = (size + 1) // 2 if size > 1 else 0
        for start in reversed(range(0, len(earlier), size)) if size else ():
            rest = earlier[:start] + earlier[start + size :]
            if fails([*rest, last]):
                earlier = rest
    calls = [*earlier, last]
    for at in range(len(calls)):
        while found := next((it for it in simpler(calls[at]) if fails([*calls[:at], it, *calls[at + 1 :]])), None):
            calls[at] = found
    return calls
