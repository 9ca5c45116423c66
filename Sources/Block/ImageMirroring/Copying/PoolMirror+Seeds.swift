import Protocol
import RADOS
import RBD
import Storage
import Wire

/// The header of a seed file. A seed replaces the initial sync of an image that is too large for the network link.
///
/// The file has a banner, this header with its length, and one diff in the format of `rbd export-diff` for each listed
/// snapshot. The header and each diff are followed by their CRC-32C.
private struct SeedHeader {
    static let banner = Bytes("nacre mirror seed v1\n")
    static let limit = 16 << 20

    var description: CopyDescription
    var differences: [Difference]

    init(_ description: CopyDescription, _ differences: [Difference]) {
        (self.description, self.differences) = (description, differences)
    }

    init(decoding bytes: Bytes) throws(WireError) {
        var r = ByteReader(bytes)
        let (globalID, term, name) = (
            try UniqueID(from: &r), try r.readU64(), try r.readName(atMost: ImageLimits.nameBytes)
        )
        guard
            let layout = try? ImageLayout(
                order: try r.readU8(), stripeUnit: try r.readU64(), stripeCount: try r.readU64())
        else {
            throw WireError("the layout is not possible")
        }
        let (hasLock, dataPool) = (
            try r.readBool(), try r.readOptional { r throws(WireError) in try r.readName(atMost: 4096) }
        )
        var from: ImageSnapshot?
        differences = try r.readArray(atMost: SnapLimits.contextSnaps) { r throws(WireError) in
            let to = try ImageSnapshot(decoding: try r.readBytes(atMost: 4096))
            defer { from = to }
            return Difference(
                from: from, to: to, scheduledTime: try r.readOptional { r throws(WireError) in try r.readU64() },
                annotation: try r.readOptional { r throws(WireError) in
                    try SnapshotAnnotation(decoding: try r.readBytes(atMost: 1 << 16))
                })
        }
        description = CopyDescription(
            globalID: globalID, term: term, name: name, size: differences.first?.to.size ?? .zero, layout: layout,
            hasExclusiveLock: hasLock, dataPool: dataPool)
    }

    var encoded: Bytes {
        .encoding { w in
            description.globalID.encode(into: &w)
            w.writeU64(description.term)
            w.writeName(description.name)
            w.writeU8(description.layout.order)
            w.writeU64(description.layout.stripeUnit)
            w.writeU64(description.layout.stripeCount)
            w.writeBool(description.hasExclusiveLock)
            w.writeOptional(description.dataPool) { $0.writeName($1) }
            w.writeArray(differences) { w, difference in
                w.writeBytes(difference.to.encoded)
                w.writeOptional(difference.scheduledTime) { $0.writeU64($1) }
                w.writeOptional(difference.annotation) { $0.writeBytes($1.encoded) }
            }
        }
    }
}

extension PoolMirror {
    /// Writes the seed of a primary image: its newest mirror snapshot, and the user snapshots before it.
    package func exportSeed(_ name: Name, progress: Progress?, write: (Bytes) throws(RBDError) -> Void)
        async throws(RBDError)
    {
        let source = try await MirroredImage(name, in: store)
        guard !source.mirror.isCopy, let newest = source.rounds.last else {
            throw .invalid("image '\(source.label)' is not the primary: export it at the other site")
        }
        var differences: [Difference] = []
        for to in source.snapshots where to.id == newest.id || to.id < newest.id && to.service == nil {
            differences.append(try await Difference(of: source, from: differences.last?.to, to: to))
        }
        let head = SeedHeader(await CopyDescription(of: source), differences).encoded
        try write(
            .encoding {
                $0.writeRaw(SeedHeader.banner)
                $0.writeBytes(head)
                $0.writeU32(Checksum.crc32c(head))
            })
        for (index, difference) in differences.enumerated() {
            var sum: UInt32 = 0
            try write(DiffForm.alone.banner)
            try await DifferenceReader(source: source, site: local, difference: difference).withSnapshot {
                image, ranges throws(RBDError) in
                let exporter = DiffExporter(of: image, since: difference.from, in: ranges)
                do throws(RBDError) {
                    while let bytes = try await exporter.next()?.encoded(.alone) {
                        sum = Checksum.crc32c(bytes, after: sum)
                        try write(bytes)
                        progress?(
                            UInt64(index) * 1000 + exporter.position / (image.size / 1000 + 1),
                            UInt64(differences.count) * 1000 + 1)
                    }
                } catch {
                    await exporter.end()
                    throw error
                }
            }
            try write(.encoding { $0.writeU32(sum) })
        }
        progress?(1, 1)
    }

    /// Imports a seed in place of the initial sync. Returns the image's name.
    package func importSeed(read: @escaping () throws(RBDError) -> Bytes?) async throws(RBDError) -> Name {
        try await requireMode()
        let seed = SeedReader(read)
        let head = try seed.readHeader()
        let known = try await ListedImage(head.description.globalID, in: store).image
        if let known, known.mirror.role != .secondary || !known.rounds.isEmpty {
            throw RBDError(errno: Errno.exists, "image '\(known.label)' is complete here already, and needs no seed")
        }
        var job = try await startCopyJob(if: known, head.description)
        for difference in head.differences {
            if job.copy.counterpart(of: difference.to) != nil {
                try await seed.readDiff(into: nil)
            } else {
                try await job.apply(difference, isResumable: false) { writer throws(RBDError) in
                    try await seed.readDiff(into: writer)
                }
            }
        }
        let copy = try await advanceBase(of: try await job.releaseCopy())
        try await copy.requestReconciliation()
        return copy.info.name
    }

    private func startCopyJob(if known: MirroredImage?, _ description: CopyDescription) async throws(RBDError)
        -> CopyJob
    {
        let copy = if let known { known } else { try await createCopy(description) }
        // Retry, because the mirror service may be starting a job on the same copy.
        for _ in 1..<ImageLimits.attempts {
            do {
                return try await CopyJob(
                    try await copy.reloaded(), of: self, worker: MirrorWorker.command(store.randomID()),
                    term: description.term)
            } catch { guard error.errno == Errno.busy else { throw error } }
        }
        throw .contended(copy.label)
    }
}

/// Reads a seed that arrives in pieces.
private final class SeedReader {
    private let read: () throws(RBDError) -> Bytes?
    private var input = StreamInput()

    init(_ read: @escaping () throws(RBDError) -> Bytes?) { self.read = read }

    private func damagedSeedError(_ reason: String) -> RBDError {
        .invalid("the seed cannot be used: \(reason): export it again")
    }

    private func readMore() throws(RBDError) {
        guard let piece = try read() else {
            throw damagedSeedError("it ends at byte \(input.position + UInt64(input.count))")
        }
        input.append(piece)
    }

    private func take(_ count: Int) throws(RBDError) -> Bytes {
        while input.count < count { try readMore() }
        defer { input.drop(count) }
        return input.peek(count) ?? .empty
    }

    private func readUInt32() throws(RBDError) -> UInt32 {
        var reader = ByteReader(try take(4))
        return (try? reader.readU32()) ?? 0
    }

    func readHeader() throws(RBDError) -> SeedHeader {
        guard (try? take(SeedHeader.banner.count)) == SeedHeader.banner else {
            throw .invalid("this is not a seed: make one with 'rbd mirror image export'")
        }
        let count = Int(try readUInt32())
        guard count <= SeedHeader.limit else { throw damagedSeedError("its head is damaged") }
        let bytes = try take(count)
        guard try readUInt32() == Checksum.crc32c(bytes) else { throw damagedSeedError("its head is damaged") }
        do { return try SeedHeader(decoding: bytes) } catch { throw damagedSeedError("\(error)") }
    }

    /// Passes the next diff to a writer, or skips it.
    func readDiff(into writer: DifferenceWriter?) async throws(RBDError) {
        var (decoder, sum, position): (DiffDecoder, UInt32, UInt64) = (DiffDecoder(), 0, 0)
        while !decoder.isEnded {
            let next: DiffRecord?
            do { next = try decoder.next(from: &input) } catch { throw damagedSeedError("\(error)") }
            guard let record = next else {
                try readMore()
                continue
            }
            sum = Checksum.crc32c(record.encoded(.alone), after: sum)
            switch record {
            case .data(let offset, _): position = offset
            case .bytes(let bytes):
                try await writer?.write(.data(bytes), at: position)
                position += UInt64(bytes.count)
            case .zeros(let offset, let length): try await writer?.write(.zeroes(Int(length)), at: offset)
            case .from, .to, .isProtected, .size, .end: break
            }
        }
        guard try readUInt32() == sum else {
            throw damagedSeedError("the data before byte \(input.position) is damaged")
        }
    }
}
