"""A client of one MongoDB server: mongo.py ADDRESS WRITE-CONCERN [ADMIN-COMMAND]"""
import json
import sys
from typing import Any

import pymongo

options = "directConnection=true&retryWrites=false&retryReads=false&readConcernLevel=linearizable"
mongo = pymongo.MongoClient(f"mongodb://{sys.argv[1]}/?w={sys.argv[2]}&{options}")
if sys.argv[3:]:
    sys.exit(mongo.admin.command(json.loads(sys.argv[3]))["ok"] != 1)

def perform(f: str, key: str, value: Any) -> dict[str, Any]:
    if f == "status":
        status = mongo.admin.command("replSetGetStatus")
        return {"type": "ok", "value": {"myState": status["myState"], "term": status["term"]}}
    if not (hello := mongo.admin.command("isMaster"))["ismaster"]:
        return {"type": "elsewhere", "error": "not primary", "leader": hello.get("primary")}
    if f == "read":
        return {"type": "ok", "value": (mongo.test.docs.find_one({"_id": key}) or {}).get("v")}
    query, new = ({"_id": key, "v": value[0]}, value[1]) if f == "cas" else ({"_id": key}, value)
    result = mongo.test.docs.update_one(query, {"$push" if f == "add" else "$set": {"v": new}}, upsert=f != "cas")
    return {"type": "mismatch" if f == "cas" and not result.matched_count else "ok"}

for operation in map(json.loads, sys.stdin):
    try:
        with pymongo.timeout(0.8):
            answer = perform(operation["f"], operation["key"], operation["value"])
    except pymongo.errors.PyMongoError as error:
        is_unsent = isinstance(error, pymongo.errors.ServerSelectionTimeoutError)
        answer = {"type": "elsewhere" if is_unsent else "info", "error": str(error)[:80]}
    print(json.dumps(answer), flush=True)
