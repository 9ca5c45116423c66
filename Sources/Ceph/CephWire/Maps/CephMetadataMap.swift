import Wire

/// Ceph's `MDSMap`: a file system's pools, and the server of each rank.
package struct CephMetadataMap {
    package struct Server {
        package var instance: UInt64
        package var name: String
        package var address: CephAddress
        /// The epoch in which the server got its rank.
        package var since: UInt32

        package init(instance: UInt64, name: String, address: CephAddress, since: UInt32) {
            (self.instance, self.name, self.address, self.since) = (instance, name, address, since)
        }
    }

    /// The largest size of a file.
    package static let fileSizeLimit: UInt64 = 1 << 44

    package var epoch: UInt32
    package var name: Name = ""
    package var (metadataPool, dataPool) = (PoolID(-1), PoolID(-1))
    /// In seconds.
    package var sessionTimeout: UInt32 = 60
    /// The server of each rank; nil for a failed rank. Clients refuse to mount if there is no server.
    package var servers: [Server?] = []

    private enum State: Int32 {
        case reconnect = 10
        case active = 13
    }

    /// The map for a file system that does not exist.
    package init(epoch: UInt32) { self.epoch = epoch }

    /// The epoch that clients see. It advances by two for each epoch of the monitors.
    package var version: UInt64 { 2 * UInt64(epoch) + 1 }

    /// The map messages for a client that has at least the version `known`. `known` is nil if the client has no map
    /// yet.
    ///
    /// A client keeps its session only if it first sees a new server in the state `reconnect`. The map with that state
    /// has the version of the takeover, so a client that already knows the server ignores it. A mount fails if its
    /// first map shows the state `reconnect`.
    package func messages(after known: UInt64?, of cluster: UniqueID) -> [CephMessage] {
        let starts = servers.map { 2 * UInt64($0?.since ?? 0) }
        let takeovers = Set(starts.filter { $0 > known ?? .max }).sorted().map { version in
            message(version, starts.map { $0 >= version ? .reconnect : .active }, cluster)
        }
        return takeovers + [message(version, servers.map { _ in .active }, cluster)]
    }

    private func message(_ version: UInt64, _ states: [State], _ cluster: UniqueID) -> CephMessage {
        let epoch = UInt32(truncatingIfNeeded: version)
        let front = Bytes.encoding { w in
            w.writeCeph(cluster)
            w.writeU32(epoch)
            w.writeBytes(.encoding { $0.versioned(5, compatible: 4) { encode(epoch, states, into: &$0) } })
        }
        return CephMessage(.metadataMap, front: front)
    }

    private func encode(_ epoch: UInt32, _ states: [State], into w: inout ByteWriter) {
        let live = servers.enumerated().compactMap { rank, server in server.map { (rank: rank, server: $0) } }
        w.writeU32(epoch)
        // The flag that allows snapshots; the last failure; the rank of the root.
        w.writeU32(2)
        w.writeZeros(4 + 4)
        w.writeU32(sessionTimeout)
        w.writeU32(300)
        w.writeU64(Self.fileSizeLimit)
        w.writeU32(UInt32(max(1, servers.count)))
        w.writeArray(live) { w, each in
            w.writeU64(each.server.instance)
            w.versioned(9, compatible: 4) { Self.encode(each.server, each.rank, states[each.rank], into: &$0) }
        }
        w.writeArray(servers.prefix(1)) { w, _ in w.writeI64(dataPool.rawValue) }
        w.writeI64(-1)
        w.writeU16(9)
        w.writeZeros(Self.compatibilityBytes)
        w.writeI64(metadataPool.rawValue)
        // The times of creation and change, and the rank of the table server.
        w.writeZeros(8 + 8 + 4)
        w.writeArray(servers.indices) { $0.writeI32(Int32($1)) }
        w.writeU32(0)
        w.writeArray(live) { w, each in
            w.writeI32(Int32(each.rank))
            w.writeU64(each.server.instance)
        }
        w.writeArray(servers.indices.filter { servers[$0] == nil }) { $0.writeI32(Int32($1)) }
        // Stopped ranks, and the epoch of the last failure.
        w.writeZeros(4 + 4)
        for flag in [true, true, false, !servers.isEmpty] { w.writeBool(flag) }
        w.writeName(name)
        w.writeU32(0)
    }

    private static func encode(_ server: Server, _ rank: Int, _ state: State, into w: inout ByteWriter) {
        w.writeU64(server.instance)
        w.writeString(server.name)
        w.writeI32(Int32(rank))
        w.writeU32(server.since)
        w.writeI32(state.rawValue)
        w.writeU64(1)
        CephAddress.encode(server.address, into: &w)
        w.writeZeros(8)
        w.writeI32(-1)
        w.writeZeros(4 + 4)
        w.writeU64(CephFeatures.all)
        w.writeI64(-1)
        w.writeZeros(1 + 8)
    }

    /// Three empty sets of features.
    private static let compatibilityBytes = 36

    /// `fsmap.user`, in which clients look up a file system by its name. The first one is the default.
    package static func list(_ fileSystems: [(id: Int32, name: Name)], epoch: UInt32) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writeU32(epoch)
            w.versioned(1) { w in
                w.writeU32(epoch)
                w.writeI32(fileSystems.first?.id ?? -1)
                w.writeArray(fileSystems) { w, each in
                    w.versioned(1) { w in
                        w.writeI32(each.id)
                        w.writeName(each.name)
                    }
                }
            }
        }
        return CephMessage(.fileSystemList, front: front)
    }

    /// An empty `fsmap`. Clients need this map only to send commands to a metadata server, and Nacre's servers accept
    /// no such commands.
    package static func emptyFSMapMessage(epoch: UInt32) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writeU32(epoch)
            w.versioned(7, compatible: 6) { w in
                w.writeU32(epoch)
                w.writeU64(1)
                w.writeI32(-1)
                w.writeZeros(compatibilityBytes + 1 + 4 * 4 + 1)
            }
        }
        return CephMessage(.fileSystemMap, front: front)
    }
}
