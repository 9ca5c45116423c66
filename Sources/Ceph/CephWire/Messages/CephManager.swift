import Wire

/// The messages between Ceph's clients and the manager. Commands to a single monitor use the same encoding.
public enum CephManager {
    /// The manager has the address and the port of a monitor, and this nonce.
    public static let nonce: UInt32 = 0x006d_6772
    /// The manager's global ID.
    public static let number: Int64 = 1

    /// The manager map, which a monitor sends to announce the manager's address.
    public static func map(_ name: String, at address: CephAddress, epoch: UInt32) -> CephMessage {
        let front = Bytes.encoding { w in
            w.versioned(11, compatible: 6) { w in
                w.writeU32(epoch)
                CephAddress.encode(address, into: &w)
                w.writeI64(number)
                w.writeBool(true)
                w.writeString(name)
                // Standby managers, modules and services: four empty lists.
                w.writeZeros(4 * 4)
                // The time of activation, the always-on modules, and the features.
                w.writeZeros(8 + 4 + 8)
                w.writeZeros(4 + 4)
            }
        }
        return CephMessage(.managerMap, front: front)
    }

    /// The JSON of a command.
    public static func command(_ message: CephMessage) throws(WireError) -> String {
        var reader = ByteReader(message.front)
        _ = try reader.readRaw(16)
        return try reader.readArray(atMost: 64) { r throws(WireError) in
            try r.readString(atMost: CephLimits.maxCommandBytes)
        }
        .joined()
    }

    /// The reply to a command.
    public static func answer(
        _ errno: Int32, _ text: String, output: Bytes = .empty, tid: UInt64
    ) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writeI32(-errno)
            w.writeString(text)
        }
        return CephMessage(.managerCommandReply, tid: tid, front: front, data: Payload(output))
    }
}
