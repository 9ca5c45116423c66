"""`nacre csi manifest`, without Kubernetes."""

import errno

import pytest
import yaml
from harness.commands import Command
from harness.hosts import Hosts
from harness.manual import Page
from harness.workspace import NACRE, TOP, Workspace


@pytest.fixture(scope="module")
def host():
    with Workspace() as workspace:
        (host,) = hosts = Hosts(workspace, 1)
        host.up("--mon-listen", host.address)
        yield host
        hosts.stop()


def manifest(host, *options):
    return {each["kind"]: each for each in yaml.safe_load_all(host.nacre("csi", "manifest", *options))}


def containers(objects):
    return [
        each for kind in ("Deployment", "DaemonSet") for each in objects[kind]["spec"]["template"]["spec"]["containers"]
    ]


def test_key_works_only_in_its_place(host, workspace):
    options = ("--instance", "team", "--pool", "rbd/team")
    assert "does not exist" in host.nacre.error("csi", "manifest", *options, status=errno.ENOENT)
    assert "client.csi.team" not in host.nacre("auth", "ls")
    host.nacre("rbd", "namespace", "create", "rbd/team")
    objects = manifest(host, *options)
    for name, text in objects["Secret"]["stringData"].items():
        (workspace / name).write_text(text)
    files = ("-c", workspace / "nacre.conf", "-k", workspace / "keyring")
    create = host.run.extended(NACRE, "rbd", "create", *files, "--id", "csi.team", "--size", "1M")
    create("rbd/team/a")
    create.refused("rbd/a", status=errno.EPERM)

    assert "another --instance" in host.nacre.error("csi", "manifest", "--instance", "team", status=errno.EEXIST)
    more = "profile rbd pool=data, profile rbd pool=rbd namespace=team"
    host.nacre("auth", "caps", "client.csi.team", "mon", "profile rbd", "osd", more)
    assert manifest(host, *options) == objects
    assert more in host.nacre("auth", "get", "client.csi.team")


def test_options_reach_the_objects(host):
    images = ("--image", "example.test:5000/nacre:1", "--sidecar-registry", "example.test:5000")
    assert "failover" not in str(manifest(host))
    more = ("--image-pull-secret", "login", "--failover-after", "1m")
    objects = manifest(host, *images, *more, "--kubelet-dir", "/data/kubelet", "--instance", "no", "--no-snapshots")
    assert objects["StorageClass"]["metadata"]["name"] == "no"
    assert objects["StorageClass"]["provisioner"] == objects["CSIDriver"]["metadata"]["name"] == "csi.no"
    assert all(each["image"].startswith("example.test:5000/") for each in containers(objects))
    for kind in "Deployment", "DaemonSet":
        assert objects[kind]["spec"]["template"]["spec"]["imagePullSecrets"] == [{"name": "login"}]
    assert "--failover-after=1m" in containers(objects)[0]["args"]
    for default in "/var/lib/kubelet", "csi.nacre", "nacre-csi", "csi-snapshotter", "VolumeSnapshotClass":
        assert default not in str(objects)


def test_pods_use_existing_options_and_the_sidecars_of_the_manual(host):
    tested = " ".join(Page("block/kubernetes.md").sections["What was tested"].split())
    for container in containers(manifest(host)):
        name, version = container["image"].rpartition("/")[2].split(":")
        if name == "nacre":
            options = {word.partition("=")[0] for word in container["args"] if word.startswith("--")}
            words = [word for word in container["args"] if not word.startswith("--")]
            assert options <= set(host.nacre(*words, "--help").split())
        else:
            assert f"{name} {version}" in tested


def test_bad_options_are_refused_before_a_key_is_made(host):
    before = host.nacre("auth", "ls")
    bad = {
        "--instance": ("", "Big", "a.b", "1a", "a-", "a" * 25),
        "--image": ('a"b', "a\nb"),
        "--image-pull-secret": ('a"b',),
        "--failover-after": ("soon", "1m\n"),
        "--sidecar-registry": ("example.test/",),
        "--kubelet-dir": ("kubelet", "/a/../b", "/" + "a" * 80),
        "--pool": ("rbd, allow *", "rbd/" + "a" * 41),
    }
    for option, values in bad.items():
        for value in values:
            assert option in host.nacre.error("csi", "manifest", option, value, status=errno.EINVAL)
    assert host.nacre("auth", "ls") == before


def test_cluster_on_loopback_is_refused(cluster, pool):
    assert "pods cannot reach" in cluster.nacre.error("csi", "manifest", "--pool", pool, status=errno.EINVAL)


def test_container_image_needs_the_package(workspace):
    tool = Command(workspace, TOP / "tools/container-image")
    assert "give one package" in tool.error()
    assert "is not Nacre's package" in tool.error(NACRE)
