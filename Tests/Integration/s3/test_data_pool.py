"""Buckets whose data is in an erasure-coded pool."""

import errno

import pytest
from harness.disks import KIB, MIB, assert_same, random_bytes
from harness.erasure import ErasurePool
from harness.processes import wait_until
from harness.restic import new_repository, verify_backup
from harness.s3 import S3Gateway, all_keys, read

BUCKET, POOL = "backups", "coded"


@pytest.fixture
def gateway(own_cluster):
    """The gateway of a new cluster. Its bucket has an object from before it got a pool of 2+1 shards."""
    gateway = S3Gateway(own_cluster(osds=4))
    nacre, s3 = gateway.cluster.nacre, gateway.client()
    s3.create_bucket(Bucket=BUCKET)
    s3.put_object(Bucket=BUCKET, Key="earlier", Body=random_bytes(MIB))
    ErasurePool(nacre, POOL, application="s3").wait_until_clean()
    nacre("s3", "bucket", "set", BUCKET, "--data-pool", POOL)
    return gateway


def pieces(cluster, pool=POOL):
    return set(cluster.nacre.lines("rados", "-p", pool, "ls"))


@pytest.mark.long
def test_backup_takes_less_space_and_is_read_while_an_osd_is_down(gateway, workspace):
    cluster, nacre, s3 = gateway.cluster, gateway.cluster.nacre, gateway.client()
    assert nacre.json("s3", "bucket", "info", BUCKET)["data_pool"] == POOL
    cluster.create_pool("images")
    for bucket, pool, status in ((BUCKET, "images", errno.EPERM), (BUCKET, "no", None), ("no", POOL, errno.ENOENT)):
        nacre.error("s3", "bucket", "set", bucket, "--data-pool", pool, status=status)
    nacre.error("osd", "pool", "delete", POOL, POOL, "--yes-i-really-really-mean-it", status=errno.EPERM)

    restic = new_repository(workspace, gateway.url, gateway.key)
    restic("backup", "tree")
    sizes = [entry["Size"] for entry in s3.list_objects_v2(Bucket=BUCKET, Prefix="restic/")["Contents"]]
    large = sum(size for size in sizes if size >= 256 * KIB)

    def used():
        (stats,) = (pool["stats"] for pool in nacre.json("df")["pools"] if pool["name"] == POOL)
        return stats["stored"] >= large and stats["bytes_used"]

    # Each PG rounds its raw space down to whole bytes.
    rounding = nacre.json("osd", "pool", "get", POOL, "pg_num")["pg_num"] / 2
    assert 1.5 * large - rounding <= wait_until("the pool reports the backup", used) < 1.6 * large

    cluster.kill(f"osd.{cluster.primary(POOL, min(pieces(cluster)))}")
    verify_backup(restic)
    assert_same(read(s3, BUCKET, "earlier"), random_bytes(MIB))
    cluster.start_again()
    s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": key} for key in all_keys(s3, BUCKET)]})

    def is_swept():
        nacre("s3", "sweep", "--include-all")
        return not pieces(cluster) and not pieces(cluster, "s3.data")

    wait_until("both pools are empty", is_swept)
    gateway.stop()


@pytest.mark.soak("clients")
def test_sweep_removes_only_the_orphans_of_a_killed_gateway(gateway):
    cluster, s3, data = gateway.cluster, gateway.client(), random_bytes(30 * MIB)
    target = {"Bucket": BUCKET, "Key": "k"}
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    old = s3.put_object(**target, Body=data[: 9 * MIB])["VersionId"]
    s3.put_object(**target, Body=data[-5 * MIB :])
    needed = pieces(cluster)
    part = target | {"UploadId": s3.create_multipart_upload(**target)["UploadId"], "PartNumber": 1}
    urls = [s3.generate_presigned_url(*each) for each in (("put_object", target), ("upload_part", part))]
    with (
        gateway.begin("PUT", urls[0], f"Content-Length: {64 * MIB}") as first,
        gateway.begin("PUT", urls[1], f"Content-Length: {64 * MIB}") as second,
    ):
        first.sendall(data)
        second.sendall(data)
        wait_until("both uploads have stored pieces", lambda: len(pieces(cluster) - needed) >= 10)
        gateway.process.kill()
    gateway.start()

    def is_swept():
        cluster.nacre("s3", "sweep")
        runs = [name for name in pieces(cluster, "s3.index") if name.startswith("run.")]
        return len(runs) == 1

    wait_until("the sweep has cleaned up after the gateway", is_swept)
    assert pieces(cluster) == needed
    assert_same(read(s3, BUCKET, "k", VersionId=old), data[: 9 * MIB])
    assert_same(read(s3, BUCKET, "k"), data[-5 * MIB :])
