import Conditions
import KeyValueStore
import ObjectStore
import Protocol
import Simulation
import Storage
import StoreCheck
import Testing
import Wire

/// Disks that fail, corrupt data, or fill up.
@Suite(.whenOptimised) struct FaultTests {
    /// Searches the device for the bytes of a record or an object, and returns their offsets.
    private func offsets(of pattern: Bytes, in device: SimulatedDevice, from start: UInt64, step: Int) -> [UInt64] {
        let all = device.bytes(at: start, count: Int(device.size - start)), pattern = pattern.array
        return stride(from: 0, to: all.count - pattern.count, by: step)
            .filter { at in all[at] == pattern[0] && all[at..<at + pattern.count].elementsEqual(pattern) }
            .map { start + UInt64($0) }
    }

    private let journalStart: UInt64 = 64 << 10

    /// A harness whose checkpoints either write small writes back or leave them in the journal, and the offset from
    /// which to search for them.
    private func harness(_ n: Int) throws -> (harness: Harness, dataFrom: UInt64) {
        let staysInJournal = n % 4 >= 2
        var harness = try Harness(seed: baseSeed &+ UInt64(n), deferred: staysInJournal ? 1 << 20 : 0)
        harness.options.blocksInMemory = 0
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        return (harness, staysInJournal ? journalStart : harness.options.dataStart)
    }

    /// The read error names the block, other data is unaffected, and only overwriting the whole block repairs it.
    @Test(arguments: 0..<8)
    func flippedBitInDataFailsRead(n: Int) throws {
        let (prepared, dataFrom) = try harness(n)
        var harness = prepared
        let id = harness.workload.objects[0], other = harness.workload.objects[1]
        let data = harness.workload.bytes(n % 2 == 0 ? 128 << 10 : 20 << 10)
        try harness.submit(Transaction([.write(id, offset: 0, data: data), .write(other, offset: 0, data: data)]))
        try harness.settle()
        harness.store.requestCheckpoint()
        try harness.settle()
        let block = harness.chooser.number(0..<data.count / 4096)
        let locations = offsets(
            of: data[block * 4096..<block * 4096 + 4096], in: harness.device,
            from: dataFrom, step: 4096)
        try #require(locations.count == 2)
        harness.device.flipBit(
            at: locations[0] + UInt64(harness.chooser.number(0..<4096)), bit: harness.chooser.number(0..<8))
        var bad: [ObjectID] = []
        for object in [id, other] {
            do {
                #expect(try harness.read(object, offset: 0, length: data.count) == data)
            } catch let error as StoreError {
                #expect(error.code == .corrupt(object, block: UInt64(block)), "\(error)")
                bad.append(object)
            }
        }
        #expect(bad.count == 1 && harness.store.counters.corruptBlocks == 1)
        guard let damaged = bad.first else { return }
        // A partial write must not make the damaged rest of the block look valid.
        try harness.submit(Transaction([.write(damaged, offset: UInt64(block * 4096 + 7), data: Bytes("part"))]))
        try harness.settle()
        #expect(throws: StoreError.self) { try harness.read(damaged, offset: UInt64(block * 4096), length: 10) }
        let healed = data[block * 4096..<block * 4096 + 4096]
        try harness.submit(Transaction([.write(damaged, offset: UInt64(block * 4096), data: healed)]))
        try harness.settle()
        #expect(try harness.read(damaged, offset: 0, length: data.count) == data)
    }

    /// The first part of a read is in flight when a later part turns out to be corrupt. The read fails, but only after
    /// the device has finished with its buffer.
    @Test(arguments: 0..<4)
    func readWithCorruptBlockInMemoryWaitsForDevice(n: Int) throws {
        let (prepared, dataFrom) = try harness(n)
        var harness = prepared
        let id = harness.workload.objects[0]
        let first = harness.workload.bytes(4096), last = harness.workload.bytes(8192)
        // Three ranges: the hole in the middle separates the first device read from the second.
        try harness.submit(
            Transaction([.write(id, offset: 0, data: first), .write(id, offset: 8192, data: last)]))
        try harness.settle()
        harness.store.requestCheckpoint()
        try harness.settle()
        let locations = offsets(
            of: last[4096..<8192], in: harness.device, from: dataFrom, step: 4096)
        try #require(locations.count == 1)
        harness.device.flipBit(at: locations[0] + 5, bit: 1)
        try harness.submit(Transaction([.write(id, offset: 12300, data: Bytes("part"))]))
        if n % 2 == 0 { try harness.settle() }
        do {
            _ = try harness.read(id, offset: 0, length: 16384)
            Issue.record("the read of an unreadable block succeeds")
        } catch let error as StoreError {
            #expect(error.code == .corrupt(id, block: 3), "\(error)")
        }
        try harness.settle()
        #expect(try harness.read(id, offset: 0, length: 4096) == first)
    }

    /// Writes to a large journal without a checkpoint, ready for a power cut.
    private func loggedWork(seed: UInt64) throws -> Harness {
        var harness = try Harness(seed: seed, journal: 2 << 20)
        for _ in 0..<30 {
            let id = harness.workload.objects[harness.chooser.number(0..<4)]
            let offset = UInt64(harness.chooser.number(0..<50) * 512)
            try harness.submit(
                Transaction([.write(id, offset: offset, data: harness.workload.bytes(harness.chooser.number(1..<9000)))]
                ))
            try harness.settle()
        }
        return harness
    }

    /// A record below the commit point has a flipped bit or a bad sector. If its header or keys are damaged, the loss
    /// is unknown, and the store refuses to open. If its data is damaged, the store reports the object and block, and
    /// everything else is intact.
    @Test(arguments: 0..<80)
    func journalDamageIsReportedOrFailsOpen(n: Int) throws {
        var harness = try loggedWork(seed: baseSeed &+ UInt64(n))
        #expect(harness.store.counters.checkpoints == 0)
        let records = offsets(of: Bytes("NACREJRN"), in: harness.device, from: journalStart, step: 4096)
        #expect(records.count >= 30)
        let record = records[harness.chooser.number(0..<records.count - 1)]
        harness.device.crash(using: &harness.chooser)
        harness.keys.crash(using: &harness.chooser)
        // Damages the header, keys and tables, or the first journalled block. The padding between them is unused.
        let isData = n % 2 == 1
        let at = record + UInt64(isData ? 4096 + harness.chooser.number(0..<4096) : harness.chooser.number(0..<80))
        if n % 4 < 2 {
            harness.device.flipBit(at: at, bit: harness.chooser.number(0..<8))
        } else {
            harness.device.unreadable = at / 512 * 512..<at / 512 * 512 + 512
        }
        do {
            harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        } catch {
            #expect(!isData && error.code == .failed, "\(error)")
            #expect(error.description.contains("journal is damaged at record"), "\(error)")
            return
        }
        #expect(isData, "opened with record at \(record) damaged at \(at)")
        harness.device.unreadable = 0..<0
        let model = harness.states[harness.committed]
        let named = harness.store.damagedObjects
        // Later records may have overwritten the block, partly or completely.
        #expect(named.count <= 1 && named.allSatisfy { $0.blocks.count == 1 })
        for (id, object) in model.objects {
            let blocks = named.first { $0.object == id }?.blocks ?? []
            for block in 0..<UInt64((object.data.count + 4095) / 4096) {
                let expected = Array(object.data.dropFirst(Int(block) * 4096).prefix(4096))
                if blocks.contains(block) {
                    #expect(throws: StoreError.self) { try harness.read(id, offset: block * 4096, length: 4096) }
                } else {
                    #expect(try harness.read(id, offset: block * 4096, length: 4096) == Bytes(expected))
                }
            }
        }
        // Writing the block from another copy repairs the store completely.
        for each in named {
            for block in each.blocks {
                let data = model.objects[each.object]?.data.dropFirst(Int(block) * 4096).prefix(4096) ?? []
                var whole = Bytes(Array(data))
                if whole.count < 4096 { whole = Bytes(whole.array + [UInt8](repeating: 0, count: 4096 - whole.count)) }
                let size = UInt64(model.objects[each.object]?.data.count ?? 0)
                try harness.submit(
                    Transaction([
                        .write(each.object, offset: block * 4096, data: whole), .truncate(each.object, size: size),
                    ]))
            }
        }
        try harness.compareContents(with: model)
    }

    /// No later record covers the last one, but an idle second advances the commit point over it. Damage to it is then
    /// detected. Otherwise it would look like a torn tail, and the store would silently lose the record.
    @Test(arguments: 0..<12)
    func quietSecondAdvancesCommitPointOverLastRecord(n: Int) throws {
        enum Target: CaseIterable { case header, journal, direct }
        let location = Target.allCases[n % 3]
        var harness = try loggedWork(seed: baseSeed &+ UInt64(n))
        let id = harness.workload.objects[0]
        let data = harness.workload.bytes(location == .direct ? StoreLimits.unitSize : 4096)
        try harness.submit(Transaction([.write(id, offset: 0, data: data)]))
        try harness.settle()
        #expect(!harness.store.isMarked)
        harness.store.secondPassed()
        try harness.settle()
        #expect(harness.store.isMarked && harness.store.counters.checkpoints == 0)
        harness.device.crash(using: &harness.chooser)
        harness.keys.crash(using: &harness.chooser)
        let pattern = location == .header ? Bytes("NACREJRN") : data[0..<4096]
        let at = try #require(offsets(of: pattern, in: harness.device, from: journalStart, step: 4096).last)
        harness.device.flipBit(at: at + UInt64(harness.chooser.number(0..<80)), bit: harness.chooser.number(0..<8))
        do {
            harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        } catch {
            #expect(location == .header && error.description.contains("journal is damaged at record"), "\(error)")
            return
        }
        #expect(location != .header && harness.store.damagedObjects.map(\.object) == (location == .journal ? [id] : []))
        let error = #expect(throws: StoreError.self) { try harness.read(id, offset: 0, length: 4096) }
        #expect(error?.code == .corrupt(id, block: 0))
    }

    /// A store check, or a start that ends early, is the first to replay the damaged journal. Later starts still report
    /// the lost blocks, until the owner has recorded them.
    @Test func damagedBlocksAreReportedUntilRecorded() throws {
        var harness = try loggedWork(seed: baseSeed &+ 1)
        let id = harness.workload.objects[0]
        let data = harness.workload.bytes(4096)
        try harness.submit(Transaction([.write(id, offset: 0, data: data)]))
        try harness.settle()
        harness.store.secondPassed()
        try harness.settle()
        harness.device.crash(using: &harness.chooser)
        harness.keys.crash(using: &harness.chooser)
        let at = try #require(offsets(of: data, in: harness.device, from: journalStart, step: 4096).last)
        harness.device.flipBit(at: at, bit: 3)
        var check = try StoreCheck(device: harness.device, keys: harness.keys) { _ in }
        try check.run(readingData: false) { _ in }
        for _ in 0..<2 {
            harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
            #expect(harness.store.damagedObjects.map(\.object) == [id])
        }
        harness.store.clearDamagedObjects()
        try harness.settle()
        harness.device.crash(using: &harness.chooser)
        harness.keys.crash(using: &harness.chooser)
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        #expect(harness.store.damagedObjects.isEmpty)
    }

    /// An unreadable sector in the torn tail is treated like one that was never written.
    @Test(arguments: 0..<8)
    func badSectorInTornTailEndsJournal(n: Int) throws {
        var harness = try loggedWork(seed: baseSeed &+ UInt64(n))
        let records = offsets(of: Bytes("NACREJRN"), in: harness.device, from: journalStart, step: 4096)
        // Submitted and never acknowledged.
        let id = harness.workload.objects[0]
        harness.store.submit(Transaction([.write(id, offset: 0, data: harness.workload.bytes(20_000))]), token: 77)
        harness.store.endOfTurn()
        let last = try #require(records.last)
        let end = last + 4096 + UInt64((9000 / 4096 + 2) * 4096)
        harness.device.crash(using: &harness.chooser)
        harness.keys.crash(using: &harness.chooser)
        let torn = offsets(of: Bytes("NACREJRN"), in: harness.device, from: journalStart, step: 4096).last { $0 > last }
        let start = (torn ?? end) + UInt64(n % 4 * 4096)
        harness.device.unreadable = start..<start + 512
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        #expect(harness.store.damagedObjects.isEmpty)
        try harness.compareContents(with: harness.states[harness.committed])
    }

    /// A client writes a block that imitates a record of a later incarnation, using all that a client can know. Replay
    /// must treat it as data.
    @Test func forgedRecordInDataIsNotReplayed() throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20)
        let id = harness.workload.objects[0]
        // The first record of an empty journal: a block of header and keys, then the data.
        let forged = Bytes.encoding { writer in
            writer.writeRaw(Bytes("NACREJRN"))
            for value in [harness.store.identity.store.low, 99, 70, 4096, 69, 1] as [UInt64] { writer.writeU64(value) }
            for _ in 0..<5 { writer.writeU32(0) }
        }
        let checksum = forged.withUnsafeBytes { Checksum.crc32c($0) }
        let block = Bytes.encoding { writer in
            writer.writeRaw(forged)
            writer.writeU32(checksum)
            writer.writeRaw(Bytes(repeating: 0, count: 4096 - 80))
        }
        try harness.submit(Transaction([.write(id, offset: 0, data: block)]))
        try harness.settle()
        try #require(harness.device.bytes(at: journalStart + 4096, count: 4096) == block.array)
        harness.device.crash(using: &harness.chooser)
        harness.keys.crash(using: &harness.chooser)
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        try harness.compare()
    }

    /// With a flipped bit in either superblock, the store is complete or refuses to open. It never reverts to an older
    /// state.
    @Test(arguments: 0..<20)
    func flippedBitInSuperblockLosesNothing(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n))
        for _ in 0..<3 {
            for _ in 0..<200 { try harness.event() }
            try harness.settle()
            if n % 3 != 0 { try harness.crash() }
        }
        if n % 2 == 0 {
            try harness.submit(Transaction([.touch(harness.workload.objects[0])]))
            try harness.settle()
        }
        harness.device.crash(using: &harness.chooser)
        harness.device.flipBit(at: UInt64(n % 2 * 4096 + harness.chooser.number(0..<4096)), bit: 3)
        do {
            harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
            try harness.compare()
        } catch let error as StoreError {
            #expect(error.code == .failed && error.description.contains("damaged"), "\(error)")
        }
    }

    /// With a bad sector in either superblock, the other copy is used, unless the journal shows that it is too old.
    @Test(arguments: 0..<8)
    func unreadableSuperblockLosesNothing(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n))
        for _ in 0..<300 { try harness.event() }
        try harness.settle()
        if n % 4 > 1 {
            harness.store.requestCheckpoint()
            try harness.settle()
        }
        harness.device.crash(using: &harness.chooser)
        harness.keys.crash(using: &harness.chooser)
        harness.device.unreadable = n % 2 == 0 ? 0..<512 : 4096..<4608
        do {
            harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
            try harness.compare()
        } catch let error as StoreError {
            #expect(error.code == .failed && error.description.contains("damaged"), "\(error)")
        }
    }

    /// The keys of another store are rejected, and so is a copy from before the last checkpoint.
    @Test(arguments: 0..<3)
    func staleOrForeignMetadataIsRejected(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n))
        let copy = SimulatedKeys()
        for round in 0..<2 {
            for _ in 0..<200 { try harness.event() }
            try harness.submit(Transaction([.touch(harness.workload.objects[0])]))
            try harness.settle()
            harness.store.requestCheckpoint()
            try harness.settle()
            guard round == 0, n == 0 else { continue }
            var writer = KeyBatchWriter()
            try harness.keys.scan(from: .empty, to: Bytes(repeating: 255, count: 9)) { key, value in
                writer.put(key, value)
                return true
            }
            try copy.write([writer.finish()], .durable)
        }
        harness.device.crash(using: &harness.chooser)
        if n == 1 {
            let other = try Harness(seed: baseSeed &+ 77)
            try other.keys.scan(from: .empty, to: Bytes(repeating: 255, count: 9)) { key, value in
                var writer = KeyBatchWriter()
                writer.put(key, value)
                try? copy.write([writer.finish()], .durable)
                return true
            }
        }
        #expect { try SimulatedStore.open(harness.device, copy, options: harness.options) } throws: {
            ($0 as? StoreError)?.description.hasPrefix("the metadata store") == true
        }
        harness.keys.crash(using: &harness.chooser)
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        try harness.compare()
    }

    /// A failed write or flush is reported once, and nothing is acknowledged afterwards. A restart finds everything
    /// that was acknowledged before.
    @Test(arguments: 0..<40)
    func failedWriteStopsStoreAndIsReportedOnce(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n))
        harness.device.writesUntilFailure = harness.chooser.number(0..<300)
        var reason: StoreError?
        for _ in 0..<20000 where reason == nil {
            // A failed write that prepares the journal does not stop the store, so the next write has to fail too.
            if harness.device.writesUntilFailure == nil { harness.device.writesUntilFailure = 0 }
            do { try harness.event() } catch let error as StoreError { reason = error }
        }
        #expect(reason?.code == .failed && harness.store.stopReason == reason)
        // The disk works again, but the store stays stopped: it cannot know what the disk has lost.
        var unexpected = 0
        for round in 0..<50 {
            harness.store.submit(Transaction([.touch(harness.workload.objects[0])]), token: 5000 + UInt64(round))
            harness.store.read(harness.workload.objects[0], offset: 0, length: 10, token: 1)
            harness.store.endOfTurn()
            harness.device.step(using: &harness.chooser)
            harness.keys.step()
            harness.store.poll()
            harness.store.drainCompletions { completion in
                if case .read(1, .failure) = completion { return }
                unexpected += 1
            }
        }
        #expect(unexpected == 0)
        try harness.crash()
        for _ in 0..<100 { try harness.event() }
        try harness.settle()
        try harness.compareRunning()
    }

    /// A flush or a read of the metadata store fails. The store stops or returns an error, and a restart finds
    /// everything that was acknowledged.
    @Test(arguments: 0..<40)
    func failingMetadataStoreLosesNothing(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n))
        harness.options.cachedObjects = 2
        harness.store = try SimulatedStore.open(harness.device, harness.keys, options: harness.options)
        for _ in 0..<harness.chooser.number(1..<600) { try harness.event() }
        if n % 2 == 0 {
            harness.keys.flushesUntilFailure = harness.chooser.number(0..<2)
        } else {
            harness.keys.readsUntilFailure = harness.chooser.number(0..<200)
        }
        var reason: StoreError?
        for round in 0..<20000 where reason == nil {
            if round % 500 == 0 { harness.store.requestCheckpoint() }
            do { try harness.event() } catch let error as StoreError { reason = error } catch let error as Failure {
                // A concurrent read gets the error.
                guard error.description.contains("simulated failure") else { throw error }
                reason = StoreError(.failed, error.description)
            }
        }
        #expect(reason?.description.contains("simulated failure") == true)
        try harness.crash()
        for _ in 0..<100 { try harness.event() }
        try harness.settle()
        try harness.compareRunning()
    }

    /// An unreadable data sector fails the read of its block with an error that names it. Other blocks are intact.
    @Test(arguments: 0..<8)
    func badSectorInDataFailsRead(n: Int) throws {
        let (prepared, dataFrom) = try harness(n)
        var harness = prepared
        let id = harness.workload.objects[0]
        let data = harness.workload.bytes(n % 2 == 0 ? 128 << 10 : 20 << 10)
        try harness.submit(Transaction([.write(id, offset: 0, data: data)]))
        try harness.settle()
        harness.store.requestCheckpoint()
        try harness.settle()
        let block = harness.chooser.number(0..<data.count / 4096)
        let location = try #require(
            offsets(
                of: data[block * 4096..<block * 4096 + 4096], in: harness.device,
                from: dataFrom, step: 4096
            ).first)
        harness.device.unreadable = location + 512..<location + 1024
        for each in 0..<data.count / 4096 {
            let range = each * 4096..<each * 4096 + 4096
            if each == block {
                #expect { try harness.read(id, offset: UInt64(range.lowerBound), length: 4096) } throws: {
                    ($0 as? StoreError)?.code == .corrupt(id, block: UInt64(block))
                }
            } else {
                #expect(try harness.read(id, offset: UInt64(range.lowerBound), length: 4096) == data[range])
            }
        }
        // The block stays damaged after a partial write, and after its unit is copied for a clone.
        try harness.submit(
            Transaction([
                .clone(id, to: harness.workload.objects[1]),
                .write(id, offset: UInt64(n % 4 < 2 ? block : 0) * 4096 + 5, data: Bytes("part")),
            ]))
        try harness.settle()
        for each in [id, harness.workload.objects[1]] {
            #expect(throws: StoreError.self) { try harness.read(each, offset: UInt64(block * 4096), length: 100) }
        }
        try harness.submit(
            Transaction([.write(id, offset: UInt64(block * 4096), data: data[block * 4096..<block * 4096 + 4096])]))
        harness.device.unreadable = 0..<0
        try harness.settle()
        #expect(try harness.read(id, offset: UInt64(block * 4096 + 4), length: 4092).count == 4092)
    }

    /// A transaction that finds no space is rejected completely: none of it is logged or visible, and a restart
    /// succeeds.
    @Test(arguments: 0..<8)
    func transactionWithoutSpaceIsRejectedBeforeLogging(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n), capacity: 12 << 20, objects: 9)
        _ = try fill(&harness, as: .essential)
        try harness.settle()
        let records = harness.store.counters.records
        let ids = harness.workload.objects
        // Like a write on a replica, which is submitted without `canAccept`.
        let large = harness.workload.bytes(8 << 20)
        harness.store.submit(
            Transaction([
                .setAttribute(ids[0], name: "a", value: Bytes("x")), .write(ids[1], offset: 0, data: large),
            ]), token: 9999)
        #expect(harness.store.stopReason?.code == .noSpace)
        harness.store.endOfTurn()
        #expect(harness.store.counters.records == records)
        try harness.crash()
        try harness.submit(Transaction(ids.map { .remove($0) }))
        try harness.settle()
        #expect(harness.store.canAccept(100_000))
        try harness.crash()
    }

    /// A transaction that is too large for a record, for whatever reason, is rejected completely. A restart succeeds.
    @Test(arguments: 0..<4)
    func oversizedTransactionIsRejectedBeforeLogging(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n), journal: 1 << 20)
        let ids = harness.workload.objects
        let limit = StoreLimits.largestTransaction(journal: 1 << 20)
        func entries(_ bytes: Int, _ name: String) -> [KeyValue] {
            let value = Bytes(repeating: 1, count: 1000)
            return (0..<bytes / 1000).map { KeyValue(Bytes(name + String($0)), value) }
        }
        // Each part fits in a record, but all of them together do not.
        for part in 0..<3 {
            try harness.submit(Transaction([.setOmap(ids[0], entries: entries(limit / 2, "\(part)."))]))
            try harness.settle()
        }
        var refused: [Transaction.Operation] = [.setAttribute(ids[1], name: "a", value: Bytes("x"))]
        switch n {
        case 0: refused.append(.clone(ids[0], to: ids[2]))
        case 1: refused.append(.setOmap(ids[1], entries: entries(2 * limit, "k")))
        case 2:
            refused.append(.setOmap(ids[1], entries: entries(limit / 3, "k")))
            refused.append(.clone(ids[1], to: ids[2]))
            refused.append(.clone(ids[1], to: ids[3]))
        default:
            let data = Bytes(repeating: 1, count: 60 << 10)
            for part in 0..<8 { refused.append(.write(ids[1], offset: UInt64(part << 17), data: data)) }
        }
        let records = harness.store.counters.records
        harness.store.submit(Transaction(refused), token: 9999)
        #expect(harness.store.stopReason?.code == .tooLarge, "\(String(describing: harness.store.stopReason))")
        harness.store.endOfTurn()
        #expect(harness.store.counters.records == records)
        try harness.crash()
        // The random workload would clone this object.
        try harness.submit(Transaction([.remove(ids[0])]))
        for _ in 0..<50 { try harness.event() }
        try harness.settle()
        try harness.compareRunning()
    }

    /// A PG that is split removes one range of keys for each snapshot, all in one transaction.
    @Test func manySmallRangesOfKeysAreRemovedWithinOneRecord() throws {
        var harness = try Harness(seed: baseSeed, journal: 1 << 20)
        let group = harness.workload.groups[0]
        func key(_ range: Int, _ number: Int) -> Bytes {
            Bytes([UInt8(range), UInt8(number)] + [UInt8](repeating: 7, count: 100))
        }
        for range in 0..<100 {
            let entries = (0...60).map { KeyValue(key(range, $0), .empty) }
            try harness.submit(Transaction([.setPGKeys(group, entries: entries)]))
            try harness.settle()
        }
        try harness.submit(Transaction((0..<100).map { .removePGKeys(group, from: key($0, 0), to: key($0, 60)) }))
        try harness.settle()
        try harness.compareRunning()
        try harness.crash()
    }

    /// Submits and commits writes of random sizes in class `space` until they are rejected.
    private func fill(_ harness: inout Harness, as space: SpaceClass) throws -> Int {
        var refused = 0, accepted = 0
        while refused < 20 {
            let length = harness.chooser.number(1..<200_000)
            let objects = harness.workload.objects
            let id = objects[harness.chooser.number(0..<objects.count)]
            let offset = UInt64(harness.chooser.number(0..<40) * 65536 + harness.chooser.number(0..<65536))
            if harness.store.canAccept(length, as: space) {
                try harness.submit(Transaction([.write(id, offset: offset, data: harness.workload.bytes(length))]))
                accepted += 1
            } else {
                refused += 1
            }
            if harness.submitted - harness.committed > 5 || refused > 0 { try harness.settle() }
        }
        return accepted
    }

    /// A full store rejects writes in time, can be reopened, and accepts writes again after a deletion.
    @Test(arguments: 0..<8)
    func fullStoreRejectsWritesAndRecovers(n: Int) throws {
        var harness = try Harness(seed: baseSeed &+ UInt64(n), capacity: 12 << 20, objects: 9)
        if n % 2 == 1 {
            // Other users take the space that the file system had reported as free.
            try harness.submit(
                Transaction([.write(harness.workload.objects[0], offset: 0, data: harness.workload.bytes(9000))]))
            try harness.settle()
            harness.device.isFull = true
        }
        for round in 0..<3 {
            let accepted = try fill(&harness, as: .client)
            #expect(accepted > 0, "round \(round)")
            _ = try fill(&harness, as: .recovery)
            _ = try fill(&harness, as: .essential)
            #expect(!harness.store.canAccept(100_000))
            #expect(harness.store.canAccept(0, writes: 0, as: .recovery), "an object without data needs no space")
            if round == 1 { try harness.crash() } else { try harness.compareRunning() }
            for id in harness.workload.objects.dropFirst(1 - n % 2) { try harness.submit(Transaction([.remove(id)])) }
            // The freed space must become available without any further write.
            try harness.settle()
            #expect(harness.store.canAccept(100_000), "round \(round): \(harness.store.usage)")
        }
    }
}
