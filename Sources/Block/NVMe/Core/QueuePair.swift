import NBD
import NIOCore
import Wire

/// Executes the commands of a queue.
protocol CommandSet: AnyObject {
    /// Throws, or completes the slot exactly once: now or later.
    func execute(_ command: NVMeCommand, _ data: Bytes, slot: Int) throws(Status)
    /// No more commands will come. `wasBusy` is true if some are unanswered.
    func queueDidEnd(wasBusy: Bool)
}

/// The submission and completion queue of one connection: bytes in, commands to a `CommandSet`, bytes out. No I/O.
///
/// It accepts all input, because requested data may lie behind new commands. Instead, commands wait in order while memory
/// is short or the socket is full. The data of a waiting write stays with the host, unless it came in the capsule.
package final class QueuePair {
    private struct Slot {
        var command: NVMeCommand
        /// What is charged to the budget.
        var heldBytes: Int
        /// The part of `activeBytes` that is this command's.
        var activeBytes = 0
        var isExecuting = false
    }

    /// Must schedule a call of `resume`. Called when there is output or an end outside `receive` and `resume`.
    package var requestTurn: () -> Void = {}
    /// After the remaining output, the connection must be closed. An ended queue keeps only executing commands.
    package private(set) var isEnded = false
    /// How the host has broken the protocol.
    package private(set) var violation: String?

    private let budget: ByteBudget
    /// Set from an accepted Connect command until the end.
    private var commands: (any CommandSet)?
    private var id: UInt16 = 0
    private var entries = NVMeLimits.queueEntries
    private var head = 0
    private var hasFlowControl = true
    /// True while a Connect command waits for its answer. There are no `commands` meanwhile.
    private var isConnecting = false
    private var newRequest: ConnectRequest?

    private var reader = PDUReader()
    private var output = PDUWriter()
    /// Until the end, each slot is exactly one of: free, receiving its capsule, waiting, requested, or executing.
    private var slots: ContiguousArray<Slot> = []
    /// These slots hold no memory.
    private var free: ContiguousArray<Int> = []
    /// The commands that wait for capacity, with the data of their capsules. Nil stands for damaged data.
    private var waiting = CircularBuffer<(slot: Int, capsule: Bytes?)>(initialCapacity: 0)
    /// The data that the host was asked for.
    private var requested: [IncomingData] = []
    /// Where the next byte belongs, if not to a header.
    private var incoming: IncomingData?
    /// The data of the I/O commands that have begun: the sum over the slots that are not free.
    private var activeBytes = 0
    /// The data of replies since the socket last had space.
    private var unsentBytes = 0
    private var isSocketFull = false
    private var isTurnDue = false

    private static let zeroes = Bytes(repeating: 0, count: NVMeLimits.transferBytes)

    package init(budget: ByteBudget) {
        self.budget = budget
        Invariants.register(self)
    }

    // MARK: Events of the connection

    /// Bytes have arrived. A call of `resume` must follow.
    package func receive(_ bytes: UnsafeRawBufferPointer) {
        isTurnDue = true
        var input = bytes
        do throws(TransportError) {
            while !isEnded, !input.isEmpty {
                if let incoming {
                    incoming.receive(&input)
                    finishPDU(of: incoming)
                } else if let pdu = try reader.next(&input) {
                    try handle(pdu, &input)
                }
            }
        } catch {
            end()
            output.terminate(error)
            violation = error.details.text
        }
    }

    /// True if the next bytes are long data, which is best received with `receive(from:)`.
    package var expectsLongData: Bool { (incoming?.missingBytes ?? 0) >= Limits.directBytes }

    /// Like `receive`, but `source` writes the data directly to its final place, and returns its length.
    package func receive(from source: (UnsafeMutableRawBufferPointer) -> Int) {
        guard let incoming else { return }
        isTurnDue = true
        incoming.receive(from: source)
        finishPDU(of: incoming)
    }

    package func nextOutput() -> Payload? { output.next() }

    /// Call this when all output is taken. Begins waiting commands, and returns true if there is new output.
    package func resume(isSocketFull: Bool) -> Bool {
        (self.isSocketFull, isTurnDue) = (isSocketFull, true)
        if !isSocketFull { releaseUnsentBytes() }
        while !waiting.isEmpty, hasCapacity {
            let (slot, capsule) = waiting.removeFirst()
            begin(slot, capsule)
        }
        isTurnDue = output.byteCount > 0
        return isTurnDue
    }

    /// Drops the commands that are not being executed, and the answers to the others.
    package func end() {
        guard !isEnded else { return }
        (isEnded, incoming, requested, newRequest) = (true, nil, [], nil)
        waiting.removeAll()
        for slot in slots where !slot.isExecuting { budget.release(slot.heldBytes) }
        releaseUnsentBytes()
        commands.take()?.queueDidEnd(wasBusy: free.count < slots.count)
        signal()
    }

    // MARK: Connect

    /// Returns a new Connect command once. It waits until a controller accepts it, or until it is refused.
    package func takeConnectRequest() -> ConnectRequest? { isConnecting ? newRequest.take() : nil }

    func accept(_ request: ConnectRequest, controller: UInt16, commands: any CommandSet) {
        assert(isConnecting && self.commands == nil, "a queue is accepted that has not asked for it")
        (id, entries, hasFlowControl, head) = (request.queueID, request.entries, request.hasFlowControl, 1)
        isConnecting = false
        complete(request.slot, result: UInt64(controller))
        if isEnded { commands.queueDidEnd(wasBusy: false) } else { self.commands = commands }
    }

    func refuse(_ slot: Int, _ refusal: ConnectRefusal) {
        assert(isConnecting, "a queue is refused that has not asked")
        isConnecting = false
        complete(slot, refusal.status, result: refusal.parameter?.rawValue ?? 0)
    }

    private func connect(_ command: NVMeCommand, _ data: Bytes, slot: Int) {
        guard command.fabricsType == .connect, !isConnecting else { return complete(slot, .sequenceError) }
        isConnecting = true
        // The command gets no answer if its connection ends first.
        budget.release(exchange(&slots[slot].heldBytes, with: 0))
        do { newRequest = try ConnectRequest(command, data, slot: slot) } catch { refuse(slot, error) }
    }

    // MARK: Commands

    private var hasCapacity: Bool {
        !isSocketFull && output.byteCount < Limits.replyBytes
            && (activeBytes < Limits.ownBytes || (activeBytes < Limits.bytesInFlight && budget.hasCapacity))
    }

    private func handle(_ pdu: PDU, _ input: inout UnsafeRawBufferPointer) throws(TransportError) {
        switch pdu {
        case .initialize(let digests): output.initialize(digests: digests)
        case .terminate: end()
        case .command(let command, let count):
            let slot = try allocateSlot(Slot(command: command, heldBytes: count))
            if count == 0 { return submit(slot, .empty) }
            budget.hold(count)
            if input.count >= count, !reader.digests.contains(.dataDigest) {
                return submit(slot, Bytes(copying: input.take(count)))
            }
            incoming = IncomingData(slot: slot, count: count)
            try incoming?.beginPDU(offset: 0, count: count, isLast: true, reader.digests)
        case .data(let header):
            guard let data = requested.first(where: { $0.slot == header.tag }) else { throw .invalidField(offset: 10) }
            guard slots[data.slot].command.id == header.commandID else { throw .invalidField(offset: 8) }
            try data.beginPDU(offset: header.offset, count: header.count, isLast: header.isLast, reader.digests)
            incoming = data
        }
    }

    private func allocateSlot(_ slot: Slot) throws(TransportError) -> Int {
        head = head + 1 == entries ? 0 : head + 1
        if let index = free.popLast() {
            slots[index] = slot
            return index
        }
        guard slots.count < NVMeLimits.queueEntries else { throw .sequence }
        slots.append(slot)
        return slots.count - 1
    }

    private func finishPDU(of data: IncomingData) {
        guard data.isAtEndOfPDU else { return }
        incoming = nil
        guard let whole = data.whole else { return }
        guard let index = requested.firstIndex(where: { $0 === data }) else {
            return submit(data.slot, data.isDamaged ? nil : whole)
        }
        requested.remove(at: index)
        if data.isDamaged { reject(data.slot, .damagedInTransit) } else { execute(data.slot, whole) }
    }

    private func submit(_ slot: Int, _ capsule: Bytes?) {
        if waiting.isEmpty, hasCapacity { begin(slot, capsule) } else { waiting.append((slot, capsule)) }
    }

    private func begin(_ slot: Int, _ capsule: Bytes?) {
        let command = slots[slot].command
        guard let capsule else { return reject(slot, .damagedInTransit) }
        if let refusal = command.refusal(capsuleBytes: capsule.count) { return reject(slot, refusal) }
        // Admin commands need no data beyond their capsules, and must never wait for memory.
        let count = id == 0 ? 0 : command.dataBytes
        slots[slot].activeBytes = count
        activeBytes += count
        guard capsule.isEmpty else {
            let start = Int(command.dataOffset)
            return execute(slot, capsule[start..<start + command.dataBytes])
        }
        slots[slot].heldBytes = count
        budget.hold(count)
        guard command.sendsData, count > 0 else { return execute(slot, capsule) }
        requested.append(IncomingData(slot: slot, count: count))
        output.requestData(of: command, tag: slot)
    }

    private func execute(_ slot: Int, _ data: Bytes) {
        assert(!isEnded && !slots[slot].isExecuting, "a command is executed twice, or after the end")
        let command = slots[slot].command
        slots[slot].isExecuting = true
        guard let commands else { return connect(command, data, slot: slot) }
        do { try commands.execute(command, data, slot: slot) } catch { complete(slot, error) }
    }

    private func reject(_ slot: Int, _ status: Status) {
        slots[slot].isExecuting = true
        complete(slot, status)
    }

    // MARK: Completions

    func complete(_ slot: Int, _ status: Status = .success, result: UInt64 = 0) {
        if !isEnded { respond(slot, status, result: result) }
        release(slot)
    }

    func complete(_ slot: Int, data: Bytes) {
        guard beginData(slot, count: data.count) else { return release(slot) }
        output.append(data)
        endData(slot)
    }

    func complete(_ slot: Int, parts: [ReadPart]) {
        guard beginData(slot, count: parts.reduce(0) { $0 + $1.count }) else { return release(slot) }
        for part in parts {
            switch part {
            case .data(let data): output.append(data)
            case .zeroes(let count): output.append(Self.zeroes[0..<count])
            }
        }
        endData(slot)
    }

    func completeWithZeroes(_ slot: Int) { complete(slot, data: Self.zeroes[0..<slots[slot].command.dataBytes]) }

    private func beginData(_ slot: Int, count: Int) -> Bool {
        let command = slots[slot].command
        precondition(count == command.dataBytes, "\(count) bytes answer a command for \(command.dataBytes)")
        guard !isEnded else { return false }
        // The data stays in memory until the socket has it, so the command's charge passes to the output.
        let held = exchange(&slots[slot].heldBytes, with: 0)
        if held < count { budget.hold(count - held) }
        unsentBytes += count
        output.beginData(of: command.id, count: count, impliesSuccess: !hasFlowControl)
        return true
    }

    private func endData(_ slot: Int) {
        output.endData()
        if hasFlowControl { respond(slot, .success, result: 0) }
        release(slot)
    }

    private func respond(_ slot: Int, _ status: Status, result: UInt64) {
        output.respond(
            to: slots[slot].command.id, status, result: result, queue: id, head: hasFlowControl ? UInt16(head) : .max)
    }

    private func release(_ slot: Int) {
        precondition(slots[slot].isExecuting, "a command was answered twice")
        slots[slot].isExecuting = false
        budget.release(exchange(&slots[slot].heldBytes, with: 0))
        activeBytes -= slots[slot].activeBytes
        free.append(slot)
        signal()
    }

    private func releaseUnsentBytes() { budget.release(exchange(&unsentBytes, with: 0)) }

    private func signal() {
        guard !isTurnDue else { return }
        isTurnDue = true
        requestTurn()
    }
}

extension QueuePair: InvariantChecking {
    var executingCount: Int { slots.count(where: \.isExecuting) }

    package func checkInvariants() {
        assert(!isConnecting || commands == nil, "a connected queue connects again")
        assert(free.allSatisfy { !slots[$0].isExecuting && slots[$0].heldBytes == 0 }, "a free slot is in use")
        assert(free.reduce(activeBytes) { $0 + slots[$1].activeBytes } == slots.reduce(0) { $0 + $1.activeBytes })
        let capsules = incoming == nil || requested.contains { $0 === incoming } ? 0 : 1
        let unstarted = capsules + waiting.count + requested.count
        if isEnded {
            assert(unstarted == 0 && commands == nil, "an ended queue would begin a command")
        } else {
            assert(free.count + unstarted + executingCount == slots.count, "queue \(id) has lost a command")
        }
    }
}
