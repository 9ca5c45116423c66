import Wire

/// The result of the last complete search through a final image. It only saves work, so a lost record does no harm.
struct ReclaimRecord: Hashable {
    /// No head of an object has data, so no later search can free any.
    static let finished = ReclaimRecord(digest: 0, dueSeconds: 0)

    /// The digest of the image's readers before the search.
    private let digest: UInt32
    /// When the next search is due although the digest is the same.
    private let dueSeconds: UInt32

    private init(digest: UInt32, dueSeconds: UInt32) { (self.digest, self.dueSeconds) = (digest, dueSeconds) }

    /// No header shows what an open clone writes. So the search is repeated, the later the larger it was.
    init(_ summary: UnreadableData.Summary, _ readers: ImageReaders, at now: Timestamp) {
        let due = UInt32(clamping: Int(now.seconds) + summary.objects / ImageLimits.reclaimObjectsPerSecond)
        self =
            summary.hasDataLeft ? Self(digest: readers.digest, dueSeconds: readers.hasSessions ? due : .max) : .finished
    }

    func isOutdated(for readers: ImageReaders, at now: Timestamp) -> Bool {
        digest != readers.digest || dueSeconds <= now.seconds
    }

    init(decoding value: Bytes) throws(WireError) {
        var reader = ByteReader(value)
        self = try reader.versioned("record of a deleted parent", supported: 1) { r, _ throws(WireError) in
            Self(digest: try r.readU32(), dueSeconds: try r.readU32())
        }
    }

    var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeU32(digest)
                w.writeU32(dueSeconds)
            }
        }
    }
}
