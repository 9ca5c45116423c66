import ClusterMap
import Protocol
import Storage
import Wire

/// Checks that the snapshot data in a PG's copy is consistent: heads and their clones, the index, and deleted
/// snapshots.
package enum VersionCheck {
    /// The inconsistencies in a copy at rest; empty for a correct one.
    ///
    /// - Parameters:
    ///   - attributes: of every object.
    ///   - keys: all of the PG.
    ///   - trimmed: snapshots of which nothing may be left.
    package static func problems(
        attributes: [ObjectID: [Name: Bytes]], keys: [KeyValue], trimmed: SnapIntervals
    ) -> [String] {
        var problems: [String] = []
        var expected: Set<Bytes> = []
        for (object, attributes) in attributes.sorted(by: { $0.key < $1.key }) {
            do {
                if object.snap == .head {
                    problems += try checkHead(object, attributes)
                } else {
                    let record = try CloneRecord(decoding: attributes["snapset"] ?? .empty)
                    problems += checkClone(object, record, trimmed)
                    for snap in record.snaps { expected.insert(PGKeys.snapIndexKey(snap, object)) }
                }
            } catch {
                problems.append("\(object): its snap set cannot be read: \(error)")
            }
        }
        problems += checkSets(attributes)
        let index = Set(keys.lazy.map(\.key).filter { $0 >= PGKeys.snapsStart && $0 < PGKeys.snapsEnd })
        if index != expected {
            problems.append("the index has \(index.count) keys, the clones are for \(expected.count) snapshots")
        }
        return problems
    }

    private static func flags(_ attributes: [Name: Bytes]) throws(WireError) -> ObjectFlags {
        try ObjectInfo(decoding: attributes[ObjectInfo.attribute] ?? .empty).flags
    }

    private static func checkHead(_ head: ObjectID, _ attributes: [Name: Bytes]) throws(WireError) -> [String] {
        let flags = try flags(attributes)
        let set = try attributes["snapset"].map { value throws(WireError) in try SnapSet(decoding: value) }
        var problems: [String] = []
        if (set != nil) != flags.contains(.hasSnapshots) { problems.append("\(head): its flags are \(flags)") }
        if let set, let newest = set.clones.last, newest > set.sequence {
            problems.append("\(head): clone \(newest) after \(set.sequence)")
        }
        if flags.contains(.isWhiteout), set?.clones.isEmpty != false {
            problems.append("\(head) is a whiteout without clones")
        }
        return problems
    }

    private static func checkClone(_ clone: ObjectID, _ record: CloneRecord, _ trimmed: SnapIntervals) -> [String] {
        var problems: [String] = []
        if record.snaps.isEmpty || record.snaps.contains(where: { $0 > clone.snap }) {
            problems.append("\(clone) stands for \(record.snaps)")
        }
        for snap in record.snaps where trimmed.contains(snap) {
            problems.append("\(clone) is still kept for \(snap), which was removed")
        }
        return problems
    }

    /// Every clone is in its head's set, and every clone of a set exists.
    private static func checkSets(_ attributes: [ObjectID: [Name: Bytes]]) -> [String] {
        var named: Set<ObjectID> = []
        for (object, attributes) in attributes where object.snap == .head {
            guard let value = attributes["snapset"], let set = try? SnapSet(decoding: value) else { continue }
            named.formUnion(set.clones.map { object.at($0) })
        }
        let clones = Set(attributes.keys.filter { $0.snap != .head })
        return named.symmetricDifference(clones).sorted().map { clone in
            clones.contains(clone) ? "\(clone): its head does not list it" : "\(clone) is not there"
        }
    }
}
