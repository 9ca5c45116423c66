import Wire

/// An OSD's report that a peer has failed. In `failureWithdrawn`, it identifies the report to withdraw.
public struct OSDFailure: Hashable, Sendable {
    /// The reporter's reason.
    public enum Evidence: Hashable, Sendable {
        /// Its endpoint refuses connections. The OSD may be alive, behind a firewall or another machine with its address.
        case refused
        /// No heartbeat was answered for this many milliseconds. The OSD may be alive, so another OSD must report it
        /// too.
        case silent(milliseconds: UInt32)
    }

    /// The reporting OSD.
    public var reporter: OSDID
    /// The OSD that is gone.
    public var target: OSDID
    /// The incarnation of the target that was lost. The report does not apply to a later one.
    public var incarnation: UInt64
    public var evidence: Evidence
    /// With `.silent`: not even the kernel of the target's host answers. Needs `ClusterFeature.deadHostDetection`.
    public var isHostSilent = false

    /// The bit of the encoded silence that stands for `isHostSilent`.
    private static let hostBit: UInt32 = 1 << 31

    public init(reporter: OSDID, target: OSDID, incarnation: UInt64, evidence: Evidence = .refused) {
        self.reporter = reporter
        self.target = target
        self.incarnation = incarnation
        self.evidence = evidence
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        reporter = OSDID(try reader.readI32())
        target = OSDID(try reader.readI32())
        incarnation = try reader.readU64()
        let silence = try reader.readU32()
        evidence = silence == 0 ? .refused : .silent(milliseconds: silence & ~Self.hostBit)
        isHostSilent = silence & Self.hostBit != 0
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeI32(reporter.rawValue)
        writer.writeI32(target.rawValue)
        writer.writeU64(incarnation)
        switch evidence {
        case .refused: writer.writeU32(0)
        case .silent(let milliseconds):
            writer.writeU32(min(max(1, milliseconds), ~Self.hostBit) | (isHostSilent ? Self.hostBit : 0))
        }
    }
}
