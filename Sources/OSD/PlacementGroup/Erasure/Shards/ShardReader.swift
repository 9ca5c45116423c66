import ClusterMap
import ErasureCode
import Protocol
import Storage
import Wire

/// Why data could not be read from shards or from an overlay.
enum ShardFailure: Error {
    /// Too few shards were found. An OSD that is down may have more.
    case unavailable
    /// Either the overlay is unreadable, or too few shards are readable although all their OSDs are up.
    case damaged
}

/// A read of one shard's range, which may have to be decoded from other shards.
struct ShardRead {
    var shard: ShardID
    var range: Range<Int>
    /// The OSD to ask first for each position.
    var locations: [OSDID]
    /// A position whose data is not used.
    var excluded: Int?
    /// Whether a bad or missing shard triggers a repair. False if the read is itself part of a repair.
    var repairsDamage = true
    fileprivate var found: [Int: Bytes] = [:]
    fileprivate var hasDamage = false

    init(_ shard: ShardID, _ range: Range<Int>, locations: [OSDID]) {
        (self.shard, self.range, self.locations) = (shard, range, locations)
    }
}

/// Reads objects from their overlays and shards. If a shard is absent or unreadable, the reader decodes its data from
/// the other shards, and reports it to the scanner for repair. It changes nothing itself.
final class ShardReader<Host: PGHost>: ErasurePart<Host>, UsesReader {
    /// Client reads that found too few shards. The next tick restarts them.
    private var stalledReads: [UInt32] = []

    typealias ReadCompletion = (Result<Bytes, ShardFailure>) -> Void

    // MARK: Objects

    /// Reads data for the PG's pending read with this number.
    func read(_ object: ObjectID, _ layout: ObjectLayout, offset: UInt64, length: Int, number: UInt32) {
        let range = (offset..<offset + UInt64(length)).clamped(to: 0..<layout.summary.size)
        read([range], of: object, layout) { [unowned self] result in
            switch result {
            case .success(let pieces): reader.readCompleted(number, pieces: pieces)
            // A write to other blocks has replaced the base, which may be dropped already.
            case .failure where store.layoutSummary(of: object)?.base != layout.summary.base: reader.restartRead(number)
            case .failure(.unavailable):
                stalledReads.append(number)
                parts.scanner.requestPassIfIdle()
            case .failure(.damaged): reader.readCompleted(number, .failed("\(object) cannot be read"))
            }
        }
    }

    func restartStalledReads() {
        let stalled = stalledReads
        stalledReads.removeAll()
        for number in stalled { reader.restartRead(number) }
    }

    func cancel() { stalledReads = [] }

    /// A single read from the overlay or from a shard, and the pieces of the object that it returns.
    private struct Transfer {
        let position: Int?
        var range: Range<Int>
        /// Each piece's `offset` is relative to the result.
        var pieces: [ObjectLayout.Piece]
    }

    /// Reads ranges of an object, as consecutive pieces. `overlayRead` is called once the overlay has been read, so
    /// that writes to it can resume.
    func read(
        _ ranges: [Range<UInt64>], of object: ObjectID, _ layout: ObjectLayout, overlayRead: (() -> Void)? = nil,
        then completion: @escaping (Result<[Bytes], ShardFailure>) -> Void
    ) {
        let (transfers, length) = (planTransfers(for: ranges, layout), ranges.reduce(0) { $0 + $1.count })
        var results = [Bytes](repeating: .empty, count: transfers.count)
        var failure: ShardFailure?
        // Both counters start one higher, so that no completion runs before all reads have been started.
        var (awaited, awaitedHere) = (transfers.count + 1, transfers.count { $0.position == nil } + 1)
        func complete(isLocal: Bool) {
            awaitedHere -= isLocal ? 1 : 0
            if isLocal, awaitedHere == 0 { overlayRead?() }
            awaited -= 1
            guard awaited == 0 else { return }
            completion(
                failure.map { .failure($0) } ?? .success(Self.assemblePieces(transfers, results, length: length)))
        }
        for (index, transfer) in transfers.enumerated() {
            let done: ReadCompletion = { result in
                switch result {
                case .success(let data): results[index] = data.padded(to: transfer.range.count)
                case .failure(let error): failure = error
                }
                complete(isLocal: transfer.position == nil)
            }
            if let position = transfer.position, let base = layout.summary.base {
                read(transfer, from: ShardID(object, base, position: position), then: done)
            } else {
                readOverlay(of: object, transfer.range, then: done)
            }
        }
        complete(isLocal: true)
    }

    /// Reads the range of a transfer. If that fails, retries without the gaps between its pieces, where the bad blocks
    /// may be.
    private func read(_ transfer: Transfer, from shard: ShardID, then completion: @escaping ReadCompletion) {
        read(ShardRead(shard, transfer.range, locations: shardHolders)) { [unowned self] result in
            guard case .failure = result else { return completion(result) }
            let runs = RangeSet(transfer.pieces.map { $0.storedOffset..<$0.storedOffset + $0.length }).ranges
            guard runs.count > 1 else { return completion(result) }
            read(Array(runs)[...], from: shard, start: transfer.range.lowerBound, after: .empty, then: completion)
        }
    }

    /// Reads ranges of a shard in turn. The result begins at `start`, and has zeros between them.
    private func read(
        _ runs: ArraySlice<Range<Int>>, from shard: ShardID, start: Int, after found: Bytes,
        then completion: @escaping ReadCompletion
    ) {
        guard let run = runs.first else { return completion(.success(found)) }
        read(ShardRead(shard, run, locations: shardHolders)) { [unowned self] result in
            guard case .success(let data) = result else { return completion(result) }
            let joined = Bytes(joining: [found.padded(to: run.lowerBound - start), data])
            read(runs.dropFirst(), from: shard, start: start, after: joined, then: completion)
        }
    }

    private func readOverlay(of object: ObjectID, _ range: Range<Int>, then completion: @escaping ReadCompletion) {
        let pending = PendingRead(
            purpose: .blocks { outcome in
                if case .data(let data) = outcome { completion(.success(data)) } else { completion(.failure(.damaged)) }
            })
        host.read(
            object, offset: UInt64(range.lowerBound), length: range.count, number: reader.registerRead(pending),
            for: slot)
    }

    /// Groups the pieces into reads. A shard read may span small gaps. An overlay read must not, because the slots in a
    /// gap may be written concurrently.
    private func planTransfers(for ranges: [Range<UInt64>], _ layout: ObjectLayout) -> [Transfer] {
        var (pieces, start) = ([ObjectLayout.Piece](), 0)
        for range in ranges {
            for var piece in layout.pieces(of: range, dataShards: parts.scheme.dataShards) {
                piece.offset += start - Int(range.lowerBound)
                pieces.append(piece)
            }
            start += range.count
        }
        pieces.sort { ($0.position ?? -1, $0.storedOffset) < ($1.position ?? -1, $1.storedOffset) }
        return pieces.reduce(into: []) { transfers, piece in
            let end = piece.storedOffset + piece.length
            guard let last = transfers.last.map({ (position: $0.position, range: $0.range) }),
                last.position == piece.position,
                piece.storedOffset - last.range.upperBound <= (piece.position == nil ? 0 : layout.summary.chunkSize),
                end - last.range.lowerBound <= ShardLimits.read
            else {
                return transfers.append(
                    Transfer(position: piece.position, range: piece.storedOffset..<end, pieces: [piece]))
            }
            transfers[transfers.count - 1].range = last.range.lowerBound..<end
            transfers[transfers.count - 1].pieces.append(piece)
        }
    }

    /// The pieces of the results in order, with zeros for holes.
    private static func assemblePieces(_ transfers: [Transfer], _ results: [Bytes], length: Int) -> [Bytes] {
        if transfers.count == 1, transfers[0].pieces[0].length == length { return results }
        var found: [(offset: Int, data: Bytes)] = []
        for (transfer, data) in zip(transfers, results) {
            for piece in transfer.pieces {
                let start = piece.storedOffset - transfer.range.lowerBound
                found.append((piece.offset, data[start..<start + piece.length]))
            }
        }
        var (pieces, end) = ([Bytes](), 0)
        for (offset, data) in found.sorted(by: { $0.offset < $1.offset }) {
            if offset > end { pieces.append(Bytes(repeating: 0, count: offset - end)) }
            pieces.append(data)
            end = offset + data.count
        }
        if length > end { pieces.append(Bytes(repeating: 0, count: length - end)) }
        return pieces
    }

    // MARK: Shards

    /// The OSDs that a read tries, in this order.
    private enum Stage: Int { case holder, otherHolders, everyone }

    func read(_ read: ShardRead, then completion: @escaping ReadCompletion) {
        continueRead(read, in: .holder, then: completion)
    }

    private func sources(for read: ShardRead, in stage: Stage) -> [(osd: OSDID, position: Int)] {
        let wanted = read.shard.position
        let sources: [(osd: OSDID, position: Int)] =
            switch stage {
            case .holder: [(read.locations[wanted], wanted)]
            case .otherHolders: read.locations.indices.filter { $0 != wanted }.map { (read.locations[$0], $0) }
            case .everyone:
                parts.client.possibleHolders.flatMap { osd in
                    read.locations.indices.filter { read.locations[$0] != osd }.map { (osd, $0) }
                }
            }
        return sources.filter { $0.osd != .none && $0.position != read.excluded && read.found[$0.position] == nil }
    }

    private func continueRead(_ read: ShardRead, in stage: Stage, then completion: @escaping ReadCompletion) {
        let sources = sources(for: read, in: stage)
        let requests = sources.map { osd, position in
            let shard = ShardID(read.shard.object, read.shard.base, position: position)
            return (osd, ShardRequest.get(shard, offset: read.range.lowerBound, length: read.range.count))
        }
        parts.client.send(requests) { [unowned self] replies in
            var read = read
            for (source, reply) in zip(sources, replies) {
                switch reply {
                case .data(let data)? where data.count <= read.range.count:
                    if source.osd != shardHolders[source.position] { host.occurred(.readFromFormerShardHolder) }
                    if source.position == read.shard.position {
                        return completion(.success(data.padded(to: read.range.count)))
                    }
                    read.found[source.position] = data.padded(to: read.range.count)
                case .unreadable?:
                    read.hasDamage = true
                    if read.repairsDamage {
                        parts.scanner.repairShards(of: read.shard.base, read.shard.object, readsData: true)
                    }
                case .absent?
                where read.repairsDamage && parts.scanner.isComplete && source.osd == shardHolders[source.position]:
                    parts.scanner.repairShards(of: read.shard.base, read.shard.object, readsData: false)
                default: break
                }
            }
            if read.found.count >= parts.scheme.dataShards {
                host.occurred(.decodedRead)
                completion(.success(parts.code.shard(at: read.shard.position, from: read.found)))
            } else if let next = Stage(rawValue: stage.rawValue + 1) {
                continueRead(read, in: next, then: completion)
            } else {
                readInHalves(read, then: completion)
            }
        }
    }

    /// Retries each half of the range separately. If the shards are damaged at different offsets, each block may still
    /// be decodable.
    private func readInHalves(_ read: ShardRead, then completion: @escaping ReadCompletion) {
        let (range, size) = (read.range, ObjectLayout.blockSize)
        let middle = (range.lowerBound / size + (range.upperBound + size - 1) / size) / 2 * size
        guard read.hasDamage, middle > range.lowerBound else {
            let isFinal = read.hasDamage && !shardHolders.contains(.none) && parts.client.downShardHolders.isEmpty
            return completion(.failure(isFinal ? .damaged : .unavailable))
        }
        var (first, second) = (read, read)
        (first.range, first.found, first.hasDamage) = (range.lowerBound..<middle, [:], false)
        (second.range, second.found, second.hasDamage) = (middle..<range.upperBound, [:], false)
        self.read(first) { [unowned self] result in
            guard case .success(let head) = result else { return completion(result) }
            self.read(second) { completion($0.map { Bytes(head.array + $0.array) }) }
        }
    }
}
