import CephWire
import Wire

/// The file systems that one of Ceph's clients may see, as the maps that it subscribes to.
struct CephFileSystems {
    let all: [FileSystemRecord]
    /// The newest epoch of the cluster.
    let epoch: Epoch
    let cluster: UniqueID

    /// The newest version of a map; nil for a map of another kind.
    func version(of name: String) -> UInt64? {
        if name == "fsmap" || name == "fsmap.user" { return UInt64(epoch.rawValue) }
        guard name == "mdsmap" || name.hasPrefix("mdsmap.") else { return nil }
        // A client that mounts a new file system waits for its first server.
        if let fileSystem = fileSystem(of: name), fileSystem.ranks[0].server == nil { return 0 }
        return metadataMap(name).version
    }

    /// The messages that update a client's map. The client has at least version `known`, which is nil if the client has
    /// no map.
    func updateMessages(of name: String, after known: UInt64?) -> [CephMessage] {
        switch name {
        case "fsmap": [CephMetadataMap.emptyFSMapMessage(epoch: epoch.rawValue)]
        case "fsmap.user": [CephMetadataMap.list(all.map { ($0.id, $0.name) }, epoch: epoch.rawValue)]
        default: version(of: name) == 0 ? [] : metadataMap(name).messages(after: known, of: cluster)
        }
    }

    private func fileSystem(of name: String) -> FileSystemRecord? {
        all.first { name == "mdsmap" || name == "mdsmap.\($0.id)" }
    }

    private func metadataMap(_ name: String) -> CephMetadataMap {
        guard let record = fileSystem(of: name) else { return CephMetadataMap(epoch: epoch.rawValue) }
        var map = CephMetadataMap(epoch: record.epoch)
        (map.name, map.sessionTimeout) = (record.name, record.sessionTimeout)
        (map.metadataPool, map.dataPool) = (PoolID(record.metadataPool), PoolID(record.dataPool))
        map.servers = record.ranks.prefix(record.openRanks).map { rank in
            guard let server = rank.server, let address = CephAddress(server.address, .second) else { return nil }
            return .init(instance: server.instance, name: server.name, address: address, since: rank.since)
        }
        return map
    }
}
