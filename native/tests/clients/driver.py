"""Runs the calls of scenarios.py on the Python client: one line of JSON in, one out. driver.mjs does the same."""

import json
import sys

import quorate

FUNCTIONS = {
    "union": lambda _: lambda siblings: sorted({member for sibling in siblings for member in sibling}),
    "append": lambda member: lambda value: [*(value or []), member],
    "same": lambda _: lambda value: value,
}
objects = [quorate]


def decode(fields):
    if "function" in fields:
        return FUNCTIONS[fields["function"]](fields.get("argument"))
    return bytes(fields["bytes"]) if "bytes" in fields else fields


def encode(value):
    if isinstance(value, bytes):
        return {"bytes": list(value)}
    objects.append(value)
    return {"object": len(objects) - 1}


for line in sys.stdin:
    number, name, arguments, options = json.loads(line, object_hook=decode)
    try:
        member = getattr(objects[number], "__next__" if name == "next" else name)
        result = {"value": member(*arguments, **options) if callable(member) else member}
    except StopIteration:
        result = {"value": None}
    except quorate.Error as error:
        result = {"error": [error.code, error.may_have_taken_effect, str(error)]}
    print(json.dumps(result, default=encode), flush=True)
