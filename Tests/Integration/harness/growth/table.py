"""The commands and jobs that are measured, in the order in which they run."""

from collections.abc import Callable
from dataclasses import dataclass

from . import services
from .scene import CLONES, IMAGE, POOL, SNAPSHOTS, Scene

# A line of `nacre`, or a function. Steps that are no `Row` only prepare the next one.
Work = str | Callable[[Scene], object]


@dataclass(frozen=True)
class Row:
    work: Work
    # The axes to which its work is proportional by nature.
    linear: tuple[str, ...]
    name: str
    # Whether it includes services that poll. Their requests depend on its duration.
    polls: bool


def row(work: Work, *linear: str, name: str = "", polls: bool = False) -> Row:
    return Row(work, linear, name or str(work), polls)


def remember_id(image: str) -> Work:
    return lambda scene: scene.values.update(id=scene.rbd.json("info", image)["id"])


def remember_locker(scene: Scene) -> None:
    scene.values["locker"] = scene.rbd.json("lock", "ls", "disk")[0]["locker"]


def small_image(scene: Scene) -> None:
    scene.rbd("create", "--size", "1M", "small")
    scene.write(image="small")


def trim_snapshot(scene: Scene) -> None:
    scene.rbd("snap", "rm", "disk@c")
    scene.meter.wait_until_trimmed()


change = Scene.write

# The clones are images of the pool, so what lists the images is proportional to them.
METADATA: list[Row | Work] = [
    row("rados -p rbd ls", POOL, IMAGE, CLONES),
    row("rbd ls", CLONES),
    row("rbd ls -l", CLONES),
    row("rbd pool stats", CLONES),
    row("rbd info disk"),
    row("rbd status disk"),
    row("rbd children disk", CLONES),
    row("rbd du disk", IMAGE, SNAPSHOTS),
    row("rbd du", POOL, IMAGE, SNAPSHOTS, CLONES),
    row("rbd rename disk renamed"),
    "rbd rename renamed disk",
    # An interrupted shrink may have left objects beyond the end. The index has them in the order of their hashes.
    row("rbd resize --size {larger} disk", IMAGE),
    row("rbd resize --allow-shrink --size {size} disk", IMAGE),
    row("rbd feature disable disk exclusive-lock"),
    row("rbd feature enable disk exclusive-lock"),
    row("rbd image-meta set disk key value"),
    row("rbd image-meta get disk key"),
    row("rbd image-meta list disk"),
    row("rbd image-meta remove disk key"),
    row("rbd config image set disk rbd_qos_iops_limit 100000"),
    row("rbd config image get disk rbd_qos_iops_limit"),
    row("rbd config image list disk"),
    row("rbd config image remove disk rbd_qos_iops_limit"),
    row("rbd lock add disk name"),
    row("rbd lock ls disk"),
    remember_locker,
    row("rbd lock rm disk name {locker}"),
    row("rbd attachment add disk one"),
    row("rbd attachment ls disk"),
    row("rbd attachment rm disk 1"),
    row("rbd attachment require --off disk"),
    row("rbd object-map check disk"),
    row("rbd object-map rebuild disk"),
    row("rbd persistent-cache flush disk"),
    row("rbd persistent-cache invalidate disk"),
    row("rbd bench --io-type write --io-size 4K --io-total 4K disk"),
]

SNAPSHOT_COMMANDS: list[Row | Work] = [
    row("rbd snap create disk@a"),
    change,
    row("rbd diff --from-snap a disk"),
    row("rbd export-diff --from-snap a disk one-block"),
    row("rbd import-diff one-block disk"),
    row("rbd snap rollback disk@a"),
    row("rbd snap ls disk", SNAPSHOTS),
    row("rbd snap protect disk@a"),
    row("rbd snap unprotect disk@a"),
    row("rbd snap rename disk@a disk@b"),
    row("rbd snap limit set --limit 500 disk"),
    row("rbd snap limit clear disk"),
    row("rbd snap rm disk@b"),
    lambda scene: scene.write(snapshot="c"),
    change,
    row(trim_snapshot, name="OSDs trim a snapshot with one changed block"),
    row("rbd snap schedule add --image disk 52w --keep 1"),
    row("rbd snap schedule ls --image disk"),
    row("rbd snap schedule status"),
    row("rbd snap schedule rm --image disk"),
    row("rbd group create group"),
    row("rbd group image add group disk"),
    row("rbd group image ls group"),
    row("rbd group snap create group@a"),
    change,
    row("rbd group snap rollback group@a"),
    row("rbd group snap ls group"),
    row("rbd group snap rename group@a b"),
    row("rbd group snap rm group@b"),
    row("rbd group rename group renamed"),
    row("rbd group ls"),
    row("rbd group image rm renamed disk"),
    row("rbd group rm renamed"),
]

COPIES: list[Row | Work] = [
    row("rbd diff disk", IMAGE),
    row("rbd sparsify disk", IMAGE),
    row("rbd export disk exported", IMAGE),
    row("rbd import --object-size 1M exported imported", IMAGE),
    row("rbd rm imported", IMAGE),
    row("rbd cp disk copy", IMAGE),
    row("rbd task add remove copy", IMAGE),
    row("rbd clone disk@gold child"),
    row("rbd rm child"),
    "rbd clone disk@gold flat",
    row("rbd flatten flat", IMAGE),
    row("rbd deep cp disk twin", IMAGE, SNAPSHOTS),
    row("rbd migration prepare twin moved"),
    row("rbd migration abort twin"),
    "rbd migration prepare twin moved",
    row("rbd migration execute twin", IMAGE, SNAPSHOTS),
    row("rbd migration commit moved", IMAGE, SNAPSHOTS),
    row("rbd snap purge moved", SNAPSHOTS),
]

TRASH: list[Row | Work] = [
    row("rbd create --size 4M empty"),
    row("rbd rm empty"),
    remember_id("disk"),
    row("rbd trash mv disk"),
    row("rbd trash ls --long"),
    row("rbd trash restore {id}"),
    small_image,
    remember_id("small"),
    "rbd trash mv small",
    row("rbd trash rm {id}"),
    small_image,
    "rbd trash mv small",
    row("rbd trash purge"),
]

BACKUPS: list[Row | Work] = [
    "backup target add share ./share",
    row("backup create disk --to share --as a", IMAGE),
    change,
    row("backup create disk --to share --as b"),
    row("backup ls share rbd/disk"),
    row("backup verify share rbd/disk", IMAGE),
    row("backup export share rbd/disk from-backup", IMAGE),
    row("backup restore share rbd/disk --as restored", IMAGE),
    row("backup rm share rbd/disk --at a"),
    "backup create clone0 --to share --as a",
    lambda scene: scene.write(image="clone0"),
    row("backup create clone0 --to share --as b"),
    row("backup schedule add --image disk 52w --to share --keep 1"),
    row("backup schedule ls"),
    row("backup schedule status"),
    row("backup schedule rm --image disk"),
]

MIRROR: list[Row | Work] = [
    "rbd mirror pool enable rbd image --site-name first",
    row("rbd mirror image enable disk snapshot"),
    row("rbd mirror snapshot schedule add --image disk 52w"),
    row("rbd mirror image status disk"),
    row("rbd mirror pool status --verbose rbd"),
    row("rbd mirror image export disk seed", IMAGE, SNAPSHOTS),
]

SECOND_SITE: list[Row | Work] = [
    services.add_second_site,
    row("rbd mirror image import -m {second} rbd seed", IMAGE, SNAPSHOTS),
    services.pair_sites,
    "rbd mirror image snapshot disk",
    services.run_mirror,
    change,
    "rbd mirror image snapshot disk",
    row(services.run_mirror, name="the mirror copies a round with one changed block", polls=True),
    row("rbd mirror image resync -m {second} disk"),
]

MIRROR_ROLES: list[Row | Work] = [
    change,
    row("rbd mirror image snapshot disk"),
    row("rbd mirror image demote disk"),
    row("rbd mirror image promote disk"),
    row("rbd mirror pool demote rbd"),
    row("rbd mirror pool promote rbd"),
    row("rbd mirror image disable disk"),
]

SCHEDULES: list[Row | Work] = [
    "backup schedule add --image disk 1m --to share --keep 1",
    "rbd snap schedule add --image disk 1m --keep 1",
    "rbd trash purge-schedule add 1m",
    small_image,
    "rbd trash mv small",
    row(services.run_gateway, name="schedules purge the trash, and take a first snapshot"),
    services.check_gateway,
    services.run_backup_service,
    change,
    row(services.run_gateway, name="a schedule takes a snapshot, and removes an old one"),
    services.check_gateway,
    row(services.run_backup_service, name="a schedule makes a backup, and removes an old one"),
    services.check_backup_service,
    "backup schedule rm --image disk",
    "rbd snap schedule rm --image disk",
]

# A sweep examines each image. To free a deleted parent, it asks each clone what it reads of each object.
VOLUMES: list[Row | Work] = [
    change,
    services.find_volume,
    row(services.start_controller, CLONES, name="the CSI controller sweeps"),
    row(services.clone_volume, name="it clones a volume"),
    row(services.delete_clone, name="it deletes that clone"),
    row(services.delete_volume, name="it deletes a volume that has snapshots and clones"),
    services.stop_controller,
    row(services.start_controller, IMAGE, SNAPSHOTS, CLONES, name="it frees that deleted parent"),
    services.stop_controller,
    row(services.start_controller, CLONES, name="it sweeps, and finds nothing more to free"),
    services.stop_controller,
    # Like `rbd du`, it lists the pool once for all images.
    row("rbd du --deleted", POOL, IMAGE, SNAPSHOTS, CLONES),
]

_FIRST = METADATA + SNAPSHOT_COMMANDS + COPIES + TRASH + BACKUPS
SHORT = _FIRST + MIRROR + MIRROR_ROLES
FULL = _FIRST + SCHEDULES + MIRROR + SECOND_SITE + MIRROR_ROLES + VOLUMES

# Commands that are not measured, by their first words.
EXCLUDED = {
    "acts on no image": (
        *("rbd config global", "rbd config pool", "rbd namespace", "rbd pool init", "rbd trash purge-schedule"),
        *("rbd mirror pool info", "rbd mirror pool peer", "rbd mirror pool witness", "rbd mirror pool resume"),
        *("rbd mirror pool enable", "rbd mirror witness", "rbd mirror snapshot schedule", "backup target"),
        *("rbd merge-diff", "rbd task list", "rbd task cancel"),
    ),
    "asks the kernel or a gateway": (
        *("rbd device", "rbd map", "rbd unmap", "rbd showmapped", "rbd disconnect", "rbd perf"),
    ),
    "runs the code of another row": (
        *("rbd bench-write", "rbd task add", "rbd mirror pool resync", "rbd mirror pool disable", "backup serve"),
    ),
    "needs a second cluster": ("rbd move-in",),
    "runs until it is ended": ("rbd watch",),
    "is refused": ("rbd encryption", "rbd journal", "rbd mirror mirror", "rbd mirror pool mirror"),
}
