import FileFormat
import FileStore
import Glibc
import Reports
import Storage
import Wire

/// Executes the stages of a migration on the source and destination ranks.
///
/// Each stage is idempotent. Each call carries the migration's number, so a delayed call from an earlier one does
/// nothing.
final class SubvolumeTransfer: ServerComponent {
    let context: ServerContext
    private let subvolumeWorker: SubvolumeWorker
    /// Returns nil if the subvolume may leave this rank.
    private let reasonToStay: (Subvolume) throws -> String?
    /// The subvolumes for which a stage is running.
    private var running: Set<UInt32> = []

    init(
        _ context: ServerContext, subvolumeWorker: SubvolumeWorker,
        reasonToStay: @escaping (Subvolume) throws -> String?
    ) {
        self.context = context
        self.subvolumeWorker = subvolumeWorker
        self.reasonToStay = reasonToStay
    }

    func execute(_ stage: RankCall, _ assignment: RankAssignment, then respond: @escaping CommandCompletion) {
        guard running.insert(assignment.id).inserted else {
            return respond(nil, FileError(EAGAIN, "an earlier call is running"))
        }
        let done: CommandCompletion = { [self] report, error in
            precondition(running.contains(assignment.id), "\(stage) of subvolume \(assignment.id) ends twice")
            running.remove(assignment.id)
            respond(report, error)
        }
        switch stage {
        case .export: export(assignment, then: done)
        case .import: importPart(0, of: assignment) { done(nil, $0) }
        default: release(assignment) { done(nil, $0) }
        }
    }

    private static func object(_ part: Int, of assignment: RankAssignment) -> String {
        "move.\(String(assignment.id, radix: 16)).\(assignment.lastMove).\(part)"
    }

    // MARK: Export

    /// Runs the export stage. EBUSY and ENOENT are final errors: this rank also refuses any retry of the same
    /// migration.
    private func export(_ assignment: RankAssignment, then done: @escaping CommandCompletion) {
        var (exporting, refusal): (Subvolume?, String) = (nil, "the move was refused")
        perform { [self] _ in
            exporting = try tree.exportingSubvolume(assignment.id).flatMap {
                $0.lastMove == assignment.lastMove ? $0 : nil
            }
            guard exporting == nil else { return }
            guard var subvolume = tree.subvolumes[assignment.id] else { throw FileError(ENOENT, "it was removed") }
            guard subvolume.lastMove < assignment.lastMove else { return }
            subvolume.lastMove = assignment.lastMove
            if let reason = try reasonToStay(subvolume) {
                refusal = reason
                return try tree.put(subvolume)
            }
            try tree.beginExport(subvolume)
            exporting = subvolume
        } then: { [self] error in
            guard error == nil, let exporting else { return done(nil, error ?? FileError(EBUSY, refusal)) }
            store.whenDurable { [self] in writeParts(of: exporting, assignment, then: done) }
        }
    }

    /// Writes the subvolume's rows to objects. The last object holds the subvolume's record and usage. A retry writes
    /// identical objects.
    private func writeParts(
        of subvolume: Subvolume, _ assignment: RankAssignment, then done: @escaping CommandCompletion
    ) {
        var (rows, size, parts) = ([(key: Bytes, value: Bytes?)](), 0, 0)
        func takePart() -> (name: String, content: Bytes) {
            defer { (rows, size, parts) = ([], 0, parts + 1) }
            return (Self.object(parts, of: assignment), Batch.encode(rows, capacity: size))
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
                return size >= limits.migrationPartBytes ? takePart() : nil
            }
            write(full, then: next)
        } then: { [self] error in
            guard error == nil else { return done(nil, error) }
            let usage = RowKey.usage(subvolume.id)
            rows += [(usage, try? store.value(of: usage)), (RowKey.subvolume(subvolume.id), subvolume.json())]
            write([takePart()]) { error in
                let result = ExportResult(ranges: subvolume.ranges, summary: .init(subvolume), parts: parts)
                done(error == nil ? CephReport(encoding: result) : nil, error)
            }
        }
    }

    // MARK: Import

    /// Imports the objects from `part` on. The rows stay invisible until the subvolume's record is stored at the end.
    private func importPart(_ part: Int, of assignment: RankAssignment, then done: @escaping Completion) {
        let known = tree.subvolumes[assignment.id] ?? (try? tree.exportingSubvolume(assignment.id))
        guard known?.lastMove ?? 0 < assignment.lastMove else { return done(nil) }
        let name = Self.object(part, of: assignment), length = UInt32(limits.migrationPartBytes + (1 << 20))
        environment.perform([.read(offset: 0, length: length)], onMetadata: name) { [self] errno, outputs in
            var rows: [Bytes: Bytes?] = [:]
            guard errno == 0, (try? Batch.read(outputs.first ?? .empty, into: &rows)) != nil else {
                return done(FileError(EIO, "the object \(name) cannot be read"))
            }
            let record = rows.removeValue(forKey: RowKey.subvolume(assignment.id)) ?? nil
            insert(rows.sorted { $0.key < $1.key }[...]) { [self] error in
                guard error == nil else { return done(error) }
                guard let record else { return importPart(part + 1, of: assignment, then: done) }
                perform(
                    { [self] _ in
                        var subvolume = try Subvolume(json: record)
                        subvolume.path = rank > 0 && !subvolume.isRemoved ? assignment.path : nil
                        try tree.put(subvolume)
                        subvolumeWorker.scheduleJob(subvolume.id)
                    }, then: done)
            }
        }
    }

    /// Inserts a few rows at a time, so that their leaves fit in a small cache.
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

    private func release(_ assignment: RankAssignment, then done: @escaping Completion) {
        guard let exporting = try? tree.exportingSubvolume(assignment.id), exporting.lastMove == assignment.lastMove
        else {
            return done(nil)
        }
        scheduler.scan(exporting.ranges.map(RowKey.rows(ofRange:))[...]) { [self] rows, next in
            perform({ [self] _ in for row in rows { try store.set(row.key, to: nil) } }, then: next)
        } then: { [self] error in
            guard error == nil else { return done(error) }
            runConcurrently(0..<max(0, assignment.move?.parts ?? 0), limit: 16) { [self] part, removed in
                environment.perform([.remove], onMetadata: Self.object(part, of: assignment)) { errno, _ in
                    removed(errno == ENOENT ? 0 : errno)
                }
            } then: { [self] errno in
                guard errno == 0 else { return done(FileError(errno)) }
                perform({ [self] _ in try tree.remove(subvolume: assignment.id) }, then: done)
            }
        }
    }
}
