"""Uses the client that openapi-python-client makes from /openapi.json. The argument is the URL of a node."""

import importlib
import io
import sys

from quorate import Client, models
from quorate.types import File

client = Client(sys.argv[1])
KEY = "py/cart ä"


def call(operation, *path, **arguments):
    return importlib.import_module(f"quorate.api.{operation}").sync(*path, client=client, **arguments)


written = call("eventual.put_key", KEY, body=models.PutRequest(value=["milk"]), w="1")
assert call("eventual.get_key", KEY).value == ["milk"]
call("eventual.put_key", KEY, body=File(io.BytesIO(b"\0\xff")), x_quorate_context=written.context)
assert call("eventual.get_key", KEY).value_base64 == "AP8="
call("eventual.put_key", KEY, body=models.PutRequest(value=["tea"], context=written.context))
merge = models.PutRequest(value=["both"], context=call("eventual.get_key", KEY).context)
assert call("eventual.put_key", KEY, body=merge).error.code == "siblings"
assert call("eventual.put_key", KEY, body=merge, merged=True).value == ["both"]
assert call("eventual.get_key", "absent").error.code == "not_found"
assert call("eventual.list_keys", prefix="py/").keys == [KEY]
assert call("eventual.list_keys", prefix="py/", values=True).keys[0].key == KEY
operations = [models.BatchOperation(get=KEY), models.BatchOperation(get="absent")]
batch = call("eventual.run_batch", body=models.BatchRequest(operations))
assert [type(result.body) for result in batch.results] == [models.ReadResponse, models.ErrorResponse]

for tag, name in ("eventual", "key"), ("strong", "strong_key"):
    call(f"{tag}.put_{name}", "py-logo", body=File(io.BytesIO(b"\x89PNG")), content_type="image/png")
    logo = call(f"{tag}.get_{name}", "py-logo")
    assert (logo.value_base64, logo.content_type) == ("iVBORw==", "image/png")

assert call("eventual.change_key", "py-hits", body=models.ChangeRequest(add=2**60 + 1, ttl_s=600)).value == 2**60 + 1
operations = [models.BatchOperation(post="py-set", change=models.ChangeRequest(insert=["a"]))]
assert call("eventual.run_batch", body=models.BatchRequest(operations)).results[0].body.changed == 1
assert call("eventual.get_key", "py-set").type_ == "set"

first = call("strong.put_strong_key", KEY, body=models.StrongPutRequest(value=1), if_none_match="*")
assert first.revision > 2**32
swap = {"body": models.StrongPutRequest(value=2), "if_match": f'"{first.revision}"'}
second = call("strong.put_strong_key", KEY, **swap)
assert second.revision == first.revision + 1
assert call("strong.put_strong_key", KEY, **swap).error.code == "precondition_failed"

transaction = models.TransactionRequest(
    if_=[models.TransactionCondition(key=KEY, revision=second.revision)],
    then=[models.TransactionStep(add=KEY, amount=5), models.TransactionStep(get=KEY)],
)
outcome = call("strong.run_transaction", body=transaction)
assert (outcome.succeeded, outcome.results[1].value) == (True, 7)

for tag, names in [
    ("status", ["status", "cluster_health", "strong_status"]),
    ("cluster", ["layout", "upgrade"]),
    ("diagnostics", ["ring", "merkle_tree", "raft_log"]),
]:
    for name in names:
        assert not isinstance(call(f"{tag}.get_{name}"), models.Error), name
assert call("diagnostics.get_merkle_tree", shared_with="node").node_id == "node"
