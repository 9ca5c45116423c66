import NBD
import Wire

/// One queue of a virtio block device: takes descriptor chains, passes their operations to the export, and returns them
/// on the used ring. No I/O except in shared memory. Confined to the event loop of the export.
///
/// The export gets requests in the order in which the driver made them available. Requests that exceed the memory
/// limits stay in the ring. So a front end that has gone leaves nothing behind that could be executed later.
package final class BlockQueue: Requester {
    /// The driver violated the virtio rules: the queue accepts nothing more until the driver restarts it.
    package private(set) var isBroken = false
    package let connection: ConnectionID
    package private(set) var isAbandoned = false

    /// A request in flight at the export. Its slot is the first descriptor of its chain, which no other request uses
    /// meanwhile.
    private struct Slot {
        var chain = Chain()
        var generation: UInt32 = 0
        var isBusy = false
        var heldBytes = 0
        /// Zeros that a read gets beyond the end of the disk.
        var padding = 0
        /// The memory that the chain refers to. It stays mapped exactly while the slot is busy.
        var memory: GuestMemory?
    }

    private enum Status: UInt8 {
        case good = 0
        case failed = 1
        case unsupported = 2
    }

    private let properties: DiskProperties
    private let budget: ByteBudget
    /// Schedules a call of `turn`.
    private let requestTurn: (BlockQueue) -> Void
    /// Schedules a call of `turn` after all other queues of the event loop have had theirs.
    private let requestLater: (BlockQueue) -> Void
    /// Notifies the driver of completed requests.
    private let call: () -> Void
    /// Set while the queue runs. It lies in `memory`.
    private var ring: SplitRing?
    private var memory: GuestMemory?
    private var record: InflightRecord?
    /// Requests that were taken before this process started, and have to be executed first.
    private var resubmitted: [UInt16] = []
    private var slots: ContiguousArray<Slot> = []
    private var takenRequests: UInt64 = 0
    /// The number of busy slots.
    package private(set) var outstanding = 0
    /// The sum over the busy slots.
    private var heldBytes = 0
    private var isProcessing = false
    private var isTurnRequested = false
    private var hasCompletions = false
    /// Callbacks that wait until all requests have completed; no more requests are taken meanwhile.
    private var whenIdle: [(UInt16) -> Void] = []

    package init(
        connection: ConnectionID, properties: DiskProperties, budget: ByteBudget,
        requestTurn: @escaping (BlockQueue) -> Void, requestLater: ((BlockQueue) -> Void)? = nil,
        call: @escaping () -> Void
    ) {
        (self.connection, self.properties, self.budget) = (connection, properties, budget)
        (self.requestTurn, self.requestLater, self.call) = (requestTurn, requestLater ?? requestTurn, call)
        Invariants.register(self)
    }

    var isRunning: Bool { ring != nil }
    private var hasCapacity: Bool { heldBytes < Limits.guaranteedQueueBytes || budget.hasCapacity }

    // MARK: Events

    /// From now on, takes chains from this ring. With a record, requests that were taken but not completed are executed
    /// again, in the order in which they were taken. False when the memory does not contain the queue.
    @discardableResult
    package func start(_ addresses: RingAddresses, in memory: GuestMemory, record: InflightRecord? = nil) -> Bool {
        guard var ring = SplitRing(addresses, in: memory) else { return false }
        if let record {
            resubmitted = record.recoverInflightRequests(usedCount: ring.usedCount)
            ring.taken = ring.usedCount &+ UInt16(truncatingIfNeeded: resubmitted.count)
            takenRequests = UInt64(resubmitted.count)
            for (number, head) in resubmitted.enumerated() { record.recordTaken(head, number: UInt64(number)) }
        }
        // Enable kicks, because the previous back end may have disabled them while it was polling.
        ring.setKicksEnabled(true)
        (self.ring, self.memory, self.record) = (ring, memory, record)
        isBroken = false
        while slots.count < Int(ring.count) { slots.append(Slot()) }
        return true
    }

    /// Remaps the queue after the guest's memory has changed.
    func remap(_ addresses: RingAddresses, to memory: GuestMemory) {
        guard let taken = ring?.taken, var moved = SplitRing(addresses, in: memory) else { return }
        moved.taken = taken
        (ring, self.memory) = (moved, memory)
    }

    /// Stops taking requests. Once all have completed, reports how many were taken.
    package func stop(_ stopped: @escaping (_ taken: UInt16) -> Void) {
        whenIdle.append(stopped)
        notifyIfIdle()
    }

    /// Handles the disconnection of the front end. Outstanding replies from the export are dropped.
    package func abandon(_ ended: @escaping () -> Void) {
        isAbandoned = true
        (ring, memory, record, resubmitted) = (nil, nil, nil, [])
        stop { _ in ended() }
    }

    /// Takes waiting requests, and notifies the driver of completions. Call this when the driver has made chains
    /// available, and when a turn was requested.
    package func turn(for disk: some Export) {
        assert(!isProcessing, "\(connection): a turn begins within a turn")
        isTurnRequested = false
        isProcessing = true
        while whenIdle.isEmpty, hasCapacity, !isBroken, let memory, !resubmitted.isEmpty {
            startRequest(resubmitted.removeFirst(), in: memory, for: disk)
        }
        // Limit the requests per turn, so that a busy driver cannot starve other disks.
        var left = 4 * Int(ring?.count ?? 0)
        while whenIdle.isEmpty, hasCapacity, !isBroken, resubmitted.isEmpty, let waiting = ring?.waiting, waiting > 0 {
            guard left > 0 else {
                isTurnRequested = true
                requestLater(self)
                break
            }
            left -= Int(waiting)
            ring?.setKicksEnabled(false)
            startRequests(waiting, for: disk)
            ring?.setKicksEnabled(true)
        }
        isProcessing = false
        if hasCompletions, ring?.wantsCalls == true { call() }
        hasCompletions = false
        notifyIfIdle()
    }

    private func notifyIfIdle() {
        guard outstanding == 0, !isProcessing, !hasCompletions, !whenIdle.isEmpty else { return }
        checkInvariants()
        let (taken, waiting) = (ring?.taken ?? 0, whenIdle)
        (ring, whenIdle) = (nil, [])
        for stopped in waiting { stopped(taken) }
    }

    // MARK: Requests

    private func startRequests(_ waiting: UInt16, for disk: some Export) {
        guard let memory, let count = ring?.count, waiting <= count else { return isBroken = true }
        for _ in 0..<waiting where hasCapacity && !isBroken {
            guard let head = ring?.popAvailable(), head < count else { return isBroken = true }
            record?.recordTaken(head, number: takenRequests)
            takenRequests += 1
            startRequest(head, in: memory, for: disk)
        }
    }

    /// "Device Operation" of block devices: type, priority and sector, then data.
    private func startRequest(_ head: UInt16, in memory: GuestMemory, for disk: some Export) {
        let index = Int(head)
        guard let ring, index < slots.count, !slots[index].isBusy,
            slots[index].chain.readDescriptors(from: head, of: ring, in: memory),
            slots[index].chain.readableBytes >= 16,
            slots[index].chain.writableBytes >= 1
        else { return isBroken = true }
        var (type, sector) = (0 as UInt32, 0 as UInt64)
        withUnsafeTemporaryAllocation(byteCount: 16, alignment: 8) { header in
            slots[index].chain.copyReadable(from: 0, to: header)
            type = header.load(as: UInt32.self)
            sector = header.load(fromByteOffset: 8, as: UInt64.self)
        }
        let length = type == 0 ? slots[index].chain.writableBytes - 1 : slots[index].chain.readableBytes - 16
        slots[index].isBusy = true
        slots[index].memory = memory
        slots[index].padding = 0
        slots[index].heldBytes = type <= 1 ? length : 0
        outstanding += 1
        heldBytes += slots[index].heldBytes
        budget.hold(slots[index].heldBytes)
        let reply = PendingReply(requester: self, slot: UInt32(head), generation: slots[index].generation)
        switch type {
        case 0:
            guard length <= Limits.payloadBytes, let (offset, inside) = byteRange(sector, UInt64(length), of: disk.size)
            else {
                return finishRequest(reply, .failed, written: 0)
            }
            slots[index].padding = length - inside
            disk.read(offset: offset, length: inside, reply: reply)
        case 1:
            guard !properties.isReadOnly, length <= Limits.payloadBytes,
                let (offset, inside) = byteRange(sector, UInt64(length), of: disk.size)
            else { return finishRequest(reply, .failed, written: 0) }
            let data = Bytes(count: length) { slots[index].chain.copyReadable(from: 16, to: $0) }
            // Nothing can be stored beyond the end of the disk.
            guard inside == length || data[inside..<length].isAllZero else {
                return finishRequest(reply, .failed, written: 0)
            }
            disk.write(offset: offset, data: data[0..<inside], fua: false, reply: reply)
        case 4: disk.flush(reply: reply)
        case 8:
            let serialLength = min(20, slots[index].chain.writableBytes - 1)
            let serial = properties.serial + [UInt8](repeating: 0, count: 20 - properties.serial.count)
            slots[index].chain.writeReply(serial, serialLength, at: 0)
            finishRequest(reply, .good, written: serialLength)
        case 11 where properties.canTrim, 13 where properties.canZero:
            discardOrZero(reply, isTrim: type == 11, length, for: disk)
        default: finishRequest(reply, .unsupported, written: 0)
        }
    }

    /// Handles a discard or write-zeroes request: sector, number of sectors, and whether the space may be released.
    private func discardOrZero(_ reply: PendingReply, isTrim: Bool, _ length: Int, for disk: some Export) {
        guard length == 16 else { return finishRequest(reply, .unsupported, written: 0) }
        var (sector, count, flags) = (0 as UInt64, 0 as UInt32, 0 as UInt32)
        withUnsafeTemporaryAllocation(byteCount: 16, alignment: 8) { segment in
            slots[Int(reply.slot)].chain.copyReadable(from: 16, to: segment)
            sector = segment.load(as: UInt64.self)
            count = segment.load(fromByteOffset: 8, as: UInt32.self)
            flags = segment.load(fromByteOffset: 12, as: UInt32.self)
        }
        guard flags & ~(isTrim ? 0 : 1) == 0 else { return finishRequest(reply, .unsupported, written: 0) }
        guard count <= Limits.maxDiscardSectors,
            let (offset, inside) = byteRange(sector, UInt64(count) * DiskProperties.sector, of: disk.size)
        else { return finishRequest(reply, .failed, written: 0) }
        if isTrim {
            disk.trim(offset: offset, length: UInt64(inside), fua: false, reply: reply)
        } else {
            disk.writeZeroes(offset: offset, length: UInt64(inside), options: flags == 0 ? .noHole : [], reply: reply)
        }
    }

    /// The offset of a range of sectors, and how many of its bytes are on the disk, whose last sector may be partial.
    /// Nil when the range ends beyond the last sector.
    private func byteRange(_ sector: UInt64, _ count: UInt64, of size: UInt64) -> (offset: UInt64, inside: Int)? {
        let sectors = (size + DiskProperties.sector - 1) / DiskProperties.sector
        guard count > 0, count % DiskProperties.sector == 0, sector <= sectors,
            count / DiskProperties.sector <= sectors - sector
        else {
            return nil
        }
        let offset = sector * DiskProperties.sector
        return (offset, Int(min(count, size - offset)))
    }

    // MARK: Answers

    package func complete(_ reply: PendingReply, failure: IOFailure?) {
        finishRequest(reply, failure == nil ? .good : .failed, written: 0)
    }

    package func complete(_ reply: PendingReply, data: Bytes) {
        completeRead(reply, with: CollectionOfOne(ReadPart.data(data)))
    }

    package func complete(_ reply: PendingReply, parts: [ReadPart]) { completeRead(reply, with: parts) }

    package func completeWithZeroes(_ reply: PendingReply) {
        completeRead(
            reply,
            with: CollectionOfOne(ReadPart.zeroes(slots[Int(reply.slot)].heldBytes - slots[Int(reply.slot)].padding)))
    }

    @inline(__always)
    private func completeRead(_ reply: PendingReply, with parts: some Collection<ReadPart>) {
        let index = Int(reply.slot)
        var position = 0
        for part in parts {
            switch part {
            case _ where isAbandoned: break
            case .data(let data):
                data.withUnsafeBytes { slots[index].chain.writeReply($0.baseAddress, $0.count, at: position) }
            case .zeroes(let count): slots[index].chain.writeReply(nil, count, at: position)
            }
            position += part.count
        }
        if slots[index].padding > 0, !isAbandoned {
            slots[index].chain.writeReply(nil, slots[index].padding, at: position)
        }
        finishRequest(reply, .good, written: slots[index].heldBytes)
    }

    private func finishRequest(_ reply: PendingReply, _ status: Status, written: Int) {
        let index = Int(reply.slot)
        precondition(
            slots[index].isBusy && slots[index].generation == reply.generation,
            "\(connection): a request was answered twice")
        if !isAbandoned {
            var byte = status.rawValue
            slots[index].chain.writeReply(&byte, 1, at: slots[index].chain.writableBytes - 1)
            record?.willComplete(UInt16(index))
            ring?.pushUsed(UInt16(index), written: UInt32(written + 1))
            if let total = ring?.usedCount { record?.didComplete(UInt16(index), total: total) }
            hasCompletions = true
        }
        slots[index].isBusy = false
        slots[index].generation &+= 1
        slots[index].memory = nil
        outstanding -= 1
        heldBytes -= slots[index].heldBytes
        budget.release(slots[index].heldBytes)
        guard !isProcessing, !isTurnRequested else { return }
        isTurnRequested = true
        requestTurn(self)
    }
}

extension BlockQueue: InvariantChecking {
    package func checkInvariants() {
        assert(outstanding == slots.count(where: \.isBusy), "\(connection) has lost a request")
        assert(heldBytes == slots.reduce(0) { $0 + ($1.isBusy ? $1.heldBytes : 0) }, "\(connection) has lost memory")
        assert(slots.allSatisfy { $0.isBusy == ($0.memory != nil) } && (ring == nil || memory != nil))
    }
}
