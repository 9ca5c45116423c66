"""The output of `nacre rbd` that scripts read: XML, and the statistics of images in use."""

import json
import re
from xml.etree import ElementTree

import pytest

pytestmark = pytest.mark.soak("clients")


@pytest.fixture(scope="module")
def rbd(module_images):
    """The command, for a pool with snapshots, clones, a lock, and metadata that XML must escape."""
    rbd = module_images.rbd
    module_images.create("golden", "64M", b"\x01" * (4 << 20))
    rbd("snap", "create", "golden@one")
    rbd("snap", "create", "golden@two")
    rbd("snap", "protect", "golden@one")
    rbd("image-meta", "set", "golden", "a <b>", 'x & "y"')
    module_images.clone("golden@one", "first")
    module_images.clone("golden@two", "second")
    rbd("lock", "add", "--image", "golden", "mine")
    return rbd


def assert_equivalent(element, value, item_tags):
    if isinstance(value, list):
        for child, item in zip(element, value, strict=True):
            assert child.tag in item_tags
            assert_equivalent(child, item, [])
    elif isinstance(value, dict):
        assert len(element) == len(value)
        for key, item in value.items():
            tag = re.sub(r"[^\w.-]", "_", key)
            # The items of `images` are called `image`.
            assert_equivalent(element.find(tag), item, [tag[:-1]])
    else:
        assert (element.text or "") == (json.dumps(value) if isinstance(value, bool) else str(value))


@pytest.mark.parametrize(
    ("command", "root", "item_tags"),
    [
        ("ls", "images", "name"),
        ("ls -l", "images", "image snapshot"),
        ("info golden@one", "image", ""),
        ("info first", "image", ""),
        ("snap ls golden", "snapshots", "snapshot"),
        ("snap ls --all golden", "snapshots", "snapshot"),
        ("children golden", "children", "child"),
        ("status golden", "status", ""),
        ("du", "stats", ""),
        ("diff golden", "extents", "extent"),
        ("lock ls golden", "locks", "lock"),
        ("image-meta ls golden", "metadatas", ""),
        ("config image ls golden", "config", "option"),
        ("pool stats", "stats", ""),
    ],
)
def test_xml_has_the_values_of_json_and_the_tags_of_ceph(rbd, command, root, item_tags):
    document = ElementTree.fromstring(rbd(*command.split(), "--format", "xml"))
    assert document.tag == root
    assert_equivalent(document, rbd.json(*command.split()), item_tags.split())


def test_iostat_reports_the_requests_of_an_image_in_use(own_images):
    images, iostat = own_images, own_images.nacre.extended("rbd", "perf", "image", "iostat")
    images.create("disk")
    assert iostat.json("--iterations", 1) == []

    fio = images.start_fio("disk", 0, "--rw=randrw", "--rwmixread=75", "--bs=8k", "--iodepth=4", "--size=32M")
    (rates,) = json.loads(iostat.lines("rbd", "--iterations", 2, "--format", "json")[-1])
    assert rates["image"] == "disk"
    assert 2 < rates["read_ops"] / rates["write_ops"] < 4.5
    for direction in ("read", "write"):
        assert round(rates[f"{direction}_bytes"] / rates[f"{direction}_ops"]) == 8192
        # In nanoseconds.
        assert rates[f"{direction}_latency"] > 10_000
    assert re.search("^rbd/disk ", iostat("--iterations", 1, "--sort-by", "read-ops"), re.MULTILINE)
    assert re.search("^disk ", iostat("rbd", "--iterations", 1), re.MULTILINE)
    fio.finish()
    images.io("disk", "write -P 0x5a 0 64k", "read -P 0x5a 0 64k")
