@preconcurrency import Glibc
import ObjectStore
import Protocol
import Storage
import Wire

/// The event loop that a store needs for these tests.
final class Owner {
    let store: DiskStore
    private var result: Result<Bytes, StoreError>?

    /// Transactions in flight at a time.
    private static let depth: UInt64 = 12

    init(_ store: DiskStore) { self.store = store }

    private func drain(_ committed: (UInt64) -> Void = { _ in }) throws {
        var failure: StoreError?
        store.drainCompletions { completion in
            switch completion {
            case .committed(let token): committed(token)
            case .read(_, let found): result = found
            case .failed(let error): failure = error
            case .loaded: break
            }
        }
        if let failure { throw failure }
    }

    private func wait(milliseconds: Int32 = 1000) {
        var descriptor = pollfd(fd: store.eventDescriptor, events: Int16(POLLIN), revents: 0)
        if Glibc.poll(&descriptor, 1, milliseconds) == 1 {
            var value: UInt64 = 0
            _ = Glibc.read(store.eventDescriptor, &value, 8)
        }
        store.poll()
    }

    /// Writes transactions, beginning with number `first`, until the process is killed. `turnEnds` is called
    /// with the number of the next one.
    func write(
        from first: UInt64, _ transaction: (UInt64) -> Transaction, turnEnds: (UInt64) -> Void,
        acknowledged: (UInt64) -> Void
    ) throws {
        var next = first
        var done = first - 1
        while true {
            while next - done <= Self.depth {
                let transaction = transaction(next)
                guard store.hasSpace(for: transaction) else { break }
                store.submit(transaction, token: next)
                next += 1
                if next % 5 == 0 { store.endOfTurn() }
            }
            turnEnds(next)
            store.endOfTurn()
            let before = done
            wait(milliseconds: 5)
            try drain { done = $0 }
            if done > before { acknowledged(done) }
        }
    }

    /// The bytes of data that are stored compressed.
    var compressedBytes: UInt64 { store.compressionUsage[Workload.pg.pool]?.plainBytes ?? 0 }

    /// The number of the last transaction in the store; 0 in an empty one.
    func lastTransaction() throws -> UInt64 {
        guard let value = try store.pgValue(Workload.pg, Workload.numberKey) else { return 0 }
        var reader = ByteReader(value)
        return try reader.readU64()
    }

    private func read(_ object: ObjectID) throws -> Bytes {
        result = nil
        store.read(object, offset: 0, length: Int(StorageLimits.objectSize), token: 0)
        store.endOfTurn()
        try drain()
        while result == nil {
            wait()
            try drain()
        }
        return try result?.get() ?? .empty
    }

    /// Throws unless the store has the same content as the model.
    func compare(with model: Model) throws {
        for (number, id) in Workload.objects.enumerated() {
            let size = try store.stat(id)
            guard let object = model.objects[number] else {
                guard size == nil else { throw Failure("object \(id) was removed and is there") }
                continue
            }
            guard size == UInt64(object.data.count) else {
                throw Failure("object \(id) has \(size.map { "\($0)" } ?? "no") bytes, not \(object.data.count)")
            }
            let data = try read(id)
            if data != Bytes(object.data) {
                let at = zip(data.array, object.data).enumerated().first { $1.0 != $1.1 }?.offset ?? 0
                throw Failure("object \(id) differs at byte \(at) of \(object.data.count)")
            }
            let attributes = try store.attributes(id).map { KeyValue(Bytes($0.name.text), $0.value) }
            let wanted = object.attributes.sorted { $0.key < $1.key }.map { KeyValue(Bytes($0.key.text), $0.value) }
            guard attributes == wanted else { throw Failure("attributes of object \(id) differ") }
            let omap = try store.omap(id, limit: 1000)
            guard omap == object.omap.sorted(by: { $0.key < $1.key }).map({ KeyValue($0.key, $0.value) }) else {
                throw Failure("the omap of object \(id) differs")
            }
        }
        let keys = try store.pgKeys(Workload.pg, limit: 1000).filter { $0.key != Workload.numberKey }
        guard keys == model.pgKeys.sorted(by: { $0.key < $1.key }).map({ KeyValue($0.key, $0.value) }) else {
            throw Failure("the keys of group \(Workload.pg) differ")
        }
    }
}
