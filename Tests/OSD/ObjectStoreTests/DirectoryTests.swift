import Foundation
import Glibc
import ObjectStore
import Protocol
import Storage
import Testing
import Wire

/// The store on real files.
@Suite struct DirectoryTests {
    private let identity = StoreIdentity(
        cluster: UniqueID(high: 1, low: 2), osd: OSDID(3), store: UniqueID(high: 5, low: 6))

    private func withDirectory(_ body: (String) throws -> Void) throws {
        let path = NSTemporaryDirectory() + "/nacre-store-" + UUID().uuidString
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: path) }
        try body(path)
    }

    private var options: StoreOptions {
        var options = StoreOptions()
        options.journalSize = 4 << 20
        options.growth = 4 << 20
        options.capacity = ByteCount(256 << 20)
        return options
    }

    /// Runs until `token` is committed.
    private func wait(_ store: DiskStore, for token: UInt64) throws {
        store.endOfTurn()
        var done = false
        let deadline = Date() + 20
        while !done {
            var failure: StoreError?
            store.drainCompletions { completion in
                switch completion {
                case .committed(let found): done = done || found == token
                case .failed(let error): failure = error
                case .read, .loaded: break
                }
            }
            if let failure { throw failure }
            guard Date() < deadline else { throw Failure("token \(token) is never committed: \(store.counters)") }
            store.poll()
        }
    }

    @Test(arguments: [false, true]) func journalAndMetadataCanBeOnAnotherDevice(withoutRing: Bool) throws {
        try withDirectory { path in
            try withDirectory { fast in
                var options = options
                (options.fastDirectory, options.hasNewestFormat, options.withoutRing) = (fast, true, withoutRing)
                try StoreDirectory(path).format(identity, options: options)
                let id = ObjectID(pool: PoolID(1), hash: 1, name: ObjectName("o"))
                let small = Bytes(repeating: 0x6d, count: 4096), large = Bytes(repeating: 0x6e, count: 65536)
                do {
                    let store = try StoreDirectory(path).openStore(options: options)
                    store.submit(
                        Transaction([.write(id, offset: 0, data: large), .write(id, offset: 65536, data: small)]),
                        token: 1)
                    try wait(store, for: 1)
                }
                let own = fast + "/\(identity.store)"
                func has(_ file: String, _ bytes: Bytes) throws -> Bool {
                    try Data(contentsOf: URL(fileURLWithPath: file), options: .alwaysMapped).range(
                        of: Data(bytes.array)) != nil
                }
                #expect(try has(own + "/journal", small) && !has(path + "/block", small) && has(path + "/block", large))
                #expect(
                    try FileManager.default.contentsOfDirectory(atPath: path).sorted() == ["block", "fast", "lock"])
                #expect(try read(StoreDirectory(path).openStore(), id, 0, 1 << 20).array == large.array + small.array)

                try FileManager.default.moveItem(atPath: own, toPath: fast + "/unmounted")
                #expect { try StoreDirectory(path).openStore() } throws: { "\($0)".hasSuffix("mount that device") }
            }
        }
    }

    private func read(_ store: DiskStore, _ id: ObjectID, _ offset: UInt64, _ length: Int) throws -> Bytes {
        store.read(id, offset: offset, length: length, token: 1)
        store.endOfTurn()
        var result: Result<Bytes, StoreError>?
        let deadline = Date() + 20
        while result == nil {
            store.drainCompletions { if case .read(_, let found) = $0 { result = found } }
            guard Date() < deadline else { throw Failure("a read does not end") }
            store.poll()
        }
        return try result?.get() ?? .empty
    }

    @Test(arguments: [false, true]) func dataSurvivesReopening(withoutRing: Bool) throws {
        var options = options
        options.withoutRing = withoutRing
        try withDirectory { path in
            var workload = Workload(seed: baseSeed)
            var model = Model()
            try StoreDirectory(path).format(identity, options: options)
            for _ in 0..<3 {
                let directory = try StoreDirectory(path)
                let store = try directory.openStore(cluster: identity.cluster, osd: identity.osd, options: options)
                for token in 1...150 as ClosedRange<UInt64> {
                    let transaction = workload.transaction()
                    model.apply(transaction)
                    store.submit(transaction, token: token)
                    if token % 7 == 0 { store.endOfTurn() }
                    if token % 50 == 0 { try wait(store, for: token) }
                }
                for id in workload.objects {
                    #expect(try store.stat(id) == model.objects[id].map { UInt64($0.data.count) })
                    guard let object = model.objects[id] else { continue }
                    #expect(try read(store, id, 0, 1 << 20) == Bytes(object.data))
                }
                withExtendedLifetime(directory) {}
            }
        }
    }

    /// Writes objects after all others and removes them, so that the file gets holes there.
    private func makeHoles(_ store: DiskStore) throws {
        let ids = (0..<32).map { n in ObjectID(pool: PoolID(2), hash: UInt32(n), name: ObjectName("h\(n)")) }
        let data = Bytes(repeating: 8, count: 1 << 20)
        var token: UInt64 = 100
        func run(_ operation: Transaction.Operation) throws {
            token += 1
            store.submit(Transaction([operation]), token: token)
            try wait(store, for: token)
        }
        for id in ids { try run(.write(id, offset: 0, data: data)) }
        for id in ids.dropFirst() { try run(.remove(id)) }
        // The first checkpoint frees the units, the next chooses holes, and the commit point then allows punching them.
        for n in 0..<4 {
            store.requestCheckpoint()
            try run(.setAttribute(ids[0], name: "round", value: Bytes("\(n)")))
            while store.isCheckpointing {
                store.endOfTurn()
                store.poll()
            }
        }
        try run(.remove(ids[0]))
        #expect(store.counters.holes > 0)
    }

    /// If the block file was truncated, the start reports the lost blocks. All other data is intact.
    @Test func truncatedFileReportsLostBlocks() throws {
        try withDirectory { path in
            try StoreDirectory(path).format(identity, options: options)
            let ids = (0..<8).map { n in ObjectID(pool: PoolID(1), hash: UInt32(n), name: ObjectName("o\(n)")) }
            let data = Bytes(repeating: 7, count: 1 << 20)
            do {
                let directory = try StoreDirectory(path)
                let store = try directory.openStore(options: options)
                for (n, id) in ids.enumerated() {
                    store.submit(Transaction([.write(id, offset: 0, data: data)]), token: UInt64(n))
                    try wait(store, for: UInt64(n))
                }
                try makeHoles(store)
                store.requestCheckpoint()
                while store.isCheckpointing {
                    store.endOfTurn()
                    store.poll()
                }
                #expect(store.damagedObjects.isEmpty)
                withExtendedLifetime(directory) {}
            }
            let start = Int(options.dataStart)
            #expect(truncate(path + "/block", start + (2 << 20) + 8192) == 0)
            let directory = try StoreDirectory(path)
            // The first start restores the file's length, and ends before the owner has recorded the damaged blocks.
            let named = try directory.openStore(options: options).damagedObjects
            let store = try directory.openStore(options: options)
            #expect(store.damagedObjects == named)
            let lost = Dictionary(uniqueKeysWithValues: store.damagedObjects.map { ($0.object, $0.blocks) })
            #expect(lost.values.reduce(0) { $0 + $1.count } == 6 * 256 - 2)
            for id in ids {
                for block in [0, 1, 2, 255] as [UInt64] {
                    if lost[id]?.contains(block) == true {
                        #expect(throws: StoreError.self) { try read(store, id, block * 4096, 4096) }
                    } else {
                        #expect(try read(store, id, block * 4096, 4096) == data[0..<4096])
                    }
                }
            }
            withExtendedLifetime(directory) {}
        }
    }

    /// A killed process may leave writes in flight, and the next start must wait for them. Only a lock on the block
    /// file itself shows this, because the directory's lock ends with the process.
    @Test func openStoreLocksBlockFile() throws {
        try withDirectory { path in
            try StoreDirectory(path).format(identity, options: options)
            let directory = try StoreDirectory(path)
            let store = try directory.openStore(options: options)
            let other = open(path + "/block", O_RDONLY)
            defer { close(other) }
            let result = flock(other, LOCK_EX | LOCK_NB)
            #expect(other >= 0 && result != 0)
            withExtendedLifetime(store) {}
            withExtendedLifetime(directory) {}
        }
    }

    /// The disk may take long to finish the writes of a killed process, so a blocked start reports why it waits.
    @Test func startupReportsWaitingForLock() throws {
        try withDirectory { path in
            try StoreDirectory(path).format(identity, options: options)
            let other = open(path + "/block", O_RDONLY)
            defer { close(other) }
            try #require(flock(other, LOCK_EX | LOCK_NB) == 0)
            let directory = try StoreDirectory(path)
            var waits = 0
            let store = try directory.openStore(options: options) {
                waits += 1
                flock(other, LOCK_UN)
            }
            #expect(waits == 1)
            withExtendedLifetime(store) {}
            withExtendedLifetime(directory) {}
        }
    }

    /// An OSD is registered under its id before its store is created. A kill in between must not change the id.
    @Test func reservedIDIsStableUntilFormatEnds() throws {
        try withDirectory { path in
            let id = try StoreDirectory(path).reserveStoreID()
            // The second start is killed while it formats.
            _ = FileManager.default.createFile(atPath: path + "/formatting", contents: Data())
            let directory = try StoreDirectory(path)
            #expect(try directory.isFormatted() == false)
            #expect(try directory.reserveStoreID() == id)
            try directory.format(StoreIdentity(cluster: id, osd: OSDID(3), store: id), options: options)
            #expect(try directory.identity().store == id)
            // Once the store is removed, the directory counts as a new disk.
            for name in ["block", "meta"] { try FileManager.default.removeItem(atPath: path + "/" + name) }
            #expect(try directory.reserveStoreID() != id)
        }
    }

    /// The remains of an interrupted format are not a store, even if the next format fails to create its file. A later
    /// format still succeeds.
    @Test func failedFormatCanBeRetried() throws {
        try withDirectory { path in
            _ = FileManager.default.createFile(atPath: path + "/formatting", contents: Data())
            for name in ["block", "meta"] {
                try FileManager.default.createDirectory(atPath: path + "/" + name, withIntermediateDirectories: false)
            }
            let directory = try StoreDirectory(path)
            #expect(throws: StoreError.self) { try directory.format(identity, options: options) }
            #expect(try directory.isFormatted() == false)
            try FileManager.default.removeItem(atPath: path + "/block")
            #expect(try directory.isFormatted() == false)
            try directory.format(identity, options: options)
            #expect(try directory.identity() == identity)
        }
    }

    /// The start that creates the store is killed before it clears the reserved id, so the next start clears it.
    @Test func openingStoreClearsReservedID() throws {
        try withDirectory { path in
            let directory = try StoreDirectory(path)
            try directory.format(identity, options: options)
            let id = try directory.reserveStoreID()
            _ = try directory.openStore(options: options)
            for name in ["block", "meta"] { try FileManager.default.removeItem(atPath: path + "/" + name) }
            #expect(try directory.reserveStoreID() != id)
        }
    }

    @Test func lockedOrForeignDirectoryIsRejected() throws {
        try withDirectory { path in
            let directory = try StoreDirectory(path)
            #expect { try StoreDirectory(path) } throws: { ($0 as? StoreError)?.code == .inUse }
            try directory.format(identity, options: options)
            #expect { try directory.format(identity, options: options) } throws: {
                ($0 as? StoreError)?.code == .foreign
            }
            let other = UniqueID(high: 9, low: 9)
            #expect { try directory.openStore(cluster: other) } throws: { ($0 as? StoreError)?.code == .otherCluster }
            #expect { try directory.openStore(osd: OSDID(4)) } throws: { ($0 as? StoreError)?.code == .otherOSD }
        }
        try withDirectory { path in
            _ = FileManager.default.createFile(atPath: path + "/letter", contents: Data())
            #expect { try StoreDirectory(path).isFormatted() } throws: { ($0 as? StoreError)?.code == .foreign }
        }
        #expect { try StoreDirectory("/nowhere/at/all") } throws: { ($0 as? StoreError)?.code == .foreign }
    }
}
