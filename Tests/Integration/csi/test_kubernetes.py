"""The manual's page, with the real manifest, image and sidecars in a real Kubernetes."""

import json
import time
from pathlib import Path

import pytest
import yaml
from harness.commands import Command
from harness.kubernetes.control_plane import wait
from harness.kubernetes.site import Site
from harness.kubernetes.workloads import Writer, claim, pod, resource, storage_class, writers
from harness.manual import Page
from harness.workspace import Workspace

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(3600)]

PAGE = "block/kubernetes.md"


def objects_of(title):
    return yaml.safe_load_all(Page(PAGE).sections[title].split("```\n")[1])


@pytest.fixture(scope="module")
def installed(package, pytestconfig):
    with Workspace() as workspace:
        site = Site(workspace, package, Path(pytestconfig.getoption("kubernetes")))
        try:
            site.install(Page(PAGE).line("Install", "kubectl apply"))
            yield site
        finally:
            site.save_logs()


@pytest.fixture
def site(installed):
    yield installed
    installed.remove_workloads()
    assert not installed.api.forbidden_requests()
    assert all(process.is_running for process in installed.controller.processes)


def mebibytes(site, name, path):
    blocks, size = map(int, site.run_in(name, f"stat -f -c '%b %S' {path}").split())
    return blocks * size >> 20


def statistics(site, node):
    """What the kubelet has learnt from the driver, by claim."""
    summary = json.loads(site.api.kubectl("get", "--raw", f"/api/v1/nodes/{node.name}/proxy/stats/summary"))
    volumes = (volume for each in summary["pods"] for volume in each.get("volume", []))
    return {volume["pvcRef"]["name"]: volume for volume in volumes if "pvcRef" in volume}


def check_file_system(site, image):
    site.api.delete("replicaset/writer")
    wait("the volume is detached", lambda: not site.api.items("volumeattachments"))
    site.rbd("export", image, image)
    Command(site.workspace, "e2fsck", "-fn")(image)


def test_rights_are_limited(site):
    may = site.api.kubectl.extended(
        "auth", "can-i", "-n", "nacre-csi", "--as=system:serviceaccount:nacre-csi:controller"
    )
    assert may("create", "persistentvolumes") == "yes\n"
    for request in "get secrets", "create pods", "patch nodes", "delete persistentvolumeclaims":
        assert may.attempt(*request.split()).stdout == "no\n"


def test_snapshot_is_restored_after_its_volume_is_gone(site):
    (data, demo), (snapshot, restored) = objects_of("A pod"), objects_of("A snapshot")
    site.api.apply(data, demo)
    digest = site.run_in("demo", "head -c 2000000 /dev/urandom >/data/file; sync -f /data; md5sum </data/file")
    usage = wait("the kubelet has statistics", lambda: statistics(site, site.first).get("data"))
    assert usage["capacityBytes"] >> 20 == mebibytes(site, "demo", "/data")
    assert 0 < usage["inodesUsed"] < usage["inodesFree"]
    site.api.apply(snapshot)
    site.api.wait_for("volumesnapshot/monday", ".status.readyToUse", "true")
    assert site.api.get("volumesnapshot/monday")["status"]["restoreSize"] == "1Gi"
    site.run_in("demo", "echo later >/data/file")

    site.api.delete("pod/demo", "pvc/data", "--grace-period=1")
    wait("the volume is gone", lambda: not site.api.items("pv"))
    assert not site.rbd("ls")
    assert len(site.rbd.json("trash", "ls")) == 1

    site.api.apply(restored, pod("reader", ["restored"]))
    assert site.run_in("reader", "md5sum </restored/file") == digest
    assert mebibytes(site, "reader", "/restored") > 1900


def test_pod_writes_while_its_volume_grows_and_its_plugin_is_replaced(site):
    site.api.apply(claim("data"), writers())
    writer = Writer(site, site.first)

    def grow(size):
        site.api.apply(claim("data", f"{size}Mi"))
        site.api.wait_for("pvc/data", ".status.capacity.storage", f"{size}Mi")
        assert mebibytes(site, writer.name, "/data") > size * 0.85
        writer.wait_for_progress()

    grow(500)
    former = site.wait_for_plugin(site.first)
    kubectl = site.api.kubectl.extended("-n", "nacre-csi")
    kubectl("set", "image", "daemonset/node", "*=localhost/missing:1")
    wait("the image is missing", lambda: "ImagePull" in kubectl("get", "pods"))
    writer.wait_for_progress()
    assert kubectl("get", former, "-o", "jsonpath={.metadata.deletionTimestamp}") == ""
    kubectl("set", "image", "daemonset/node", f"*={site.images.nacre}")
    kubectl("rollout", "restart", "daemonset/node")
    wait("the former pod has ended", lambda: former not in kubectl("get", "pods", "-o", "name"))
    assert site.wait_for_plugin(site.first) != former
    writer.wait_for_progress()
    grow(800)
    writer.stop()
    writer.verify(writer.written())
    check_file_system(site, site.image_of("data"))


def test_xfs_is_mounted_beside_its_clone_for_a_user_without_root(site):
    xfs = storage_class("xfs", {"csi.storage.k8s.io/fstype": "xfs"}, volumeBindingMode="WaitForFirstConsumer")
    user = {"runAsUser": 1000, "fsGroup": 1000}
    data = claim("data", mode="ReadWriteOncePod", storageClassName="xfs")
    site.api.apply(xfs, data, pod("first", ["data"], securityContext=user))
    site.run_in("first", "echo original >/data/file; sync -f /data")
    source = {"kind": "PersistentVolumeClaim", "name": "data"}
    site.api.apply(claim("copy", "640Mi", storageClassName="xfs", dataSource=source), pod("second", ["copy"]))
    assert site.run_in("second", "cat /copy/file; stat -f -c %T /copy") == "original\nxfs\n"
    assert mebibytes(site, "second", "/copy") > 500


def test_limits_change_and_unknown_parameters_are_refused(site):
    for limit in "100", "200":
        name, fields = f"iops{limit}", {"driverName": "csi.nacre", "parameters": {"rbd_qos_iops_limit": limit}}
        attributes = resource("storage.k8s.io/v1", "VolumeAttributesClass", name, **fields)
        site.api.apply(attributes, claim("data", volumeAttributesClassName=name))
        site.api.wait_for("pvc/data", ".status.currentVolumeAttributesClassName", name)
        assert site.rbd("config", "image", "get", site.image_of("data"), "rbd_qos_iops_limit").strip() == limit
    site.api.apply(storage_class("odd", {"colour": "red"}), claim("odd", storageClassName="odd"))
    wait("the claim names the parameter", lambda: "colour" in site.api.kubectl("events", "--for=pvc/odd"))


def test_image_runs_a_trial_cluster(site):
    node = site.first
    page = Page(PAGE, {"IMAGE": site.images.nacre, "10.0.0.1": node.address})
    ((start, manifest),) = page.blocks("A trial without a cluster")
    node.sh(start)
    text = wait("the cluster answers", lambda: node.sh(manifest.partition("|")[0]))
    assert f"mon_host = {node.address}:6789" in text
    assert site.images.nacre in text
    node.sh("ctr -n k8s.io task rm --force trial", "ctr -n k8s.io container rm trial")


@pytest.fixture
def quota(site):
    command = site.storage.nacre.extended("osd", "pool", "set-quota", "rbd", "max_bytes")
    yield command
    command(0)


def test_claim_that_fills_its_pool_is_restarted_and_deleted(site, quota):
    site.api.apply(claim("data"), writers())
    old = Writer(site, site.first)
    quota("64K")
    wait("an event tells why writes wait", lambda: "quota" in site.api.kubectl("events", "--for=pvc/data"))
    written = old.written()
    site.api.delete("replicaset/writer", "--cascade=foreground")
    site.api.apply(writers())
    new = Writer(site, site.first)
    new.verify(written)

    # Its cache has more than the reserve takes, so the controller fences it.
    script = "dd if=/dev/zero of=/data/large bs=1M count=100 conv=fsync >/dev/null 2>&1 & sleep 1"
    site.run_in(new.name, script)
    wait("the cache is filled", lambda: int(site.run_in(new.name, "stat -c %s /data/large")) > 80 << 20)
    written += new.written()
    site.api.delete("replicaset/writer", "--cascade=foreground")
    assert "Fenced" in site.api.kubectl("events", "--for=pvc/data")
    site.api.apply(writers())
    Writer(site, site.first).verify(written)
    site.remove_workloads()


def test_claim_is_bound_again_to_its_restored_backup(site):
    nacre = site.storage.nacre
    site.api.apply(storage_class("xfs", {"csi.storage.k8s.io/fstype": "xfs"}, volumeBindingMode="WaitForFirstConsumer"))
    site.api.apply(claim("data", storageClassName="xfs"), pod("first", ["data"]))
    site.run_in("first", "echo original >/data/file; sync -f /data")
    image = site.image_of("data")
    assert site.rbd.json("info", image)["claim"] == "default/data"
    wait("the class is recorded", lambda: site.rbd("image-meta", "get", image, "csi.nacre/storage-class"))
    (site.workspace / "backups").mkdir()
    nacre("backup", "target", "add", "vault", site.workspace / "backups")
    nacre("backup", "create", image, "--to", "vault")
    site.remove_workloads()

    (backup,) = nacre.json("backup", "ls", "vault")
    assert backup["claim"] == "default/data"
    nacre("backup", "restore", "vault", backup["image"])
    for _ in range(2):
        site.shell(Page(PAGE).line("Claims and their images", "csi bind"))
    site.api.apply(pod("second", ["data"]))
    assert site.run_in("second", "cat /data/file") == "original\n"
    assert site.api.get("pvc/data")["spec"]["storageClassName"] == "xfs"
    site.api.kubectl(
        "patch", "pv", site.image_of("data"), "-p", '{"spec": {"persistentVolumeReclaimPolicy": "Delete"}}'
    )


def test_node_that_was_cut_off_cannot_write_after_its_pod_has_moved(site):
    lost = site.first
    site.api.apply(claim("data"), writers())
    old, image = Writer(site, lost), site.image_of("data")
    site.wait_for_plugin(site.second)

    old.wait_for_progress()
    lost.disconnect()
    new = Writer(site, site.second)
    assert [each["holder"] for each in site.rbd.json("attachment", "ls", image)] == [site.second.name]
    assert "failed" not in old.output()

    # It reaches Nacre first. Otherwise its kubelet could end the pod before that writes.
    lost.run("ip", "route", "add", "blackhole", site.api.host.address)
    lost.reconnect()
    wait("the writes of the old pod fail", lambda: "failed" in old.output())
    written = old.written()
    new.wait_for_progress()

    lost.run("ip", "route", "del", "blackhole", site.api.host.address)
    lost.wait_for_readiness("True")
    lost.wait_until_without_devices()
    assert "out-of-service" not in site.api.kubectl("get", "nodes", "-o", "yaml")
    new.stop()
    new.verify(written + new.written())
    check_file_system(site, image)

    site.api.apply(pod("returned", ["data"], nodeName=lost.name))
    assert site.run_in("returned", f"touch /data/again; sync -f /data; head -1 /data/{new.name}.1") == f"{new.name}.1\n"


def test_two_nodes_share_a_raw_volume_and_read_an_existing_image(site):
    (site.workspace / "tree").mkdir()
    (site.workspace / "tree/file").write_text("existing\n")
    Command(site.workspace, "mkfs.ext4", "-q", "-d", "tree")("existing", "16M")
    site.rbd("import", "existing", "existing")
    source = {"driver": "csi.nacre", "volumeHandle": site.storage.nacre("csi", "volume-id", "existing").strip()}
    spec = {"accessModes": ["ReadOnlyMany"], "capacity": {"storage": "16Mi"}, "csi": source}
    names = site.first.name, site.second.name
    site.api.apply(
        resource("v1", "PersistentVolume", "existing", spec=spec),
        claim("old", "16Mi", "ReadOnlyMany", storageClassName="", volumeName="existing"),
        claim("disk", mode="ReadWriteMany", volumeMode="Block"),
        *(pod(name, ["old"], ["disk"], nodeName=name) for name in names),
    )
    for turn, (writer, reader) in enumerate((names, names[::-1], names)):
        site.run_in(writer, f"echo {turn} | dd of=/dev/disk bs=4k conv=sync,fsync")
        assert site.run_in(reader, "dd if=/dev/disk bs=4k count=1 iflag=direct | head -1") == f"{turn}\n"
        assert site.run_in(reader, "cat /old/file; ! touch /old/other") == "existing\n"
    site.api.delete(*(f"pod/{name}" for name in names), "pvc/old", "pv/existing")
    site.rbd("rm", "existing")


def test_pod_moves_by_itself_when_its_node_loses_power(site):
    lost = site.second
    site.api.kubectl("cordon", site.first.name)
    policy = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]}
    template = {"spec": pod("", ["work"], restartPolicy="Never")["spec"]}
    job = resource("batch/v1", "Job", "job", spec={"backoffLimit": 0, "podFailurePolicy": policy, "template": template})
    site.api.apply(claim("data"), writers(), pod("stateless"), claim("work"), job)
    old, image = Writer(site, lost), site.image_of("data")

    def job_runs_on(node):
        return site.api.items(
            "pods", "-l", "job-name", f"--field-selector=spec.nodeName={node.name},status.phase=Running"
        )

    wait("the job runs", lambda: job_runs_on(lost))
    site.api.kubectl("uncordon", site.first.name)
    written, start = old.written(), time.monotonic()
    site.cut_power(lost)
    new = Writer(site, site.first)
    (site.workspace.logs / "failover.log").write_text(f"{time.monotonic() - start:.0f} s until three writes\n")
    assert "NodeLost" in site.api.kubectl("events", "--for=pvc/data")
    assert "deletionTimestamp" not in site.api.get("pod/stateless")["metadata"]
    site.api.delete("pod/stateless", "--force")
    wait("the job has moved", lambda: job_runs_on(site.first))
    site.api.delete("job/job", "--cascade=foreground")
    new.stop()
    new.verify(written + new.written())
    check_file_system(site, image)
