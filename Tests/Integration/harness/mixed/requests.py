"""The cheap steps of a walk: requests through handles that stay open."""

from .model import assert_equal

MOST_HANDLES = 10


def extent(s, image, size):
    """A range that often begins or ends at the border of a block, a stripe unit or an object."""
    units = (1, 512, 4096, image.layout.stripe_unit, image.layout.object_size)
    unit = s.pick(units)
    offset = s.random.randrange(size) // unit * unit
    unit = s.pick((unit, s.pick(units)))
    length = s.random.randint(1, 6000 if unit == 1 else 3) * unit
    return offset, min(length, size - offset)


def usable_size(handle):
    size = len(handle.view.data)
    if handle.path == "nbd":
        return min(size, handle.size())
    assert handle.size() == size, f"an open handle of {handle.view} has the wrong size"
    return size


def open_handle(s):
    image = s.pick(s.model.live)
    view = s.pick(image.user_snapshots) if image.user_snapshots and s.chance(0.3) else image
    path = "nbd" if image.needs_blocks else s.one_of("librbd", "nbd")
    if len(s.handles) >= MOST_HANDLES:
        s.close([s.pick(s.handles)])
    return s.open(path, view)


def close_handle(s):
    if s.handles:
        s.close([s.pick(s.handles)])


def writer(s, path=None):
    """A handle that may write now, with a range. Writers that it would displace, or wait for, disconnect first."""
    heads = [handle for handle in s.handles if handle.view is handle.view.image and path in (None, handle.path)]
    # Most requests go to handles that have written, because a change of the writer takes time.
    current = [handle for handle in heads if handle.has_written]
    handle = s.pick(current if current and s.chance(0.95) else heads)
    if not handle:
        images = [image for image in s.model.live if not (path and image.needs_blocks)]
        if not images:
            return None, 0, 0
        image = s.pick(images)
        handle = s.open(path or ("nbd" if image.needs_blocks else s.one_of("librbd", "nbd")), image)
    image = handle.view
    if handle.path == "nbd" or image.has_lock:
        s.close(other for other in s.writers(image, "nbd") if other is not handle)
    if image.has_lock:
        # librbd hands its lock over, and stays open.
        for other in s.writers(image, "librbd"):
            other.has_written = False
    handle.has_written = True
    return handle, *extent(s, image, usable_size(handle))


def read(s):
    handle = s.pick(s.handles) or open_handle(s)
    offset, length = extent(s, handle.view.image, usable_size(handle))
    s.note(f"{handle.path}: read {handle.view} {offset}+{length}")
    expected = handle.view.data[offset : offset + length]
    assert_equal(f"{handle.view} through {handle.path}", handle.read(offset, length), expected, offset)


def write(s):
    handle, offset, length = writer(s)
    data = bytes(length) if s.chance(0.1) else s.random.randbytes(length)
    s.note(f"{handle.path}: write {handle.view} {offset}+{length} {data[:4].hex()}")
    handle.write(offset, data)
    handle.view.write(offset, data)
    if s.chance(0.05):
        handle.flush()


def discard(s):
    handle, offset, length = writer(s)
    s.note(f"{handle.path}: discard {handle.view} {offset}+{length}")
    handle.discard(offset, length)
    data = bytes(length)
    if handle.path == "nbd":
        # NBD allows a server to keep any part.
        data = handle.read(offset, length)
        if any(data):
            before = handle.view.data[offset : offset + length]
            allowed = bytes(old if new else 0 for old, new in zip(before, data, strict=True))
            assert_equal(f"{handle.view} after a trim", data, allowed, offset)
    handle.view.write(offset, data)


def write_zeroes(s):
    handle, offset, length = writer(s)
    is_thick = s.chance(0.3)
    s.note(f"{handle.path}: write zeroes {handle.view} {offset}+{length}{' thick' * is_thick}")
    handle.write_zeroes(offset, length, is_thick)
    handle.view.write(offset, bytes(length))


def write_same(s):
    handle, offset, length = writer(s, "librbd")
    if handle:
        pattern = s.random.randbytes(min(length, s.pick((512, 512, 4096, 300))))
        count = length // len(pattern)
        s.note(f"librbd: write same {handle.view} {offset}+{count}*{len(pattern)} {pattern[:4].hex()}")
        handle.write_same(offset, count * len(pattern), pattern)
        handle.view.write(offset, pattern * count)


def compare_and_write(s):
    handle, offset, length = writer(s, "librbd")
    if not handle:
        return
    image = handle.view
    # librbd 16 compares only within one sector.
    length = min(length, 512 - offset % 512)
    expected, data = image.data[offset : offset + length], s.random.randbytes(length)
    wrong = s.pick((None, None, 0, s.random.randrange(length)))
    if wrong is not None:
        expected[wrong] ^= 0x55
    s.note(f"librbd: compare and write {image} {offset}+{length} {data[:4].hex()}, mismatch at {wrong}")
    mismatch = handle.compare_and_write(offset, bytes(expected), data)
    if wrong is None:
        assert mismatch is None
        image.write(offset, data)
    else:
        # librbd adds the place in the buffer to the start of the object, or of the request.
        assert mismatch is not None, "the comparison has matched"
        assert mismatch == offset + wrong or (mismatch - wrong) % image.layout.stripe_unit == 0
    assert_equal(f"{image} after the comparison", handle.read(offset, length), image.data[offset : offset + length])


WEIGHTS = {
    read: 40,
    write: 30,
    discard: 8,
    write_zeroes: 6,
    write_same: 5,
    compare_and_write: 5,
    open_handle: 4,
    close_handle: 1,
}
