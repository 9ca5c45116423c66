"""The spellings and formats that scripts use, with Ceph's `ceph` and with ours."""

import json
from xml.etree import ElementTree

import pytest
import yaml
from harness.commands import Command
from harness.workspace import NACRE


@pytest.fixture(params=["theirs", "ours"])
def tool(request, ceph, cluster, workspace):
    if request.param == "theirs":
        return ceph.ceph
    (workspace / "ceph").symlink_to(NACRE)
    return Command(workspace, workspace / "ceph", env=cluster.env)


def test_opennebula_measures_a_datastore(tool, pool):
    document = ElementTree.fromstring(tool("df", "detail", "--format", "xml"))
    assert document.tag == "stats"
    stats = document.find(f"pools/pool[name='{pool}']/stats")
    assert [int(stats.findtext(name)) for name in ("quota_bytes", "bytes_used", "stored")] == [0, 0, 0]
    assert int(stats.findtext("max_avail")) > 0


def test_yaml_has_the_values_of_json(tool):
    assert yaml.safe_load(tool("osd", "crush", "dump", "-f", "yaml")) == json.loads(
        tool("osd", "crush", "dump", "-fjson")
    )


def test_arguments_of_pools_may_be_named(tool, pool):
    tool("osd", "pool", "set", "--pool", pool, "--var", "nosizechange", "--val", "true")
    assert tool("osd", "pool", "get", "--pool", pool, "--var", "size") == "size: 3\n"
    assert tool("osd", "pool", "get", pool, "--var=nosizechange") == "nosizechange: true\n"


def test_yaml_keeps_text_as_text(cluster, pool):
    values = ["no", "1.0", "a: b", "- x", "", " ", "\"'\\", "two\nlines", "\x7f\x85\u2028", "é#", "null", "2026-12-30"]
    cluster.rbd("create", "--size", "1M", f"{pool}/disk")
    for number, value in enumerate(values):
        cluster.rbd("image-meta", "set", "--", f"{pool}/disk", str(number), value)
    listed = yaml.safe_load(cluster.rbd("image-meta", "list", f"{pool}/disk", "-fyaml"))
    assert listed == {str(number): value for number, value in enumerate(values)}
