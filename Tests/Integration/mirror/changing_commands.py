"""Sends each changing command that the monitors describe, and prints the results by command as JSON.

usage: changing_commands.py CONF ID POOL
"""

import json
import sys

import rados

conf, identity, pool = sys.argv[1:]
with rados.Rados(conffile=conf, rados_id=identity) as cluster:
    _, descriptions, _ = cluster.mon_command('{"prefix": "get_command_descriptions"}', b"")
    results = {}
    for description in json.loads(descriptions).values():
        if description["perm"] == "r":
            continue
        prefix = " ".join(word for word in description["sig"] if isinstance(word, str))
        command = {"prefix": prefix}
        for parameter in description["sig"]:
            if isinstance(parameter, dict) and parameter.get("req", True) in (True, "true"):
                value = pool if "pool" in parameter["name"] else parameter.get("strings", "1").split("|")[0]
                command[parameter["name"]] = [value] if parameter.get("n") == "N" else value
        results[prefix] = -cluster.mon_command(json.dumps(command), b"")[0]
print(json.dumps(results))
