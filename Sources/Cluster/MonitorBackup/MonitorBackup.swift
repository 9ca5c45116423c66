import ClusterMap
import SecureTransport
import Wire

/// The state of the monitors in one epoch: the map, and their records, which have all keys.
///
/// A file is the text `nacremon`, a u8 version, a nonce of 12 bytes, and the state, sealed with AES-256-GCM. The tag
/// also covers the text and the version.
package struct MonitorBackup: Sendable {
    /// The monitor command that returns a file. Its input is the key.
    package static let command = "auth backup"

    private static let magic = Bytes("nacremon")
    private static let header = Bytes(magic.array + [1])

    /// When the backup was made, in seconds since 1970.
    package let seconds: UInt64
    package let map: OSDMap
    package let records: [Bytes: Bytes]

    package init(seconds: UInt64, map: OSDMap, records: [Bytes: Bytes]) {
        (self.seconds, self.map, self.records) = (seconds, map, records)
    }

    /// `key` has `AESGCM.keySize` bytes. `random` returns that many unpredictable bytes.
    package func sealed(with key: Bytes, random: (Int) -> Bytes) -> Bytes {
        let plain = Bytes.encoding(capacity: 1 << 16) { writer in
            writer.writeU64(seconds)
            map.encode(into: &writer)
            writer.writeArray(records.sorted { $0.key < $1.key }) { w, record in
                w.writeBytes(record.key)
                w.writeBytes(record.value)
            }
        }
        let nonce = random(AESGCM.nonceSize)
        return .encoding(capacity: plain.count + 64) { writer in
            writer.writeRaw(Self.header)
            writer.writeRaw(nonce)
            writer.writeRaw(AESGCM.seal(plain, header: Self.header, key: key, nonce: nonce))
        }
    }

    /// True for the bytes of any backup, whatever its key and its version.
    package static func isBackup(_ file: Bytes) -> Bool { file.count >= magic.count && file[0..<magic.count] == magic }

    package init(opening file: Bytes, with key: Bytes) throws(WireError) {
        let start = Self.header.count + AESGCM.nonceSize
        guard file.count >= start, Self.isBackup(file) else { throw WireError("it is not a backup of the monitors") }
        guard file[0..<Self.header.count] == Self.header else {
            throw WireError("a newer release has written it: install that release")
        }
        let nonce = file[Self.header.count..<start]
        guard let plain = AESGCM.open(file[start..<file.count], header: Self.header, key: key, nonce: nonce) else {
            throw WireError("it has another key, or is damaged")
        }
        var reader = ByteReader(plain)
        let (seconds, map) = (try reader.readU64(), try OSDMap(from: &reader))
        let records = try reader.readArray(atMost: reader.remaining) { r throws(WireError) in
            (try r.readBytes(atMost: r.remaining), try r.readBytes(atMost: r.remaining))
        }
        self.init(seconds: seconds, map: map, records: Dictionary(records) { $1 })
    }
}
