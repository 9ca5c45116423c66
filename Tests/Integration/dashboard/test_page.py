"""The dashboard in Chromium. The tests do each task on the page, and check its effect with the commands."""

import contextlib
import re

import nbd
import pytest
from harness.browser import Browser, Tab
from harness.dashboard import PASSWORD, Client
from harness.disks import MIB, random_bytes, wait_until_closed
from harness.processes import wait_until
from harness.s3 import S3Gateway
from harness.sites import Sites, wait_for_copy

pytestmark = pytest.mark.soak("dashboard")

MARKUP = "<img src=x onerror=a()> &amp;+#?%é"


@pytest.fixture(scope="module")
def cluster(dashboard):
    # The gateway has started without a key.
    dashboard.cluster.restart("nbd")
    dashboard.cluster.create_pool("vms")
    dashboard.cluster.nacre("backup", "target", "add", "nas", dashboard.cluster.path / "nas")
    wait_until("the dashboard listens", dashboard.is_listening)
    return dashboard.cluster


@pytest.fixture(scope="module")
def browser(cluster):
    with contextlib.closing(Browser(cluster.workspace)) as browser:
        yield browser


@pytest.fixture
def visitor(browser, dashboard):
    """A tab that shows the login."""
    browser.errors.clear()
    browser.call("Storage.clearCookies")
    with contextlib.closing(Tab(browser, dashboard.url)) as tab:
        tab.visit()
        yield tab
    assert not browser.errors


@pytest.fixture
def tab(visitor):
    visitor.log_in("admin")
    return visitor


def section(name):
    return f"section[aria-label='{name}']"


def write(cluster, image, data):
    cluster.write_image(image, data)
    wait_until_closed(cluster.rbd, image)


@pytest.mark.core
def test_image_whose_name_is_markup_can_be_managed(cluster, tab):
    image, data = f"vms/{MARKUP}", random_bytes(MIB)
    tab.click("Create image")
    tab.fill(image="vms/new", size="1M")
    tab.shows("nacre rbd create vms/new --size=1M", within="dialog")
    tab.finish()
    write(cluster, "vms/new", data)
    cluster.rbd("rename", "vms/new", image)

    tab.click("Images")
    tab.click(image)
    tab.change("Take snapshot", snapshot="<b>first")
    tab.change("Grow", size="2M")
    assert cluster.rbd.json("info", image)["size"] == 2 * MIB

    tab.click("Roll back", near="<b>first")
    tab.shows("Lost: changes", within="dialog .check")
    tab.fill(confirm="another")
    assert tab.evaluate("document.querySelector('dialog .primary').disabled")
    tab.finish(confirm=MARKUP)
    assert cluster.content(image) == data

    tab.change("Clone", destination="vms/copy")
    assert cluster.content("vms/copy") == data
    tab.shows("vms/copy", within=section("Clones"))

    tab.change("Move to trash", confirm=MARKUP)
    assert [entry["name"] for entry in cluster.rbd.json("trash", "ls", "vms")] == [MARKUP]
    tab.change("Restore", near=MARKUP)
    assert MARKUP in cluster.rbd.json("ls", "vms")

    tab.click("Log")
    tab.shows(MARKUP, "admin", "rbd snap rollback")
    assert tab.evaluate("document.images.length") == 0


def test_images_of_a_namespace_are_flattened_and_removed(cluster, tab):
    cluster.rbd("namespace", "create", "vms/team")
    cluster.create_image("vms/team/base", "1M")
    cluster.rbd("snap", "create", "vms/team/base@gold")
    cluster.rbd("clone", "vms/team/base@gold", "vms/child")
    tab.visit("image", name="vms/child")
    tab.shows("vms/team/base@gold")
    tab.change("Flatten")
    assert "parent" not in cluster.rbd.json("info", "vms/child")
    for name in "one", "two":
        cluster.rbd("snap", "create", f"vms/team/base@{name}")
    tab.visit("image", name="vms/team/base")
    tab.change("Remove", near="gold", confirm="gold")
    assert [each["name"] for each in cluster.rbd.json("snap", "ls", "vms/team/base")] == ["one", "two"]
    tab.change("Remove all", confirm="base")
    assert cluster.rbd.json("snap", "ls", "vms/team/base") == []
    image_id = cluster.rbd.json("info", "vms/team/base")["id"]
    tab.change("Move to trash", confirm="base")
    tab.change("Remove", near=image_id, confirm=image_id)
    assert cluster.rbd.json("trash", "ls", "vms/team") == []


def test_image_shows_its_user_and_a_refusal(cluster, tab):
    handle = nbd.NBD()
    handle.connect_uri(cluster.create_image("vms/used", "2M"))
    tab.visit("image", name="vms/used")
    tab.shows("nbd@", within="dl")
    tab.click("Grow")
    tab.submit(size="1M")
    tab.shows("shrink", within="dialog .error")
    assert cluster.rbd.json("info", "vms/used")["size"] == 2 * MIB
    handle.shutdown()


def test_image_is_backed_up_and_restored(cluster, tab):
    cluster.create_image("vms/saved", "1M")
    write(cluster, "vms/saved", data := random_bytes(MIB))
    tab.visit("image", name="vms/saved")
    tab.change("Back up", target="nas")
    assert len(cluster.nacre.json("backup", "ls", "nas", "vms/saved")) == 1
    tab.shows("ago, in nas", within="dl")
    tab.click("Backups")
    tab.shows("Targets")
    tab.click("nas")
    tab.fill(image="vms/saved")
    tab.press("Enter")
    tab.shows("Backups in nas")
    tab.change("Restore")
    assert cluster.content("vms/saved-restored") == data


@pytest.mark.parametrize(
    ("heading", "command", "fields"),
    [("Snapshots", "rbd snap", {}), ("Backups", "backup", {"target": "nas", "verify": "4w", "keep_removed": "36h"})],
)
def test_editing_a_schedule_keeps_its_other_values(cluster, tab, heading, command, fields):
    listing = cluster.nacre.extended(*command.split(), "schedule", "ls", "--pool", "vms")
    tab.click("Schedules")
    tab.click("Add schedule", near=heading)
    tab.finish(pool="vms", interval="52w", start="02:30", keep="7d,4w", **fields, confirm="vms")
    (added,) = listing.json()
    assert added["keep"] == "7d,4w"
    tab.change("Edit", keep="3d", confirm="vms")
    assert listing.json() == [added | {"keep": "3d"}]
    tab.change("Remove")
    assert listing.json() == []


def test_schedule_of_the_trash_is_set_and_removed(cluster, tab):
    listing = cluster.rbd.extended("trash", "purge", "schedule", "ls", "--pool", "vms")
    tab.click("Schedules")
    tab.change("Add schedule", near="trash", pool="vms", interval="52w", start="03:00", confirm="vms")
    assert listing.json()
    tab.change("Remove")
    assert not listing.json()


def test_pool_is_created_and_gets_a_quota(cluster, tab):
    tab.change("Create pool", pool="<i>", copies=2)
    assert cluster.nacre.json("osd", "pool", "get", "<i>", "size")["size"] == 2
    tab.click("<i>")
    tab.change("Set quota", value="3G")
    assert cluster.nacre.json("osd", "pool", "get-quota", "<i>")["quota_max_bytes"] == 3 << 30
    tab.shows("3 GiB\nquota")
    tab.click("Set quota")
    tab.fill(value=500)
    tab.shows("Give a unit", within="dialog")
    assert tab.evaluate("document.querySelector('dialog .primary').disabled")
    tab.click("Cancel")
    tab.change("Change copies", copies=3)
    assert cluster.nacre.json("osd", "pool", "get", "<i>", "size")["size"] == 3


def test_what_the_page_creates_it_renames_and_removes(cluster, tab):
    cluster.nacre("config", "set", "global", "undo_period", "1h")
    tab.change("Create pool", pool="old")
    tab.click("old")
    tab.change("Rename", name="new")
    tab.shows("new", within="h1")
    tab.change("Create image", image="new/a", size="1M")
    tab.visit("image", name="new/a")
    tab.change("Take snapshot", snapshot="s")
    cluster.rbd("snap", "protect", "new/a@s")
    tab.change("Unprotect")
    tab.change("Rename", near="Roll back", name="t")
    tab.change("Rename", destination="new/b")
    tab.shows("new/b", within="h1")
    assert [(each["name"], each["protected"]) for each in cluster.rbd.json("snap", "ls", "new/b")] == [("t", "false")]
    tab.change("Back up", target="nas")
    (backup,) = cluster.nacre.json("backup", "ls", "nas", "new/b")
    tab.visit("target", name="nas", image="new/b")
    tab.change("Remove", confirm=backup["name"])
    tab.shows("No backups")
    tab.visit("pool", name="new")
    tab.change("Delete", confirm="new")
    assert "new" not in cluster.nacre.json("osd", "pool", "ls")
    tab.change("Bring back", near="new")
    assert cluster.rbd.json("ls", "new") == ["b"]
    cluster.nacre("config", "rm", "global", "undo_period")


def test_pool_shows_what_fills_it(cluster, tab, workspace):
    cluster.create_pool("busy")
    for name, mebibytes in ("big", 8), ("trashed", 2), ("removed", 3):
        cluster.create_image(f"busy/{name}", "16M")
        write(cluster, f"busy/{name}", random_bytes(mebibytes * MIB, name))
    cluster.rbd("snap", "create", "busy/big@before")
    write(cluster, "busy/big", random_bytes(MIB))
    cluster.rbd("trash", "mv", "busy/trashed")
    cluster.nacre("config", "set", "global", "undo_period", "1h")
    cluster.rbd("rm", "busy/removed")
    cluster.nacre("config", "rm", "global", "undo_period")
    tab.visit("pool", name="busy")
    tab.shows("9 MiB\nin images", "2 MiB\nin the trash", "3 MiB\nkept for undo", within=section("What fills it"))
    tab.screenshot(workspace / "pool.png")
    tab.change("Bring back")
    tab.click("Measure again")
    tab.shows("12 MiB\nin images", "0 B\nkept for undo")

    disk = nbd.NBD()
    disk.connect_uri(cluster.uri("busy/big"))
    tab.visit("image", name="busy/big")
    tab.shows("9 MiB\nused", "16 MiB\t8 MiB\t1 MiB")
    wait_until("the image has a graph with a scale", lambda: disk.pread(4096, 0) and "/s" in tab.text(".scale"))
    tab.screenshot(workspace / "image.png")
    disk.shutdown()


def test_times_name_their_zone(cluster, tab):
    tab.call("Emulation.setTimezoneOverride", timezoneId="America/New_York")
    tab.call("Page.reload")
    cluster.nacre("health", "mute", "OSD_DOWN", "1h", "--sticky")
    shown = wait_until("the mute is shown", lambda: re.search("muted until (.*)", tab.text()))[1]
    cluster.nacre("health", "unmute", "OSD_DOWN")
    assert re.search(r", 20\d\d, .* E[SD]T", shown)


def test_user_changes_the_password_and_creates_a_token(dashboard, cluster, visitor):
    dashboard.add_user("paula", mon="allow r")
    visitor.log_in("paula")
    visitor.click("paula")
    visitor.fill(password=PASSWORD, new_password="another one", repeated="another one")
    visitor.click("Change password")
    visitor.shows("The password is changed")
    dashboard.login("paula", "another one")
    visitor.fill(name="ansible")
    visitor.type_into("[aria-label='Create token'] [name=password]", "another one")
    visitor.click("Create token")
    script = Client(dashboard, wait_until("the token is shown", lambda: visitor.text("dd code")))
    assert script.session_status() == 200
    visitor.click("Revoke")
    visitor.shows("No tokens")
    assert script.session_status() == 401


def test_buttons_change_disks_mutes_and_hosts(cluster, tab):
    def host():
        return next(each for each in cluster.nacre.json("host", "ls") if each["host"] == "shelf")

    cluster.add_osd()
    cluster.nacre("osd", "crush", "move", "osd.3", "host=shelf", "root=default")
    tab.click("osd.3")
    for label, count in ("Mark out", 3), ("Mark in", 4):
        tab.change(label)
        assert cluster.nacre.json("osd", "stat")["num_in_osds"] == count

    tab.click("shelf")
    tab.change("Start maintenance")
    tab.click("Overview")
    tab.shows("shelf in maintenance")
    for label, is_muted in ("Mute", True), ("Unmute", False):
        tab.change(label, near="OSD_FLAGS")
        assert cluster.health_checks()["OSD_FLAGS"]["muted"] == is_muted
    tab.click("shelf")
    tab.change("End maintenance")
    assert "OSD_FLAGS" not in cluster.health_checks()

    tab.change("Drain", confirm="shelf")
    assert host()["state"] == "drained"
    tab.change("Undo drain")
    assert host()["state"] == "up"


def test_s3_users_and_keys_are_created_and_removed(cluster, tab):
    def shown_key():
        tab.shows("Secret key", within="dialog")
        key = dict(zip(("user", "access_key", "secret_key"), tab.text("dialog dl").splitlines()[1::2], strict=True))
        tab.click("Close")
        return key

    tab.click("Create S3 user")
    tab.submit(user="shop", display_name=MARKUP)
    first = shown_key()
    gateway = S3Gateway(cluster, key=first)
    gateway.client().create_bucket(Bucket="photos")
    tab.click("S3")
    tab.shows(MARKUP, "photos", "serves")
    tab.click("Create key")
    tab.submit()
    second = shown_key()
    tab.change("Revoke", confirm="shop")
    assert cluster.nacre.json("s3", "user", "info", "shop")["keys"] == [second]
    assert second["secret_key"] not in tab.text()
    gateway.client(key=second).delete_bucket(Bucket="photos")
    gateway.stop()
    tab.change("Remove", confirm="shop")
    assert cluster.nacre.json("s3", "user", "ls") == []


def test_file_systems_are_shown_once_one_exists(cluster, tab):
    tab.shows("Backups", within="nav")
    assert "File systems" not in tab.text("nav")
    cluster.start_daemon("mds.oak", "mds", "--name", "oak")
    cluster.nacre("fs", "volume", "create", "homes")
    tab.click("File systems")
    tab.shows("oak", "active", within=section("homes"))


def test_work_survives_its_tab_and_unread_parts_are_unknown(cluster, tab):
    cluster.nacre("osd", "pause")
    try:
        with contextlib.closing(Tab(tab.browser, tab.url)) as other:
            other.visit("images")
            other.shows("Unknown", "vms")
            other.click("Create image")
            other.submit(image="vms/late", size="1M")
            other.shows("The work continues", within="dialog")
            other.call("Network.enable")
            other.call("Network.setBlockedURLs", urls=["*/api/job*"])
            other.shows("The work continues", "does not answer", within="dialog")
        tab.shows("vms/late", "running", within=".notices")
    finally:
        cluster.nacre("osd", "unpause")
    tab.click("Jobs")
    tab.shows("vms/late", "done", within="main .check")
    assert "late" in cluster.rbd.json("ls", "vms")


def test_stopped_job_is_announced_until_it_is_repeated(cluster, tab):
    tab.evaluate("window.confirm = () => true")
    cluster.nacre("osd", "pause")
    try:
        tab.click("Create image")
        tab.submit(image="vms/stopped", size="1M")
        tab.click("Close")
        tab.click("Stop")
        tab.shows("job", "failed", within=".notices")
    finally:
        cluster.nacre("osd", "unpause")
    tab.click("Jobs")
    tab.shows("interrupted")
    tab.click("Images")
    tab.shows("All pools")
    tab.change("Create image", image="vms/stopped", size="1M")
    tab.click("Jobs")
    tab.shows("run again later")
    assert "interrupted" not in tab.text()


def test_page_works_with_the_keyboard_alone(cluster, visitor):
    def enter(first, second):
        visitor.wait("a field has the focus", "document.activeElement.matches('input')")
        visitor.type(first)
        visitor.press("Tab")
        visitor.type(second)
        visitor.press("Enter")

    def tab_reaches_the_button():
        visitor.press("Tab")
        return visitor.text(":focus") == "Create image"

    visitor.visit("pool", name="vms")
    enter("admin", PASSWORD)
    wait_until("the button has the focus", tab_reaches_the_button)
    cluster.create_image("vms/redrawn")
    visitor.shows("vms/redrawn")
    visitor.press("Enter")
    visitor.shows("Create an image", within="dialog")
    visitor.press("Escape")
    visitor.shows("Create image", within="main :focus")
    visitor.press("Enter")
    enter("typed", "1M")
    wait_until("the image exists", lambda: "typed" in cluster.rbd.json("ls", "vms"))


def test_images_are_filtered_and_paged(cluster, tab):
    cluster.create_pool("many")
    for number in range(12):
        cluster.create_image(f"many/disk{number:02}")
    tab.type_into("[type=search]", "many/")
    tab.shows("1 to 10 of 12")
    tab.click("Next")
    tab.shows("11 to 12 of 12", "disk11")
    tab.type_into("[type=search]", "disk03")
    tab.shows("many/disk03")


def test_screens_fit_a_phone_in_the_dark(cluster, tab, workspace):
    cluster.create_image(image := "vms/" + "long" * 20)
    cluster.rbd("snap", "create", f"{image}@{'long' * 20}")
    names = {
        "image": image,
        "pool": "vms",
        "osd": 0,
        "host": cluster.nacre.json("host", "ls")[0]["host"],
        "target": "nas",
    }
    tab.emulate(360, 1600, "dark")
    for screen in "", "images", "schedules", "backups", "mirror", "s3", "files", "jobs", "log", "account", *names:
        tab.visit(screen, name=names.get(screen, ""))
        wait_until("all parts are loaded", lambda: "Loading" not in tab.text())
        assert not re.search(r"undefined|NaN|\[object", tab.text())
        assert tab.evaluate("document.documentElement.scrollWidth") <= 360, screen
        # KEEP=1 keeps the pictures.
        tab.screenshot(workspace / f"{screen or 'overview'}.png")
    background = tab.evaluate("getComputedStyle(document.body).backgroundColor")
    assert max(map(int, re.findall(r"\d+", background))) < 64


def test_young_cluster_has_graphs(tab):
    tab.wait("a graph has a line", "document.querySelector('path.first')?.getAttribute('d').includes('L')")


def test_reader_gets_no_buttons_and_leaves_with_the_key(dashboard, cluster, visitor):
    dashboard.add_user("rita", mon="allow r", osd="allow r class-read")
    cluster.create_image("vms/seen", "7M")
    visitor.visit("image", name="vms/seen")
    visitor.fill(name="rita", password="wrong password")
    visitor.press("Enter")
    visitor.shows("password", within=".error")
    visitor.log_in("rita")
    visitor.shows("7 MiB")
    cluster.rbd("resize", "--size", "9M", "vms/seen")
    visitor.shows("9 MiB")
    buttons = visitor.evaluate("[...document.querySelectorAll('main button')].map(each => each.innerText)")
    assert set(buttons) <= {"Hour", "Day", "Measure again"}
    cluster.nacre("auth", "rm", "client.rita")
    visitor.shows("Log in")
    assert "vms" not in visitor.text()


def test_logging_out_ends_the_session(tab):
    tab.click("Log out")
    tab.shows("Log in")


def test_state_is_unknown_without_an_answer(cluster, tab):
    tab.shows("OSDs up")
    cluster.stop("mon.a")
    tab.shows("No answer from the cluster", "State unknown", "does not answer", "vms")
    cluster.start_again("mon.a")
    tab.log_in("admin")


def test_mirror_is_shown_and_its_schedule_edited(workspace, hosts):
    sites = Sites(workspace, hosts)
    sites.start()
    sites.pair("vms")
    site, address = sites.a, sites.a.host.address
    site.create("vms/db", random_bytes(MIB))
    site.mirror("image", "enable", "vms/db", "snapshot")
    wait_for_copy(site, "vms/db")
    (workspace / "password").write_text(PASSWORD)
    site.nacre("dashboard", "user", "set", "admin", "-i", "password")
    site.nacre("dashboard", "enable")
    wait_until("the dashboard listens", lambda: ":8443" in site.host.run("ss", "-ltn"))
    with site.host.entered(), contextlib.closing(Browser(workspace, address)) as browser:
        tab = Tab(browser, f"https://{address}:8443")
        tab.visit()
        tab.log_in("admin")
        tab.click("Mirror")
        tab.shows("site-b", "primary")
        tab.screenshot(workspace / "mirror.png")
        tab.click("vms/db")
        wait_until("the image shows its lag", lambda: re.search(r"lag \d", tab.text("dl")))
        tab.click("Schedules")
        listing = site.mirror.extended("snapshot", "schedule", "ls", "--pool", "vms", "--image", "db")
        tab.change("Add schedule", near="Mirror", pool="vms", image="db", interval="7h")
        assert "7h" in listing()
        tab.change("Remove", near="7h")
        assert "7h" not in listing()


def test_trash_dialog_names_the_purge_that_removes_the_image(cluster, tab):
    cluster.create_pool("purged")
    cluster.create_image("purged/vm", "1M")
    cluster.rbd("snap", "schedule", "add", "1m", "--keep", 5, "--pool", "purged")
    cluster.rbd("trash", "purge", "schedule", "add", "1m", "--pool", "purged")
    wait_until("a snapshot is taken", lambda: cluster.rbd.json("snap", "ls", "purged/vm"), timeout=150)
    cluster.rbd("snap", "schedule", "rm", "--pool", "purged")
    tab.visit("image", name="purged/vm")
    tab.click("Move to trash")
    tab.shows("The purge at", "removes it for good, with its", "scheduled snapshot", within="dialog .check")
    tab.finish(confirm="vm")
    wait_until("the image is purged", lambda: not cluster.rbd.json("trash", "ls", "purged"), timeout=150)
    assert "scheduled purge of the trash" in cluster.nacre("log", "last", 20, "info", "audit")


def test_stale_dialog_changes_no_other_image(cluster, tab):
    for name in "shop", "shop-new":
        cluster.create_image(f"vms/{name}", "1M")
        cluster.rbd("snap", "create", f"vms/{name}@nightly")
    write(cluster, "vms/shop-new", data := random_bytes(MIB))
    first, second = (cluster.rbd.json("info", f"vms/{name}")["id"] for name in ("shop", "shop-new"))
    tab.visit("image", name="vms/shop")
    tab.click("Roll back", near="nightly")
    tab.shows(first, within="dialog .check")
    tab.fill(confirm="shop")
    # The page must not see the new plan before the request is sent.
    tab.call("Network.enable")
    tab.call("Fetch.enable", patterns=[{"urlPattern": "*/preview*"}])
    cluster.rbd("rename", "vms/shop", "vms/shop-old")
    cluster.rbd("rename", "vms/shop-new", "vms/shop")
    tab.submit()
    tab.shows("othing was changed", within="dialog .error")
    tab.call("Fetch.disable")

    tab.shows(second, within="dialog .check")
    assert tab.evaluate("document.querySelector('dialog .primary').disabled")
    assert tab.evaluate("document.querySelector('input[name=confirm]').value") == ""
    assert cluster.content("vms/shop") == data


def test_forgotten_target_is_no_backup(cluster, tab):
    cluster.nacre("backup", "target", "add", "usb", cluster.path / "usb")
    cluster.create_image("vms/lone", "1M")
    cluster.nacre("backup", "create", "vms/lone", "--to", "usb")
    tab.visit("image", name="vms/lone")
    tab.shows("ago, in usb", within="dl")
    cluster.nacre("backup", "target", "rm", "usb")
    cluster.nacre("backup", "target", "add", "usb", cluster.path / "empty")
    tab.wait("the backup is gone", "!document.querySelector('dl').innerText.includes('in usb')")
    tab.click("Move to trash")
    tab.shows("No backup of it is recorded", within="dialog .check")
    cluster.nacre("backup", "target", "rm", "usb")


def test_new_pool_warns_of_its_copies(tab):
    tab.click("Create pool")
    tab.fill(pool="wide", copies=7)
    tab.shows("7", within="dialog .check")
    tab.fill(copies=2)
    tab.shows("min_size", within="dialog .check")
