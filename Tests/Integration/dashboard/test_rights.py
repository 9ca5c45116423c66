"""Every route of the OpenAPI description, without a login and with restricted keys.

A route must answer 403 unless it is listed here, so a new route cannot be forgotten.
"""

import nbd
from harness.dashboard import Client
from harness.dashboard_routes import PRIVATE, Content, operations, perform
from harness.processes import wait_until

PUBLIC = {"openapi.json", "session_create"}
FOR_ALL_USERS = {"session", "rights", "jobs", "overview", "history", "host", "osd", "log", "mirror", "files"}
FOR_ALL_USERS |= {"gateways", "pools_deleted", "tokens", "token_create", "token_remove"}
ABOUT_A_POOL = {"pool", "pool_space", "images", "image", "schedules"}
# Their answers name no pool.
ABOUT_AN_IMAGE = {"image_space", "image_history"}
# The job of another user is not found.
ABOUT_A_JOB = {"job", "job_cancel"}


class Routes:
    def __init__(self, dashboard):
        self.content = Content(dashboard)
        self.all = [each for each in operations(dashboard) if each.id not in PUBLIC]

    def send(self, client, pool, only=lambda operation: True):
        """The responses by operation. The user stays logged in."""
        chosen = [each for each in self.all if each.id != "session_remove" and only(each)]
        return {each.id: each.send(client, self.content.values(each, pool)) for each in chosen}


def check_statuses(responses, allowed):
    expected = dict.fromkeys(responses, 403) | dict.fromkeys(ABOUT_A_JOB, 404) | dict.fromkeys(allowed, 200)
    assert {name: response.status for name, response in responses.items()} == expected


def check_hidden(responses, text):
    found = [f"{name}: {each.body}" for name, each in responses.items() if text.encode() in each.body]
    assert not found, "\n".join(found)


def complete(send):
    """Repeats requests until no part of their responses is unknown, because such a part could hide a leak."""

    def attempt():
        responses = send()
        check_hidden(responses, '"unknown":"')
        assert 503 not in [each.status for each in responses.values()]
        return responses

    return wait_until("all parts are known", attempt, ignored=(AssertionError,))


def check_without_login(dashboard, routes):
    former = dashboard.login("admin")
    assert former.request("DELETE", "/api/session").status == 200
    for client in dashboard.anonymous, Client(dashboard, "0" * len(former.token)), former:
        for operation in routes.all:
            assert operation.send(client, routes.content.values(operation, PRIVATE)).status == 401, operation.id


def check_reader(dashboard, routes):
    reader = dashboard.add_user("reader", mon="allow r", osd="allow r class-read")
    responses = complete(lambda: routes.send(reader, PRIVATE))
    check_statuses(responses, FOR_ALL_USERS | ABOUT_A_POOL | ABOUT_AN_IMAGE | {"s3"})
    for name in *ABOUT_A_POOL, "overview", "log", "mirror", "s3":
        assert PRIVATE.encode() in responses[name].body, name
    check_hidden(responses, routes.content.key["secret_key"])
    assert responses["rights"].json["changes"] == []


def check_user_of_another_pool(tenant, routes):
    responses = complete(lambda: routes.send(tenant, PRIVATE))
    check_statuses(responses, FOR_ALL_USERS)
    # A refusal may repeat the pool of its request.
    check_hidden({name: responses[name] for name in FOR_ALL_USERS | ABOUT_A_JOB}, PRIVATE)

    own = complete(lambda: routes.send(tenant, "rbd", only=lambda operation: operation.method == "GET"))
    check_hidden(own, PRIVATE)
    assert {own[name].status for name in ABOUT_A_POOL | ABOUT_AN_IMAGE} == {200}
    assert b"rbd-disk" in own["log"].body
    paths = ("/api/images", "/api/schedules", "/api/image?name=rbd/rbd-clone", f"/api/log?filter={PRIVATE}")
    check_hidden(complete(lambda: {path: tenant.request("GET", path) for path in paths}), PRIVATE)

    for source, destination in ("rbd", PRIVATE), (PRIVATE, "rbd"):
        clone = {"image": f"{source}/{source}-disk", "snapshot": f"{source}-snap", "destination": f"{destination}/new"}
        assert tenant.request("POST", "/api/snapshot/clone", clone).status == 403


def check_busy_image(dashboard, tenant):
    # The gateway was started before the cluster had keys.
    dashboard.cluster.restart("nbd")
    disk = nbd.NBD()
    disk.connect_uri(dashboard.cluster.uri(f"{PRIVATE}/{PRIVATE}-disk"))

    def is_listed():
        disk.pread(4096, 0)
        return bool(dashboard.cluster.nacre.json("overview")["images"])

    wait_until("the gateway reports the image's load", is_listed)
    check_hidden(
        complete(lambda: {path: tenant.request("GET", path) for path in ("/api/overview", "/api/images")}), PRIVATE
    )
    disk.shutdown()


def test_every_route_checks_rights(dashboard):
    """This is one test, so that only one worker fills a cluster."""
    routes, cluster = Routes(dashboard), dashboard.cluster
    tenant = dashboard.add_user("tenant", mon="profile rbd", osd="profile rbd pool=rbd")
    jobs = dashboard.admin.get("/api/jobs")
    check_busy_image(dashboard, tenant)
    # The details of this health check name the pool.
    cluster.nacre("osd", "pool", "set-quota", PRIVATE, "max_objects", 1)
    wait_until("the pool is full", lambda: "POOL_FULL" in cluster.health_checks())

    check_without_login(dashboard, routes)
    check_reader(dashboard, routes)
    check_user_of_another_pool(tenant, routes)
    assert dashboard.admin.get("/api/jobs") == jobs

    perform(tenant, "image/create", image="rbd/own", size="4M")
    assert "own" in cluster.rbd.lines("ls")
    assert "tenant" in [line.get("user") for line in tenant.get("/api/log", filter="rbd/own")["lines"]]
