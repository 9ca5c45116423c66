import ClusterMap
import SimulatedLinux

/// A host's connection of NVMe over TCP, without digests and TLS.
final class NVMeQueue {
    struct Command {
        var entry = [UInt8](zeros: 64)
        var data: [UInt8]
        var readLength: Int

        /// The words begin with the tenth. A fabrics command has its type in place of the namespace.
        init(_ opcode: UInt8, namespace: Int = 0, _ words: [Int] = [], data: [UInt8] = [], reads readLength: Int = 0) {
            (self.data, self.readLength) = (data, readLength)
            (entry[0], entry[1], entry[39]) = (opcode, 0x40, isInCapsule ? 0x01 : 0x5a)
            entry.set(4, little: namespace, 4)
            entry.set(32, little: data.count + readLength, 4)
            for (index, word) in words.enumerated() { entry.set(40 + 4 * index, little: word, 4) }
        }

        var isInCapsule: Bool { (1...8192).contains(data.count) }
    }

    struct Completion {
        /// With the type in the bits from 8, and 0x4000 for "do not retry".
        var status = 0
        var result = 0
        var data: [UInt8]
    }

    private let socket: TCPSocket
    private var isClosed = false
    private var isInitializing = false
    private var mostDataBytes = 0
    private var lastID = 0
    private var pending: [Int: (command: Command, completion: Completion, done: (Completion) -> Void)] = [:]
    private let onOpen: () -> Void
    private let onEnd: () -> Void

    /// `onEnd` is not called after `close`.
    init(to gateway: Endpoint, from stack: NetworkStack, onOpen: @escaping () -> Void, onEnd: @escaping () -> Void) {
        (socket, self.onOpen, self.onEnd) = (TCPSocket(connectingTo: gateway, from: stack), onOpen, onEnd)
        socket.onChange = { [self] in readInput() }
    }

    var flow: UInt16? { socket.flow }

    func execute(_ command: Command, then done: @escaping (Completion) -> Void) {
        repeat { lastID = (lastID + 1) & 0xfff } while pending[lastID] != nil
        var entry = command.entry
        entry.set(2, little: lastID, 2)
        pending[lastID] = (command, Completion(data: [UInt8](zeros: command.readLength)), done)
        send(type: 4, entry, command.isInCapsule ? command.data : [])
    }

    func close() {
        (isClosed, pending) = (true, [:])
        socket.close()
    }

    private func send(type: UInt8, flags: UInt8 = 0, _ fields: [UInt8], _ data: [UInt8] = []) {
        let size = 8 + fields.count
        var header = [type, flags, UInt8(size), data.isEmpty ? 0 : UInt8(size), 0, 0, 0, 0]
        header.set(4, little: size + data.count, 4)
        socket.send(header + fields + data)
    }

    private func readInput() {
        if !isInitializing, case .open = socket.state {
            isInitializing = true
            send(type: 0, [UInt8](zeros: 120))
        }
        while !isClosed, socket.readableBytes >= 8, case let length = socket.withInput({ $0.little(4, 4) }),
            socket.readableBytes >= length
        {
            let action = socket.withInput(parse)
            socket.consume(length)
            action()
        }
        switch socket.state {
        case .ended where !isClosed, .failed where !isClosed: onEnd()
        default: break
        }
    }

    private func parse(_ pdu: UnsafeRawBufferPointer) -> () -> Void {
        switch pdu[0] {
        case 1:
            mostDataBytes = pdu.little(12, 4)
            return onOpen
        case 5:
            pending[pdu.little(20, 2)]?.completion.status = pdu.little(22, 2) >> 1
            pending[pdu.little(20, 2)]?.completion.result = pdu.little(8, 4)
            return complete(pdu.little(20, 2))
        case 7:
            pending[pdu.little(8, 2)]?.completion.data.set(pdu.little(12, 4), pdu.part(Int(pdu[3]), pdu.little(16, 4)))
            return pdu[1] & 8 != 0 ? complete(pdu.little(8, 2)) : {}
        case 9:
            let (id, tag, first, end) = (
                pdu.little(8, 2), pdu.little(10, 2), pdu.little(12, 4), pdu.little(12, 4) + pdu.little(16, 4)
            )
            for start in stride(from: first, to: end, by: mostDataBytes) {
                var fields = [UInt8](zeros: 16)
                let count = min(mostDataBytes, end - start)
                for (offset, value, size) in [(0, id, 2), (2, tag, 2), (4, start, 4), (8, count, 4)] {
                    fields.set(offset, little: value, size)
                }
                send(
                    type: 6, flags: start + count == end ? 4 : 0, fields,
                    Array(pending[id]?.command.data[start..<start + count] ?? []))
            }
            return {}
        default: preconditionFailure("an NVMe host has got a PDU of type \(pdu[0])")
        }
    }

    private func complete(_ id: Int) -> () -> Void {
        guard let (_, completion, done) = pending.removeValue(forKey: id) else {
            preconditionFailure("an NVMe host has got a completion for no command")
        }
        return { done(completion) }
    }
}
