import CephWire
import OSD
import Protocol
import Storage
import Testing
import Wire

/// Queries of librbd that an image's header does not answer directly.
@Suite struct CephImageTests {
    private static let header = "rbd_header.1"
    private let peers: CephPeers

    init() throws {
        peers = try CephPeers()
        try peers.createImage(Self.header)
    }

    private func change(_ method: String, _ input: (inout ByteWriter) -> Void = { _ in }) throws {
        #expect(try peers.call(Self.header, "rbd", method, input).result == 0, "\(method)")
    }

    /// Calls a method that waits for a lookup, because `snap` drops its reference to the parent.
    private func releaseParent(by snap: SnapID, _ method: String, _ input: (inout ByteWriter) -> Void = { _ in }) throws
    {
        let request = peers.request(Self.header, [.call("rbd", method, input)])
        try peers.send(request)
        guard case .parentRelease(_, snap)? = peers.lookups.first?.lookup else {
            Issue.record("\(method) began the lookups \(peers.lookups)")
            return
        }
        #expect(peers.answers[request.tid] == nil, "\(method)")
        try peers.endLookup(with: .proceed)
        #expect(peers.answers[request.tid]?.last?.result == 0, "\(method)")
    }

    /// Otherwise librbd would look for it in the list of format 1 clones, and never remove the snapshot.
    @Test func flattenedCloneStaysCloneWhileSnapshotHasParent() throws {
        func isClone() throws -> Bool {
            let features = try peers.call(Self.header, "rbd", "op_features_get")
            var reader = ByteReader(try #require(features.outputs.first))
            return try reader.readU64() & 2 != 0
        }
        #expect(try !isClone())
        try change("parent_attach") { w in
            w.versioned(1) { w in
                w.writeI64(1)
                w.writeString("")
                w.writeString("2")
                w.writeU64(1)
            }
            w.writeU64(1 << 20)
            w.writeU8(0)
        }
        try change("snapshot_add") { w in
            w.writeString("before")
            w.writeU64(7)
        }
        try releaseParent(by: .head, "parent_detach")
        #expect(try isClone())
        try releaseParent(by: SnapID(7), "snapshot_remove") { $0.writeU64(7) }
        #expect(try !isClone())
    }

    private enum Kind: UInt8 { case exclusive = 1, shared }

    /// Has a client lock the image as `rbd lock add` does.
    private func lock(_ cookie: String, _ kind: Kind = .exclusive) throws -> Int32 {
        try peers.call(Self.header, "lock", "lock") { w in
            w.versioned(1) { w in
                w.writeString("rbd_lock")
                w.writeU8(kind.rawValue)
                w.writeString(cookie)
                w.writeString("mine")
                w.writeString("")
                w.writeU64(0)
                w.writeU8(0)
            }
        }.result
    }

    @Test func userLockIsReportedUnchanged() throws {
        #expect(try lock("a") == 0)
        let info = try peers.call(Self.header, "lock", "get_info") { w in
            w.versioned(1) { $0.writeString("rbd_lock") }
        }
        // The output ends with the kind and the tag.
        let end = Bytes.encoding { w in
            w.writeU8(Kind.exclusive.rawValue)
            w.writeString("mine")
        }
        #expect(info.outputs.first?.array.suffix(end.count) == end.array[...])
        #expect(try lock("a") == -Errno.exists && lock("a", .shared) == -Errno.exists)
        #expect(try lock("b") == -Errno.busy && lock("b", .shared) == -Errno.busy)
    }
}
