"""A cluster with something for every route of the dashboard's API, and valid requests for it."""

import urllib.parse
from typing import NamedTuple

from .dashboard import PASSWORD

TARGET = "vault"
# Every name that the users of the pool `rbd` must not see contains this word.
PRIVATE = "payroll"


class Operation(NamedTuple):
    id: str
    method: str
    path: str
    parameters: list

    def send(self, client, values):
        given = {name: values[name] for name in self.parameters if name in values}
        if self.method == "POST":
            return client.request("POST", self.path, given)
        return client.request(self.method, f"{self.path}?{urllib.parse.urlencode(given)}".removesuffix("?"))


def operations(dashboard):
    """All operations of the OpenAPI description."""
    for path, methods in dashboard.anonymous.get("/api/openapi.json")["paths"].items():
        for method, operation in methods.items():
            if method == "post":
                names = list(operation["requestBody"]["content"]["application/json"]["schema"]["properties"])
            else:
                names = [parameter["name"] for parameter in operation["parameters"]]
            yield Operation(operation["operationId"], method.upper(), path, names)


def perform(client, change, **values):
    """Makes a change, and returns its job when that is done."""
    response = client.request("POST", f"/api/{change}", values)
    assert response.status in (200, 202), response.body
    job = response.json
    while job["state"] == "running":
        job = client.get("/api/job", id=job["id"], wait=30)
    assert job["state"] == "done", job
    return job


class Content:
    """Fills the pools `rbd` and PRIVATE. Each has a clone of the other's image. The backup target is a directory."""

    def __init__(self, dashboard):
        cluster, admin = dashboard.cluster, dashboard.admin
        self.host = cluster.nacre.json("host", "ls")[0]["host"]
        self.trash = {}
        cluster.create_pool(PRIVATE)
        (cluster.path / TARGET).mkdir()
        cluster.nacre("backup", "target", "add", TARGET, cluster.path / TARGET)
        for pool, other in ("rbd", PRIVATE), (PRIVATE, "rbd"):
            image = f"{pool}/{pool}-disk"
            self.job = perform(admin, "image/create", image=image, size="4M")["id"]
            cluster.rbd("snap", "create", f"{image}@{pool}-snap")
            perform(admin, "snapshot/clone", image=image, snapshot=f"{pool}-snap", destination=f"{other}/{other}-clone")
            cluster.rbd("create", "--size", "4M", f"{pool}/{pool}-old")
            cluster.rbd("trash", "mv", f"{pool}/{pool}-old")
            self.trash[pool] = cluster.rbd.json("trash", "ls", pool)[0]["id"]
            cluster.rbd("snap", "schedule", "add", "1w", "--keep", 2, "--pool", pool)
            cluster.nacre("backup", "create", image, "--to", TARGET)
            cluster.nacre("backup", "schedule", "add", "1w", "--keep", 2, "--to", TARGET, "--pool", pool)
        cluster.rbd("mirror", "pool", "enable", PRIVATE, "image")
        self.key = perform(admin, "s3/user/create", user=PRIVATE)["result"]

    def values(self, operation, pool):
        """Valid parameters for an operation, about this pool."""
        name, snapshot, trashed = f"{pool}-disk", f"{pool}-snap", self.trash[pool]
        image = f"{pool}/{name}"
        common = {
            "pool": pool, "image": image, "snapshot": snapshot, "destination": f"{pool}/new", "size": "8M",
            "target": TARGET, "interval": "1d", "keep": "3", "host": self.host, "code": "BACKUP_IDLE", "confirm": name,
            "backup": "b", "copies": 2,
        }  # fmt: skip
        by_prefix = {
            "host": {"name": self.host, "confirm": self.host},
            "image": {"name": image},
            "job": {"id": self.job},
            "osd": {"id": 0},
            "password": {"password": "not the password", "new_password": PASSWORD},
            "pool": {"name": pool, "limit": "max_bytes", "value": "1G", "id": "pool-99"},
            "s3": {"user": PRIVATE, "access_key": self.key["access_key"], "confirm": PRIVATE},
            "schedule_trash": {"confirm": pool},
            "schedule_": {"image": name},
            "snapshot_remove": {"confirm": snapshot},
            "snapshot_rename": {"name": "new"},
            "token": {"name": "script", "password": PASSWORD},
            "undo": {"id": "0"},
            "trash": {"id": trashed, "confirm": trashed},
        }
        return common | next((each for prefix, each in by_prefix.items() if operation.id.startswith(prefix)), {})
