import Protocol
import Wire

/// The reply to an object request as a client decodes it, for tests and the simulation.
package struct CephReadReply: Sendable {
    package let tid: UInt64
    /// Which attempt is answered.
    package let attempt: Int32
    package let result: Int32
    package let outputs: [Bytes]
    /// The result of each operation.
    package let results: [Int32]
    /// The object's version.
    package let version: Version

    package init(_ message: CephMessage) throws(WireError) {
        tid = message.tid
        var reader = ByteReader(message.front)
        _ = try reader.readBytes(atMost: CephLimits.maxNameBytes)
        // The PG and the flags.
        _ = try reader.readRaw(17 + 8)
        result = try reader.readI32()
        // A version and the epoch.
        _ = try reader.readRaw(12 + 4)
        let counts = try reader.readArray(atMost: CephLimits.maxOperations) { r throws(WireError) in
            _ = try r.readRaw(34)
            return Int(try r.readU32())
        }
        attempt = try reader.readI32()
        var results: [Int32] = []
        for _ in counts { results.append(try reader.readI32()) }
        self.results = results
        let counter = try reader.readU64()
        version = Version(epoch: Epoch(try reader.readU32()), counter: counter)
        var (data, outputs) = (ByteReader(message.data.joined), [Bytes]())
        for count in counts { outputs.append(try data.readRaw(count)) }
        guard data.remaining == 0 else { throw WireError("\(data.remaining) bytes belong to no operation") }
        self.outputs = outputs
    }
}
