"""Uses the client that openapi-python-client makes from /openapi.json. The argument is the URL of a node."""

import importlib
import io
import sys

from quorate import Client, models
from quorate.types import File

client = Client(sys.argv[1])
KEY = "py/cart ä"


def call(operation, *path, **arguments):
    return importlib.import_module(f"quorate.api.default.{operation}").sync(*path, client=client, **arguments)


written = call("put_api_v1_data_key", KEY, body=models.PutRequest(value=["milk"]), w="1")
assert call("get_api_v1_data_key", KEY).value == ["milk"]
call("put_api_v1_data_key", KEY, body=File(io.BytesIO(b"\0\xff")), x_quorate_context=written.context)
assert call("get_api_v1_data_key", KEY).value_base64 == "AP8="
call("put_api_v1_data_key", KEY, body=models.PutRequest(value=["tea"], context=written.context))
merge = models.PutRequest(value=["both"], context=call("get_api_v1_data_key", KEY).context)
assert call("put_api_v1_data_key", KEY, body=merge).error.code == "siblings"
assert call("put_api_v1_data_key", KEY, body=merge, merged=True).value == ["both"]
assert call("get_api_v1_data_key", "absent").error.code == "not_found"
assert call("get_api_v1_keys", prefix="py/").keys == [KEY]
assert call("get_api_v1_keys", prefix="py/", values=True).keys[0].key == KEY
operations = [models.BatchOperation(get=KEY), models.BatchOperation(get="absent")]
batch = call("post_api_v1_batch", body=models.BatchRequest(operations))
assert [type(result.body) for result in batch.results] == [models.ReadResponse, models.ErrorResponse]

assert call("post_api_v1_data_key", "py-hits", body=models.ChangeRequest(add=2**60 + 1, ttl_s=600)).value == 2**60 + 1
operations = [models.BatchOperation(post="py-set", change=models.ChangeRequest(insert=["a"]))]
assert call("post_api_v1_batch", body=models.BatchRequest(operations)).results[0].body.changed == 1
assert call("get_api_v1_data_key", "py-set").type_ == "set"

first = call("put_api_v1_strong_data_key", KEY, body=models.StrongPutRequest(value=1), if_none_match="*")
assert first.revision > 2**32
swap = {"body": models.StrongPutRequest(value=2), "if_match": f'"{first.revision}"'}
second = call("put_api_v1_strong_data_key", KEY, **swap)
assert second.revision == first.revision + 1
assert call("put_api_v1_strong_data_key", KEY, **swap).error.code == "precondition_failed"

transaction = models.TransactionRequest(
    if_=[models.TransactionCondition(key=KEY, revision=second.revision)],
    then=[models.TransactionStep(add=KEY, amount=5), models.TransactionStep(get=KEY)],
)
outcome = call("post_api_v1_strong_transaction", body=transaction)
assert (outcome.succeeded, outcome.results[1].value) == (True, 7)

for route in ["status", "ring", "layout", "upgrade", "cluster_health", "merkle_tree", "strong_status", "strong_log"]:
    assert not isinstance(call(f"get_api_v1_{route}"), models.Error), route
assert call("get_api_v1_merkle_tree", shared_with="node").node_id == "node"
