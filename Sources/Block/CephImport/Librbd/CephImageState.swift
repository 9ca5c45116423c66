import Glibc
import Protocol
import RADOS
import RBD
import Wire

/// What Ceph says about an image or a snapshot, apart from its data.
struct CephImageState: Sendable {
    struct Snapshot: Sendable {
        let id: UInt64
        let name: Name
        let size: UInt64
        let created: Timestamp
        let isProtected: Bool
    }

    struct Parent: Sendable {
        let place: PoolSpec
        let id: String
        let name: Name
        let snap: UInt64
        let snapshotName: Name
        /// True if the image is in the trash, or the snapshot is not a user's.
        let isHidden: Bool
    }

    let size: UInt64
    let layout: ImageLayout
    let features: Set<ImageFeature>
    let dataPool: Name?
    let parent: Parent?
    /// How much of the parent shows through.
    let overlap: UInt64
    /// Those of users, the oldest first.
    let snapshots: [Snapshot]
    let snapshotLimit: UInt64?
}

extension CephImage {
    func state() async throws -> CephImageState { try await CephLibrary.onOwnThread { try self.readState() } }

    private func number(_ function: String) throws(RBDError) -> UInt64 {
        var value: UInt64 = 0
        let get = library.function(function, (@convention(c) (Handle, Out) -> Int32).self)
        try CephLibrary.check(get(handle, &value), "cannot read the header of \(label)")
        return value
    }

    private func readState() throws(RBDError) -> CephImageState {
        let stat = library.function("rbd_stat", (@convention(c) (Handle, Out, Int) -> Int32).self)
        let info = try CephLibrary.words("cannot read the header of \(label)") { stat(handle, $0, $1) }
        let features = Set(ImageFeature.all(in: try number("rbd_get_features")))
        let dataPool = library.function("rbd_get_data_pool_id", (@convention(c) (Handle) -> Int64).self)(handle)
        let limit = try number("rbd_snap_get_limit")
        return CephImageState(
            size: info[0],
            layout: try ImageLayout(
                order: UInt8(info[1].trailingZeroBitCount), stripeUnit: try number("rbd_get_stripe_unit"),
                stripeCount: try number("rbd_get_stripe_count")),
            features: features,
            dataPool: features.contains(.dataPool) ? try pool.cluster.name(ofPool: dataPool) : nil,
            parent: try readParent(), overlap: try number("rbd_get_overlap"), snapshots: try readSnapshots(),
            snapshotLimit: limit == .max ? nil : limit)
    }

    private func readParent() throws(RBDError) -> CephImageState.Parent? {
        var (image, snap) = ([UInt64](repeating: 0, count: 6), [UInt64](repeating: 0, count: 3))
        let result = library.function("rbd_get_parent", (@convention(c) (Handle, Out, Out) -> Int32).self)(
            handle, &image, &snap)
        guard result != -ENOENT else { return nil }
        try CephLibrary.check(result, "cannot find the parent of \(label)")
        defer {
            library.release("rbd_linked_image_spec_cleanup", &image)
            library.release("rbd_snap_spec_cleanup", &snap)
        }
        let texts = image[1...4].map(CephLibrary.text)
        return CephImageState.Parent(
            place: PoolSpec(pool: Name(texts[0]), namespace: Name(texts[1])), id: texts[2], name: Name(texts[3]),
            snap: snap[0], snapshotName: Name(CephLibrary.text(at: snap[2])),
            isHidden: image[5] & 0xff != 0 || snap[1] & 0xffff_ffff != 0)
    }

    private func readSnapshots() throws(RBDError) -> [CephImageState.Snapshot] {
        let what = "cannot list the snapshots of \(label)"
        var count: Int32 = 0
        let list = library.function("rbd_snap_list", (@convention(c) (Handle, Out, Out) -> Int32).self)
        var words = try CephLibrary.words(what) { buffer, bytes in
            var room = Int32(bytes / 24)
            count = list(handle, buffer, &room)
            return count
        }
        defer { library.release("rbd_snap_list_end", &words) }
        typealias ByID = @convention(c) (Handle, UInt64, Out) -> Int32
        let isProtected = library.function("rbd_snap_is_protected", (@convention(c) (Handle, Text, Out) -> Int32).self)
        var snapshots: [CephImageState.Snapshot] = []
        for index in 0..<Int(count) {
            let (id, name) = (words[3 * index], CephLibrary.text(at: words[3 * index + 2]))
            var (kind, protected, time) = (Int32(0), Int32(0), timespec())
            try CephLibrary.check(library.function("rbd_snap_get_namespace_type", ByID.self)(handle, id, &kind), what)
            guard kind == 0 else { continue }
            try CephLibrary.check(library.function("rbd_snap_get_timestamp", ByID.self)(handle, id, &time), what)
            try CephLibrary.check(isProtected(handle, name, &protected), what)
            snapshots.append(
                .init(
                    id: id, name: Name(name), size: words[3 * index + 1],
                    created: Timestamp(seconds: UInt32(clamping: time.tv_sec), nanoseconds: UInt32(time.tv_nsec)),
                    isProtected: protected != 0))
        }
        return snapshots.sorted { $0.id < $1.id }
    }

    func metadata() async throws -> [Metadata] {
        typealias List = @convention(c) (Handle, Text, UInt64, Out, Out, Out, Out) -> Int32
        return try await CephLibrary.onOwnThread { [self] in
            var (values, keyBytes, valueBytes) = ([UInt64](), 0, 0)
            let list = library.function("rbd_metadata_list", List.self)
            let keys = try CephLibrary.words("cannot read the metadata of \(label)") { buffer, bytes in
                (values, keyBytes, valueBytes) = (Array(repeating: 0, count: bytes / 8), bytes, bytes)
                return list(handle, "", 0, buffer, &keyBytes, &values, &valueBytes)
            }
            return zip(CephLibrary.texts(in: keys, bytes: keyBytes), CephLibrary.texts(in: values, bytes: valueBytes))
                .map { Metadata(key: $0, value: $1) }
        }
    }
}
