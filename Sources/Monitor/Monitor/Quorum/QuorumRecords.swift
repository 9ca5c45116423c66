import ClusterMap
import Consensus
import KeyValueStore
import Wire

/// What a monitor has promised and accepted, stored next to the log of maps.
///
/// | key | value |
/// |---|---|
/// | `q/me` | CRC-32C, u32 the monitor's number, u8 1 for one that started by joining others |
/// | `q/promised` | CRC-32C, the ballot |
/// | `q/accepted` | CRC-32C, the entry that is accepted for the epoch after the newest; older ones mean nothing |
/// | `q/newer` | CRC-32C, u32 an epoch that others know; exists after a rollback to a time as the only voter |
/// | `q/words` | CRC-32C, what other monitors have promised and accepted at least, by number; releases before 0.2 leave it alone |
///
/// Writes reach the disk in order: an entry is accepted only after the epochs before it are in the log.
struct QuorumRecords {
    /// The monitor's ID.
    let me: MemberID
    /// The consensus state at startup.
    let state: ConsensusState
    /// The newest epoch that others were found to know.
    let newer: Epoch

    /// Reads the records of a store, and creates missing ones: `number` becomes the monitor's ID if it has none. With
    /// `isJoining`, the monitor has no vote before a map gives it one.
    init(_ log: MapLog, _ map: OSDMap, number: UInt32, isJoining: Bool) throws(MapLogError) {
        let found = try Self.storedIdentity(in: log.store)
        let (id, isJoining) = found ?? (MemberID(max(1, number)), isJoining)
        if found == nil {
            var batch = KeyBatchWriter()
            Self.putIdentity(id, isJoining: isJoining, into: &batch)
            do throws(KeyValueError) { try log.store.write([batch.finish()], .durable) } catch {
                throw MapLogError(error.description)
            }
        }
        me = id
        var state = ConsensusState(
            committed: log.last,
            members: Members(map.monitors) ?? (isJoining ? nil : Members(alone: id)))
        state.promised =
            try Self.read(Key.promised, in: log.store) { r throws(WireError) in try Ballot(from: &r) } ?? .none
        state.accepted = try Self.read(Key.accepted, in: log.store) { r throws(WireError) in try Accepted(from: &r) }
        // Accepting an entry implies a promise, which remains valid when the entry is agreed on.
        if let accepted = state.accepted { state.promised = max(state.promised, accepted.ballot) }
        if state.accepted?.epoch != log.last.next { state.accepted = nil }
        let bytes = try Self.read(Key.peerWatermarks, in: log.store) { r throws(WireError) in
            try r.readArray(atMost: ConsensusLimits.members + ConsensusLimits.nonMembers) { r throws(WireError) in
                (MemberID(try r.readU32()), try PromiseWatermark(from: &r))
            }
        }
        state.peerWatermarks = Dictionary(bytes ?? []) { $1 }
        newer = try Self.read(Key.newer, in: log.store) { r throws(WireError) in Epoch(try r.readU32()) } ?? .none
        self.state = state
    }

    /// The monitor's ID, and whether it started by joining others; nil if no ID is stored.
    static func storedIdentity(in store: any KeyValueStore) throws(MapLogError) -> (id: MemberID, isJoining: Bool)? {
        try read(Key.me, in: store) { r throws(WireError) in (MemberID(try r.readU32()), try r.readBool()) }
    }

    static func putIdentity(_ me: MemberID, isJoining: Bool, into batch: inout KeyBatchWriter) {
        batch.put(
            Key.me,
            encodeWithChecksum { writer in
                writer.writeU32(me.rawValue)
                writer.writeBool(isJoining)
            })
    }

    /// Gives the monitor a new identity, which has promised nothing, and has no vote before a map gives it one.
    static func resetIdentity(as me: MemberID) -> MonitorWrite {
        var batch = KeyBatchWriter()
        putIdentity(me, isJoining: true, into: &batch)
        for key in [Key.promised, Key.accepted, Key.peerWatermarks] { batch.remove(key) }
        return MonitorWrite(batch: batch.finish())
    }

    /// Records that others know an epoch.
    static func recordEpoch(newer epoch: Epoch) -> MonitorWrite {
        var batch = KeyBatchWriter()
        batch.put(Key.newer, encodeWithChecksum { $0.writeU32(epoch.rawValue) })
        return MonitorWrite(batch: batch.finish())
    }

    /// Converts a consensus write to a write to the store.
    static func makeStoreWrite(_ write: ConsensusWrite) -> MonitorWrite {
        var batch = KeyBatchWriter()
        if !write.peerWatermarks.isEmpty {
            batch.put(
                Key.peerWatermarks,
                encodeWithChecksum { writer in
                    writer.writeArray(write.peerWatermarks.sorted { $0.key < $1.key }) { w, known in
                        w.writeU32(known.key.rawValue)
                        known.value.encode(into: &w)
                    }
                })
        }
        switch write.record {
        case .promise(let ballot): batch.put(Key.promised, encodeWithChecksum { ballot.encode(into: &$0) })
        case .accept(let accepted): batch.put(Key.accepted, encodeWithChecksum { accepted.encode(into: &$0) })
        }
        return MonitorWrite(batch: batch.finish())
    }

    private static func encodeWithChecksum(_ value: (inout ByteWriter) -> Void) -> Bytes {
        let body = Bytes.encoding(value)
        return Bytes.encoding(capacity: body.count + 4) { writer in
            writer.writeU32(Checksum.crc32c(body))
            writer.writeRaw(body)
        }
    }

    private static func read<Value>(
        _ key: Bytes, in store: any KeyValueStore, _ value: (inout ByteReader) throws(WireError) -> Value
    ) throws(MapLogError) -> Value? {
        let stored: Bytes?
        do throws(KeyValueError) { stored = try store.value(key) } catch { throw MapLogError(error.description) }
        guard let stored else { return nil }
        do throws(WireError) {
            var reader = ByteReader(stored)
            let checksum = try reader.readU32()
            guard Checksum.crc32c(stored[4..<stored.count]) == checksum else {
                throw WireError("its checksum is wrong")
            }
            return try value(&reader)
        } catch {
            throw MapLogError("the monitor's consensus state (\(String(key))) is damaged: \(error)")
        }
    }

    private enum Key {
        static let me = Bytes("q/me")
        static let promised = Bytes("q/promised")
        static let accepted = Bytes("q/accepted")
        static let newer = Bytes("q/newer")
        static let peerWatermarks = Bytes("q/words")
    }
}
