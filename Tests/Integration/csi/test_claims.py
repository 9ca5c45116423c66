"""Volumes are found by their claims, without Kubernetes."""

import errno

import yaml
from harness.volumes import WRITERS, Volumes


def named(namespace, name):
    return {"csi.storage.k8s.io/pvc/namespace": namespace, "csi.storage.k8s.io/pvc/name": name}


def test_claims_are_listed_and_bound(controller, cluster, pool):
    volumes, nacre = Volumes(controller, pool), cluster.nacre
    bind = nacre.extended("csi", "bind", "--pool", pool)
    assert "names a claim" in bind.error(status=errno.ENOENT)
    first = volumes.create("a", 16 << 20, kind="ext4", parameters=named("shop", "123"))
    volumes.create("b", mode=WRITERS, parameters=named("default", "disk"))
    volumes.create("unclaimed", 16 << 20, source=first)
    volumes.attach(first, "lost")
    rows = nacre.json("csi", "ls", "--pool", pool)
    assert [(row["claim"], row["nodes"]) for row in rows] == [("default/disk", []), ("shop/123", ["lost"])]
    assert "claim: shop/123" in nacre("rbd", "info", f"{pool}/a")

    result = bind.attempt()
    assert f"attachment rm {pool}/a 1" in result.stderr
    raw, _, volume, claim = yaml.safe_load_all(result.stdout)
    assert (raw["spec"]["volumeMode"], raw["spec"]["accessModes"]) == ("Block", ["ReadWriteMany"])
    assert volume["spec"]["csi"]["volumeHandle"] == first
    assert volume["spec"]["claimRef"] == claim["metadata"] == {"namespace": "shop", "name": "123"}
    assert claim["spec"]["volumeName"] == volume["metadata"]["name"]

    nacre("rbd", "cp", "--no-progress", f"{pool}/b", f"{pool}/copy")
    result = bind.attempt()
    assert result.returncode == errno.EEXIST and "name the claim default/disk" in result.stderr
    assert list(yaml.safe_load_all(result.stdout)) == [volume, claim]
    nacre("rbd", "cp", "--no-progress", f"{pool}/a", f"{pool}/empty")
    (new,) = yaml.safe_load_all(bind.attempt("empty").stdout)
    assert new["metadata"] == claim["metadata"] and "volumeName" not in new["spec"]
    assert len(list(yaml.safe_load_all(bind("copy")))) == 2
    assert "not the image of a claim" in bind.error("unclaimed", status=errno.ENOENT)
    nacre("rbd", "image-meta", "set", f"{pool}/copy", "csi.storage.k8s.io/pvc/name", 'a", b: "')
    assert "is not valid" in bind.error("copy", status=errno.EINVAL)
    nacre("rbd", "image-meta", "set", f"{pool}/copy", "csi.storage.k8s.io/pvc/name", "other")
    assert len(list(yaml.safe_load_all(bind("copy")))) == 2
