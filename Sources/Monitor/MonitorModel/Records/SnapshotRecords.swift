import ClusterMap
import Wire

/// The namespace in which each snapshot of a pool was taken. A client that may write only to one namespace must not
/// remove snapshots of another, because that would take the data from the images there.
///
/// Snapshots with neighbouring IDs share a record, so that a change stores little however many there are. Snapshots of
/// clients that did not name a namespace are in no record.
struct SnapshotNamespaces {
    private var snapshots: [Name: SnapIntervals] = [:]

    private static let snapshotIDsPerRecord: UInt64 = 256

    static func key(_ snap: SnapID, of pool: PoolID) -> Bytes {
        Bytes("snapshots/\(pool)/\(snap.rawValue / snapshotIDsPerRecord)")
    }

    init() {}

    init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        let locations = try reader.versioned("snapshots", supported: 1) { r, _ throws(WireError) in
            try r.readArray(atMost: Int(Self.snapshotIDsPerRecord)) { r throws(WireError) in
                (Name(try r.readString(atMost: MapLimits.name)), try SnapIntervals(from: &r))
            }
        }
        for (namespace, snaps) in locations { snapshots[namespace] = snaps }
    }

    var encoded: Bytes? {
        if snapshots.isEmpty { return nil }
        return .encoding { writer in
            writer.versioned(1) { w in
                w.writeArray(snapshots.sorted { $0.key.text < $1.key.text }) { w, location in
                    w.writeString(location.key.text)
                    location.value.encode(into: &w)
                }
            }
        }
    }

    subscript(snap: SnapID) -> Name? {
        get { snapshots.first { $0.value.contains(snap) }?.key }
        set {
            if let before = self[snap] {
                snapshots[before]?.remove(snap)
                if snapshots[before]?.isEmpty == true { snapshots[before] = nil }
            }
            if let newValue { snapshots[newValue, default: SnapIntervals()].insert(snap) }
        }
    }
}

extension MonitorRecords {
    fileprivate func snapshotNamespaces(around snap: SnapID, of pool: PoolID) -> SnapshotNamespaces {
        self[SnapshotNamespaces.key(snap, of: pool)].flatMap { try? SnapshotNamespaces(decoding: $0) }
            ?? SnapshotNamespaces()
    }

    /// The namespace in which a snapshot was taken; nil if it is not known.
    package func namespace(of snap: SnapID, in pool: PoolID) -> Name? {
        snapshotNamespaces(around: snap, of: pool)[snap]
    }
}

extension MapDraft {
    /// Records the namespace of a snapshot, or removes the entry if `namespace` is nil. A namespace that does not fit
    /// into the records is not stored.
    package mutating func setNamespace(_ snap: SnapID, of pool: PoolID, in namespace: Name?) {
        let isNoted = (namespace?.utf8.count ?? 0) <= MapLimits.name && records.count < MonitorBounds.records / 2
        var locations = records.snapshotNamespaces(around: snap, of: pool)
        let before = locations[snap]
        locations[snap] = isNoted ? namespace : nil
        if locations[snap] != before { setRecord(SnapshotNamespaces.key(snap, of: pool), to: locations.encoded) }
    }

    /// Removes all records of a pool.
    mutating func forgetSnapshots(of pool: PoolID) {
        let prefix = Bytes("snapshots/\(pool)/")
        for (block, _) in records.withPrefix(prefix) { setRecord(Bytes("snapshots/\(pool)/\(String(block))"), to: nil) }
    }
}
