import NBD
import Wire

/// Encodes PDUs for a host, and keeps them until the socket gets them.
struct PDUWriter: ~Copyable {
    private var batch = OutputBatch()
    private var digests: PDUFlags = []
    /// The digest of the current PDU's data so far.
    private var dataDigest: UInt32 = 0
    private var hasLongData = false
    /// The bytes that `next` has yet to return.
    private(set) var byteCount = 0

    mutating func next() -> Payload? {
        guard byteCount > 0, let payload = batch.next() else { return nil }
        byteCount -= payload.count
        return payload
    }

    mutating func initialize(digests: PDUFlags) {
        let type = PDUType.initializeResponse
        writeHeader(type, [], UInt64(digests.rawValue) << 24 | UInt64(NVMeLimits.transferBytes) << 32, 0)
        batch.writer.writeRaw(Bytes(repeating: 0, count: type.headerBytes - Self.fieldBytes))
        self.digests = digests
    }

    mutating func terminate(_ error: TransportError) {
        let (status, information, _) = error.details
        writeHeader(.controllerTermination, [], UInt64(status) | UInt64(information) << 16, 0)
    }

    /// Asks for all data of a command.
    mutating func requestData(of command: NVMeCommand, tag: Int) {
        writeHeader(
            .readyToTransfer, digests.intersection(.headerDigest), UInt64(command.id) | UInt64(tag) << 16,
            UInt64(command.dataBytes))
    }

    mutating func respond(to id: UInt16, _ status: Status, result: UInt64, queue: UInt16, head: UInt16) {
        let position = UInt64(head) | UInt64(queue) << 16
        let outcome = UInt64(id) << 32 | UInt64(status.rawValue) << 49
        writeHeader(.response, digests.intersection(.headerDigest), result, position | outcome)
    }

    /// Begins the only data PDU of a command. `append` and `endData` complete it.
    mutating func beginData(of id: UInt16, count: Int, impliesSuccess: Bool) {
        // The payload ends only now, so that the response to the earlier command needs no system call of its own.
        if hasLongData, batch.writer.count > 0 { batch.finish() }
        (dataDigest, hasLongData) = (0, count >= Payload.shortestRun)
        let flags = digests.union(.last).union(impliesSuccess ? .success : PDUFlags())
        writeHeader(.controllerData, flags, UInt64(id), UInt64(count), dataBytes: count)
    }

    mutating func append(_ data: Bytes) {
        if digests.contains(.dataDigest) { dataDigest = Checksum.crc32c(data, after: dataDigest) }
        batch.writer.writeRaw(data)
    }

    mutating func endData() {
        if digests.contains(.dataDigest) { batch.writer.writeU32(dataDigest) }
    }

    private static let fieldBytes = 24

    /// Writes the common fields, and two words that depend on the type.
    private mutating func writeHeader(
        _ type: PDUType, _ flags: PDUFlags, _ first: UInt64, _ second: UInt64, dataBytes: Int = 0
    ) {
        let header = type.headerBytes + flags.headerDigestBytes
        let total = header + dataBytes + flags.dataDigestBytes
        let lengths: Int = type.headerBytes << 16 | (dataBytes > 0 ? header : 0) << 24 | total << 32
        let common = UInt64(type.rawValue) | UInt64(flags.rawValue) << 8 | UInt64(lengths)
        batch.reserve()
        withUnsafeBytes(of: (common.littleEndian, first.littleEndian, second.littleEndian)) { fields in
            batch.writer.writeRaw(fields)
            if flags.contains(.headerDigest) { batch.writer.writeU32(Checksum.crc32c(fields)) }
        }
        byteCount += total
    }
}
