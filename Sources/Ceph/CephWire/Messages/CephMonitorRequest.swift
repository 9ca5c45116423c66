import Wire

/// A client's request to a monitor.
public enum CephMonitorRequest: Sendable {
    /// A subscription. The client gets the current value, and every change unless `isOnce`.
    public struct Subscription: Hashable, Sendable {
        public var name: String
        /// The first version that the client does not have.
        public var start: UInt64
        public var isOnce: Bool

        public init(_ name: String, start: UInt64, isOnce: Bool) {
            (self.name, self.start, self.isOnce) = (name, start, isOnce)
        }
    }

    /// A pool operation that has its own message type instead of a command.
    public struct PoolChange: Hashable, Sendable {
        public enum Action: UInt32, Sendable {
            case create = 1
            case delete = 2
            case createSnap = 0x21
            case deleteSnap = 0x22
        }

        /// Nil for an unknown action.
        public var action: Action?
        public var pool: PoolID
        public var snap: SnapID
        /// The name of a new pool.
        public var name: Name
        /// The ID of the new pool's CRUSH rule; nil for the default.
        public var rule: Int32?

        public init(_ action: Action?, pool: PoolID, snap: SnapID = .none, name: Name = "") {
            (self.action, self.pool, self.snap, self.name) = (action, pool, snap, name)
        }
    }

    /// Asks whether the monitor is alive, and for its status.
    case ping
    case getMonitorMap
    case subscribe([Subscription])
    /// Asks for the newest version of a map.
    case getVersion(of: String, handle: UInt64)
    case getSpace(of: PoolID?)
    case getPoolStatistics(of: [Name])
    case changePool(PoolChange)
    /// JSON, and an input file. `isReported` means that this particular monitor must answer, as with `ceph tell mon.a`.
    case command(String, input: Bytes, isReported: Bool = false)
    /// A message type that is ignored.
    case unknown(UInt16)

    public init(_ message: CephMessage) throws(WireError) {
        var reader = ByteReader(message.front)
        switch CephMessage.Kind(rawValue: message.kind) {
        case .ping: self = .ping
        case .getMonitorMap: self = .getMonitorMap
        case .subscribe:
            self = .subscribe(
                try reader.readArray(atMost: CephLimits.maxSubscriptions) { r throws(WireError) in
                    let name = try r.readString(atMost: CephLimits.maxNameBytes)
                    return Subscription(name, start: try r.readU64(), isOnce: try r.readU8() & 1 == 1)
                })
        case .getVersion:
            let handle = try reader.readU64()
            self = .getVersion(of: try reader.readString(atMost: CephLimits.maxNameBytes), handle: handle)
        case .getSpace:
            try reader.skipPaxosHeader()
            let pool = try reader.remaining > 0 ? reader.readOptional { r throws(WireError) in try r.readI64() } : nil
            self = .getSpace(of: pool.map { PoolID($0) })
        case .getPoolStatistics:
            try reader.skipPaxosHeader()
            self = .getPoolStatistics(
                of: try reader.readArray(atMost: CephLimits.maxListEntries) { r throws(WireError) in
                    try r.readName(atMost: CephLimits.maxNameBytes)
                })
        case .poolChange:
            try reader.skipPaxosHeader()
            let pool = PoolID(Int64(try reader.readU32()))
            let action = PoolChange.Action(rawValue: try reader.readU32())
            _ = try reader.readU64()
            let snap = SnapID(try reader.readU64())
            let name = try reader.readName(atMost: CephLimits.maxNameBytes)
            var change = PoolChange(action, pool: pool, snap: snap, name: name)
            if reader.remaining >= 3 {
                _ = try reader.readU8()
                let rule = Int16(bitPattern: try reader.readU16())
                if rule >= 0 { change.rule = Int32(rule) }
            }
            self = .changePool(change)
        case .command:
            try reader.skipPaxosHeader()
            let words = try reader.readArray(atMost: 64) { r throws(WireError) in
                try r.readString(atMost: CephLimits.maxCommandBytes)
            }
            self = .command(words.joined(), input: message.data.joined)
        case .managerCommand:
            self = .command(try CephManager.command(message), input: message.data.joined, isReported: true)
        default: self = .unknown(message.kind)
        }
    }
}

extension ByteReader {
    /// Skips the prefix of monitor requests: legacy Paxos fields, and the cluster's ID.
    fileprivate mutating func skipPaxosHeader() throws(WireError) { _ = try readRaw(18 + 16) }
}

/// The messages from monitors to Ceph's clients.
public enum CephMonitorReply {
    /// The reply to a ping, with the monitor's status.
    public static func ping(_ json: Bytes) -> CephMessage {
        CephMessage(.ping, front: .encoding { $0.writeBytes(json) })
    }

    public static func monitorMap(_ map: CephMonitorMap, tid: UInt64 = 0) -> CephMessage {
        CephMessage(.monitorMap, tid: tid, front: .encoding { $0.writeBytes(map.encoded) })
    }

    /// The newest map. A client that has missed earlier epochs resends all its requests.
    public static func osdMap(_ encoded: Bytes, epoch: Epoch, of cluster: UniqueID) -> CephMessage {
        let front = Bytes.encoding(capacity: encoded.count + 64) { w in
            w.writeCeph(cluster)
            w.writeU32(0)
            w.writeU32(1)
            w.writeU32(epoch.rawValue)
            w.writeBytes(encoded)
            w.writeU32(epoch.rawValue)
            w.writeU32(epoch.rawValue)
            w.writeU32(0)
        }
        return CephMessage(.osdMap, version: 4, compatible: 3, front: front)
    }

    /// All settings of a client. For a setting that is no longer listed, the client returns to its own value.
    public static func settings(_ values: [String: String]) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writeArray(values.sorted { $0.key < $1.key }) { w, setting in
                w.writeString(setting.key)
                w.writeString(setting.value)
            }
        }
        return CephMessage(.settings, front: front)
    }

    /// The newest version of a map.
    public static func version(_ newest: UInt64, handle: UInt64, tid: UInt64) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writeU64(handle)
            w.writeU64(newest)
            w.writeU64(1)
        }
        return CephMessage(.version, tid: tid, version: 2, front: front)
    }

    /// The reply to a pool operation: its epoch, and the ID of a new snapshot.
    public static func pool(
        _ errno: Int32, epoch: Epoch, snap: SnapID? = nil, of cluster: UniqueID, tid: UInt64
    ) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writePaxosHeader()
            w.writeCeph(cluster)
            w.writeI32(-errno)
            w.writeU32(epoch.rawValue)
            w.writeOptional(snap) { w, snap in
                w.writeU32(8)
                w.writeU64(snap.rawValue)
            }
        }
        return CephMessage(.poolReply, tid: tid, front: front)
    }

    /// The reply to a command.
    public static func command(
        _ text: String, errno: Int32, message: String, output: Bytes, tid: UInt64
    ) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writePaxosHeader()
            w.writeI32(-errno)
            w.writeString(message)
            w.writeArray([text]) { $0.writeString($1) }
        }
        return CephMessage(.commandReply, tid: tid, front: front, data: Payload(output))
    }

    /// The reply to `statfs`, in KiB.
    public static func space(
        total: UInt64, used: UInt64, free: UInt64, objects: UInt64, of cluster: UniqueID, tid: UInt64
    ) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writeCeph(cluster)
            for value in [1, total, used, free, objects] { w.writeU64(value) }
        }
        return CephMessage(.space, tid: tid, front: front)
    }
}

extension ByteWriter {
    /// Writes the prefix of monitor replies: legacy Paxos fields.
    mutating func writePaxosHeader(version: UInt64 = 0) {
        writeU64(version)
        writeU16(.max)
        writeU64(0)
    }
}
