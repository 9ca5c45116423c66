import CephWire
import Protocol
import Storage
import Wire

/// The output of a Ceph client's operation, and its format.
struct CephOutput {
    /// How the output of a step is translated.
    enum Format {
        /// The operation has no output.
        case none
        /// Both protocols use the same encoding.
        case unchanged
        /// A successful comparison returns 1.
        case holds
        /// A sparse read that returns no extents.
        case noExtents
        case status
        case omapKeys
        case watchers
        case snaps
        /// A notify with this cookie.
        case notifyReply(UInt64)
    }

    /// The operation's steps. The last step produces the output.
    let steps: Range<Int>
    let format: Format
    /// Whether the request continues if the operation fails.
    let isOptional: Bool

    /// The result of the operation and its output, from the outputs of all steps up to its last.
    func outcome(_ outputs: [Bytes], by names: CephClientIDs) throws(WireError) -> (result: Int32, output: Bytes) {
        let (errno, output) = lastStepOutcome(outputs)
        return errno == 0 ? (success, try translateNotifyReply(output, by: names)) : (-errno, .empty)
    }

    /// Only the result code, for a write whose client does not want outputs.
    func result(_ outputs: [Bytes]) -> Int32 {
        let errno = lastStepOutcome(outputs).errno
        return errno == 0 ? success : -errno
    }

    private var success: Int32 { if case .holds = format { 1 } else { 0 } }

    private func lastStepOutcome(_ outputs: [Bytes]) -> (errno: Int32, output: Bytes) {
        guard let last = steps.last, last < outputs.count else { return (0, .empty) }
        return isOptional ? RequestDialect.outcome(of: outputs[last]) : (0, outputs[last])
    }

    private func translateNotifyReply(_ output: Bytes, by names: CephClientIDs) throws(WireError) -> Bytes {
        if case .noExtents = format { return SparseData(extents: [], data: .empty).encoded }
        // The outputs of a resent write are no longer available.
        guard !output.isEmpty else { return .empty }
        switch format {
        case .none, .holds, .notifyReply, .noExtents: return .empty
        case .unchanged: return output
        case .status:
            let status = try ObjectStatus(decoding: output)
            return .encoding(capacity: 16) { w in
                w.writeU64(status.size)
                w.writeCephTime(status.modified)
            }
        case .omapKeys:
            var reader = ByteReader(output)
            let keys = try reader.readArray(atMost: Int(OperationLimits.listing)) { r throws(WireError) in
                let key = try r.readBytes(atMost: StorageLimits.omapKey)
                _ = try r.readBytes(atMost: StorageLimits.omapValue)
                return key
            }
            let isCut = try reader.readBool()
            return .encoding { w in
                w.writeArray(keys) { $0.writeBytes($1) }
                w.writeBool(isCut)
            }
        case .watchers:
            var reader = ByteReader(output)
            let watchers = try reader.readArray(atMost: OperationLimits.watchers) { r throws(WireError) in
                try Watcher(from: &r)
            }
            return Self.encode(watchers, names)
        case .snaps:
            var reader = ByteReader(output)
            return Self.encode(try ObjectSnapshots(from: &reader))
        }
    }

    private static func encode(_ watchers: [Watcher], _ names: CephClientIDs) -> Bytes {
        .encoding { w in
            w.versioned(1) { w in
                w.writeArray(watchers) { w, watcher in
                    let (client, address, cookie) = names.identity(watcher)
                    w.versioned(2) { w in
                        CephEntity(.client, Int64(bitPattern: client)).encode(into: &w)
                        w.writeU64(cookie)
                        w.writeU32(watcher.timeoutMilliseconds / 1000)
                        address.encode(into: &w)
                    }
                }
            }
        }
    }

    /// The head counts as the last version.
    private static func encode(_ versions: ObjectSnapshots) -> Bytes {
        .encoding { w in
            w.versioned(2) { w in
                w.writeU32(UInt32(versions.clones.count + (versions.headSize == nil ? 0 : 1)))
                for clone in versions.clones {
                    encode(clone.id, clone.snaps.reversed(), clone.overlap, size: clone.size, into: &w)
                }
                if let size = versions.headSize { encode(.head, [], [], size: size, into: &w) }
                w.writeU64(versions.sequence.rawValue)
            }
        }
    }

    private static func encode(
        _ id: SnapID, _ snaps: [SnapID], _ overlap: [Range<UInt64>], size: UInt64, into writer: inout ByteWriter
    ) {
        writer.versioned(1) { w in
            w.writeU64(id.rawValue)
            w.writeArray(snaps) { $0.writeU64($1.rawValue) }
            w.writeArray(overlap) { w, range in
                w.writeU64(range.lowerBound)
                w.writeU64(range.upperBound - range.lowerBound)
            }
            w.writeU64(size)
        }
    }
}

/// Identifies watchers as Ceph clients do: by their global IDs. Native clients have no global ID, and are shown by
/// their instance IDs.
struct CephClientIDs {
    /// The global IDs of connected clients, by instance.
    fileprivate(set) var numbers: [UInt64: UInt64] = [:]

    mutating func add(_ client: UInt64, _ run: UInt64) { numbers[run] = client }

    mutating func remove(_ run: UInt64) { numbers[run] = nil }

    /// True for a connected Ceph client.
    func isKnown(_ run: UInt64) -> Bool { numbers[run] != nil }

    /// The ID that Ceph clients see for an instance.
    func globalID(of run: UInt64) -> UInt64 { numbers[run] ?? run }

    /// The instance's original cookie for the stored `originalCookie`.
    func originalCookie(_ cookie: UInt64, of run: UInt64) -> UInt64 {
        numbers[run] == nil ? cookie : CephCookie.convert(cookie, of: run)
    }

    /// Describes a watcher, which may have disconnected. A Ceph client's identity is encoded in the watcher's name.
    func identity(_ watcher: Watcher) -> (client: UInt64, address: CephAddress, cookie: UInt64) {
        guard let (number, address) = CephInstance.client(named: watcher.name),
            CephInstance.number(of: address) == watcher.client
        else { return (watcher.client, CephInstance.address(ofNativeClient: watcher.client), watcher.cookie) }
        return (number, address, CephCookie.convert(watcher.cookie, of: watcher.client))
    }
}
