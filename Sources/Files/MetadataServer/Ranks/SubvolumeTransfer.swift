import FileFormat
import FileStore
import Glibc
import Reports
import Storage
import Wire

/// Executes the stages of a migration on the source and destination ranks.
///
/// Each stage is idempotent. Each call carries the migration's number, so a delayed call from an earlier one does nothing.
final class SubvolumeTransfer: ServerComponent {
    let context: ServerContext
    private let subvolumeWorker: SubvolumeWorker
    /// Returns nil if the subvolume may leave this rank.
    private let reasonToStay: (Subvolume) throws -> String?
    /// The subvolumes for which a stage is running.
    private var running: Set<UInt32> = []

    init(_ context: ServerContext, subvolumeWorker: SubvolumeWorker, reasonToStay: @escaping (Subvolume) throws -> String?) {
        self.context = context
        self.subvolumeWorker = subvolumeWorker
        self.reasonToStay = reasonToStay
    }

    func execute(_ stage: RankCall, _ placement: Placement, then answer: @escaping Answer) {
        guard running.insert(placement.id).inserted else {
            return answer(nil, FileError(EAGAIN, "an earlier call is running"))
        }
        let done: Answer = { [self] report, error in
            precondition(running.contains(placement.id), "\(stage) of subvolume \(placement.id) ends twice")
running.remove(placement.id)
            answer(report, error)
        }
        switch stage {
        case .export: export(placement, then: done)
        case .import: importPart(0, of: placement) { done(nil, $0) }
        default: release(placement) { done(nil, $0) }
        }
    }

    private static func object(_ part: Int, of placement: Placement) -> String {
        "move.\(String(placement.id, radix: 16)).\(placement.lastMove).\(part)"
    }

    // MARK: Export

    /// EBUSY and ENOENT are final: this rank will never begin that move.
    private func export(_ placement: Placement, then done: @escaping Answer) {
        var (leaving, refusal): (Subvolume?, String) = (nil, "the move was refused")
        perform { [self] _ in
            leaving = try tree.leaving(placement.id).flatMap { $0.lastMove == placement.lastMove ? $0 : nil }
            guard leaving == nil else { return }
            guard var subvolume = tree.subvolumes[placement.id] else { throw FileError(ENOENT, "it was removed") }
            guard subvolume.lastMove < placement.lastMove else { return }
            subvolume.lastMove = placement.lastMove
            if let reason = try reasonToStay(subvolume) {
                refusal = reason
                return try tree.put(subvolume)
            }
            try tree.setAside(subvolume)
            leaving = subvolume
        } then: { [self] error in
            guard error == nil, let leaving else { return done(nil, error ?? FileError(EBUSY, refusal)) }
            store.whenDurable { [self] in writeParts(of: leaving, placement, then: done) }
        }
    }

    /// The objects are the same each time. The last one has the record and the usage.
    private func writeParts(of subvolume: Subvolume, _ placement: Placement, then done: @escaping Answer) {
        var (rows, size, parts) = ([(key: Bytes, value: Bytes?)](), 0, 0)
        func cut() -> (name: String, content: Bytes) {
            defer { (rows, size, parts) = ([], 0, parts + 1) }
            return (Self.object(parts, of: placement), Batch.encode(rows, capacity: size))
        }
        func write(_ objects: [(name: String, content: Bytes)], then next: @escaping Completion) {
            runConcurrently(objects, limit: 4) { [self] object, written in
                environment.perform([.tryWhenFull, .writeFull(data: object.content)], onMetadata: object.name) {
                    errno, _ in
                    written(errno)
                }
            } then: {
                next($0 == 0 ? nil : FileError(EIO, "it cannot write its rows: \(String(cString: strerror($0)))"))
            }
        }
        scheduler.scan(subvolume.ranges.map(RowKey.rows(ofRange:))[...]) { [limits] page, next in
            let full = page.compactMap { row in
                rows.append((row.key, row.value))
                size += row.key.count + row.value.count + 9
                return size >= limits.movePartBytes ? cut() : nil
            }
            write(full, then: next)
        } then: { [self] error in
            guard error == nil else { return done(nil, error) }
            let usage = RowKey.usage(subvolume.id)
            rows += [(usage, try? store.value(of: usage)), (RowKey.subvolume(subvolume.id), subvolume.json())]
            write([cut()]) { error in
                let result = ExportResult(ranges: subvolume.ranges, summary: .init(subvolume), parts: parts)
                done(error == nil ? CephReport(encoding: result) : nil, error)
            }
        }
    }

    // MARK: Import

    /// The rows mean nothing until the record follows them.
    private func importPart(_ part: Int, of placement: Placement, then done: @escaping Completion) {
        let known = tree.subvolumes[placement.id] ?? (try? tree.leaving(placement.id))
        guard known?.lastMove ?? 0 < placement.lastMove else { return done(nil) }
        let name = Self.object(part, of: placement), length = UInt32(limits.movePartBytes + (1 << 20))
        environment.perform([.read(offset: 0, length: length)], onMetadata: name) { [self] errno, outputs in
            var rows: [Bytes: Bytes?] = [:]
            guard errno == 0, (try? Batch.read(outputs.first ?? .empty, into: &rows)) != nil else {
                return done(FileError(EIO, "the object \(name) cannot be read"))
            }
            let record = rows.removeValue(forKey: RowKey.subvolume(placement.id)) ?? nil
            insert(rows.sorted { $0.key < $1.key }[...]) { [self] error in
                guard error == nil else { return done(error) }
                guard let record else { return importPart(part + 1, of: placement, then: done) }
                perform(
                    { [self] _ in
                        var subvolume = try Subvolume(json: record)
                        subvolume.path = rank > 0 && !subvolume.isRemoved ? placement.path : nil
                        try tree.put(subvolume)
                        subvolumeWorker.maintain(subvolume.id)
                    }, then: done)
            }
        }
    }

    /// Takes a few rows at a time, so that a small cache holds their leaves.
    private func insert(_ rows: ArraySlice<(key: Bytes, value: Bytes?)>, then done: @escaping Completion) {
        let count = limits.store.leafRows
        guard !rows.isEmpty else { return done(nil) }
        perform { [self] _ in
            for row in rows.prefix(count) { try store.set(row.key, to: row.value) }
        } then: { [self] error in
            if error == nil { insert(rows.dropFirst(count), then: done) } else { done(error) }
        }
    }

    // MARK: Release

    private func release(_ placement: Placement, then done: @escaping Completion) {
        guard let leaving = try? tree.leaving(placement.id), leaving.lastMove == placement.lastMove else {
            return done(nil)
        }
        scheduler.scan(leaving.ranges.map(RowKey.rows(ofRange:))[...]) { [self] rows, next in
            perform({ [self] _ in for row in rows { try store.set(row.key, to: nil) } }, then: next)
        } then: { [self] error in
            guard error == nil else { return done(error) }
            runConcurrently(0..<max(0, placement.move?.parts ?? 0), limit: 16) { [self] part, removed in
                environment.perform([.remove], onMetadata: Self.object(part, of: placement)) { errno, _ in
                    removed(errno == ENOENT ? 0 : errno)
                }
            } then: { [self] errno in
                guard errno == 0 else { return done(FileError(errno)) }
                perform({ [self] _ in try tree.remove(subvolume: placement.id) }, then: done)
            }
        }
    }
}
