import Protocol
import RADOS
import Storage
import Wire

extension ImageStore {
    /// When the header of an image last changed: when the image was opened or closed, or when a command used it.
    package func headerModificationTime(_ info: ImageInfo) async throws(RBDError) -> Timestamp {
        let nanoseconds = try await query([.stat], on: info.headerObject, info.name, "its header") {
            try ObjectStatus(decoding: $0.first ?? .empty).modified
        }
        return Timestamp(
            seconds: UInt32(clamping: nanoseconds / 1_000_000_000),
            nanoseconds: UInt32(clamping: nanoseconds % 1_000_000_000))
    }

    /// The images in the directory with their ids, in the order of their names.
    package func identities() async throws(RBDError) -> [(name: Name, id: String)] {
        let prefix = ImageNaming.nameKey("")
        return try await entries(of: ImageNaming.directory, prefix: prefix, "the directory of pool '\(pool.name)'") {
            entry throws(WireError) in
            var value = ByteReader(entry.value)
            return (Name(String(entry.key[prefix.count..<entry.key.count])), try value.readString(atMost: 64))
        }
    }

    /// Changes entries of an image's header other than size and snapshots. Throws when the image is being removed.
    package func changeHeader(of info: ImageInfo, _ steps: [ObjectOperation]) async throws(RBDError) {
        try await requireWithVote(.changeHeader, on: info)
        var guards: [ObjectOperation] = [.assertExists, .compareOmap(key: ImageNaming.removing, expected: nil)]
        if let move = info.header.move {
            // A migration copies the header under a hold, just before the switch. A later change would be lost.
            guards += [
                .compareOmap(key: ImageNaming.hold, expected: nil),
                .compareOmap(key: ImageNaming.move, expected: move.encoded),
            ]
        }
        try await performUncontended(guards + steps, on: info.headerObject, info.name)
    }

    /// The pool, and the namespace if there is one.
    var poolSpecText: String { namespace.isEmpty ? pool.name.text : "\(pool.name)/\(namespace)" }
}
