import Wire

/// Collects the data of one command, from its capsule or from data PDUs, and checks their digests.
final class IncomingData {
    let slot: Int
    private let total: Int
    private var writer = ByteWriter(capacity: 0)
    /// The part of the data that the current PDU has.
    private var part = 0..<0
    private var digest: UInt32 = 0
    private var missingDigestBytes = 0
    private(set) var isDamaged = false

    init(slot: Int, count: Int) { (self.slot, total) = (slot, count) }

    /// The data that the current PDU still lacks.
    var missingBytes: Int { part.upperBound - writer.count }
    var isAtEndOfPDU: Bool { missingBytes == 0 && missingDigestBytes == 0 }
    /// All data, once it is there.
    var whole: Bytes? { writer.count == total ? writer.written(from: 0) : nil }

    func beginPDU(offset: Int, count: Int, isLast: Bool, _ digests: PDUFlags) throws(TransportError) {
        guard offset == writer.count, offset + count <= total else { throw .dataOutOfRange }
        guard isLast == (offset + count == total) else { throw .invalidField(offset: 1) }
        // Allocated as late as possible, the memory is often still in the processor's cache.
        if offset == 0 { writer = ByteWriter(capacity: total) }
        (part, missingDigestBytes) = (offset..<offset + count, digests.dataDigestBytes)
    }

    func receive(_ input: inout UnsafeRawBufferPointer) {
        writer.writeRaw(input.take(missingBytes))
        for byte in input.take(missingDigestBytes) {
            digest = digest >> 8 | UInt32(byte) << 24
            missingDigestBytes -= 1
            guard missingDigestBytes == 0 else { continue }
            if digest != Checksum.crc32c(writer.written(from: part.lowerBound)) { isDamaged = true }
        }
    }

    func receive(from source: (UnsafeMutableRawBufferPointer) -> Int) { writer.writeRaw(atMost: missingBytes, source) }
}
