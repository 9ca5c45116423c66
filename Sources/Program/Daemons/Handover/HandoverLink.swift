import Glibc
import NBD
import Wire

/// One end of the socket pair between a `ConnectionKeeper` and the gateways. Its methods block.
///
/// The first byte of each message is its kind. A parcel is any number of `part`s with bytes and descriptors, followed by
/// `end`.
package struct HandoverLink: Sendable {
    package struct Parcel: Sendable {
        package var bytes: ByteChain
        package var descriptors: [CInt]

        package init(bytes: ByteChain, descriptors: [CInt]) { (self.bytes, self.descriptors) = (bytes, descriptors) }

        package func closeDescriptors() { for descriptor in descriptors { Glibc.close(descriptor) } }
    }

    package enum Kind: UInt8 {
        case ready = 1
        case request, part, end
    }

    let descriptor: CInt
    private static let partBytes = 32 << 10
    /// How long a gateway waits for the keeper.
    private static let timeoutSeconds = 10

    package static func makePair() -> (gateway: HandoverLink, keeper: HandoverLink)? {
        var ends: [CInt] = [0, 0]
        guard socketpair(AF_UNIX, CInt(SOCK_SEQPACKET.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else {
            return nil
        }
        var timeout = timeval(tv_sec: timeoutSeconds, tv_usec: 0)
        for option in [SO_SNDTIMEO, SO_RCVTIMEO] {
            setsockopt(ends[0], SOL_SOCKET, option, &timeout, socklen_t(MemoryLayout<timeval>.size))
        }
        return (HandoverLink(descriptor: ends[0]), HandoverLink(descriptor: ends[1]))
    }

    package func close() { Glibc.close(descriptor) }

    package func send(_ kind: Kind, _ bytes: Bytes = .empty, _ files: [CInt] = []) -> Bool {
        let message = Bytes.encoding {
            $0.writeU8(kind.rawValue)
            $0.writeRaw(bytes)
        }
        return message.withUnsafeBytes { DescriptorPassing.send($0, files, on: descriptor) }
    }

    /// True if the next message has this kind.
    package func receive(_ kind: Kind) -> Bool {
        var files: [CInt] = []
        return receiveMessage(&files)?.kind == kind
    }

    package func send(_ parcel: Parcel) -> Bool {
        var files = parcel.descriptors[...]
        var part = ByteWriter()
        func sendPart() -> Bool {
            defer {
                part = ByteWriter(capacity: Self.partBytes)
                files = files.dropFirst(DescriptorPassing.limit)
            }
            return send(.part, part.written(from: 0), Array(files.prefix(DescriptorPassing.limit)))
        }
        for var bytes in parcel.bytes.parts {
            while !bytes.isEmpty {
                let count = min(bytes.count, Self.partBytes - part.count)
                part.writeRaw(bytes[0..<count])
                bytes = bytes[count..<bytes.count]
                guard part.count < Self.partBytes || sendPart() else { return false }
            }
        }
        while part.count > 0 || !files.isEmpty { guard sendPart() else { return false } }
        return send(.end)
    }

    /// Nil unless a whole parcel arrives.
    package func receiveParcel() -> Parcel? {
        var files: [CInt] = []
        var message = receiveMessage(&files)
        // A buffer that grows needs twice its size.
        var bytes = ByteWriter(capacity: HandedState.encodedCount(beginningWith: message?.bytes ?? .empty))
        while let part = message, part.kind == .part {
            bytes.writeRaw(part.bytes)
            message = receiveMessage(&files)
        }
        let parcel = Parcel(bytes: ByteChain(bytes.finish()), descriptors: files)
        if message?.kind == .end { return parcel }
        parcel.closeDescriptors()
        return nil
    }

    private func receiveMessage(_ files: inout [CInt]) -> (kind: Kind, bytes: Bytes)? {
        var count = 0
        let message = Bytes(count: 1 + Self.partBytes) {
            count = DescriptorPassing.receive(into: $0, &files, on: descriptor)
        }
        guard count > 0, let kind = Kind(rawValue: message[0]) else { return nil }
        return (kind, message[1..<count])
    }
}
