import FileFormat
import Glibc
import Protocol
import Storage
import Wire

extension RowStore {
    /// Reads the table and the log, and calls back when the store can be used. `mayCreate` allows a new, empty store.
    package func open(rank: Int, mayCreate: Bool, then done: @escaping () -> Void) {
        self.rank = rank
        let began = environment.nowMilliseconds
        readRows(of: tableObject) { [self] errno, rows in
            if errno == Errno.noEntry, mayCreate {
                return create { self.open(rank: rank, mayCreate: false, then: done) }
            }
            guard errno == 0 else { return fail("read \(tableObject)", errno) }
            do {
                try decodeTable(rows)
            } catch {
                return environment.fail("\(tableObject) is damaged: \(error)")
            }
            confirmLease(asOf: began)
            readLog([:], then: done)
        }
    }

    private func create(then done: @escaping () -> Void) {
        let leaf = Leaf(id: 1, lower: .empty)
        environment.perform([.tryWhenFull, .create(exclusive: false)], onMetadata: objectName(of: leaf)) {
            [self] errno, _ in
            guard errno == 0 else { return fail("create a leaf", errno) }
            let steps: [ObjectOperation] = [.tryWhenFull, .setOmap(entries: [leaf.tableRow, TableState().row])]
            environment.perform(steps, onMetadata: tableObject) { [self] errno, _ in
                if errno == 0 { done() } else { fail("create \(tableObject)", errno) }
            }
        }
    }

    private func decodeTable(_ rows: [KeyValue]) throws(WireError) {
        for row in rows where row.key.starts(with: Bytes([Leaf.tableKeyPrefix])) {
            var reader = ByteReader(row.value)
            leaves.append(Leaf(id: try reader.readU64(), lower: row.key[1..<row.key.count].compacted()))
        }
        guard leaves.first?.lower.isEmpty == true, let state = rows.first(where: { $0.key == TableState.key }) else {
            throw WireError("it lacks its state or its first leaf")
        }
        table = try TableState(decoding: state.value)
        log.number = table.firstLog
    }

    /// Reads the log objects in order, up to the first number that has no object. This server writes its own batches
    /// under that number.
    private func readLog(_ earlier: [Bytes: Bytes?], part: Bytes = .empty, then done: @escaping () -> Void) {
        let name = logObject(log.number)
        let step = ObjectOperation.read(offset: UInt64(part.count), length: OperationLimits.readSize)
        environment.perform([step], onMetadata: name) { [self] errno, outputs in
            if errno == Errno.noEntry { return replay(earlier, then: done) }
            guard errno == 0, let output = outputs.first else { return fail("read \(name)", errno) }
            let content = Bytes(joining: [part, output])
            if output.count == Int(OperationLimits.readSize) { return readLog(earlier, part: content, then: done) }
            var rows = earlier
            do {
                try Batch.read(content, into: &rows)
            } catch {
                return environment.fail("\(name) is damaged: \(error)")
            }
            (log.number, log.bytes) = (log.number + 1, log.bytes + content.count)
            readLog(rows, then: done)
        }
    }

    /// Loads the resident leaves and those that the log changes, and applies the log to them.
    private func replay(_ rows: [Bytes: Bytes?], then done: @escaping () -> Void) {
        let indexes = Set(rows.keys.map(index)).union(leaves.indices.prefix { RowKey.isResident(leaves[$0].lower) })
        runConcurrently(indexes.sorted().map { leaves[$0] }, limit: 32) { [self] leaf, loaded in
            leaf.waiting.append { loaded(leaf.isLoaded ? 0 : EIO) }
            load(leaf)
        } then: { [self] errno in
            guard errno == 0 else { return fail("read a leaf that its log needs", errno) }
            for (key, value) in rows {
                let leaf = leaves[index(of: key)]
                markDirty(of: key, in: leaf, existed: replace(key, with: value, in: leaf) != nil)
            }
            log.lastSendTime = environment.nowMilliseconds
            log.firstSendTime = log.lastSendTime
            removeGarbage()
            done()
        }
    }
}
