import Wire

/// An OSD's report that a peer has failed. In `failureWithdrawn`, it identifies the report to withdraw.
public struct OSDFailure: Hashable, Sendable, WireRecord {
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

    public init(fields: inout Fields<Self>) throws(WireError) {
        reporter = try fields.next(\.reporter)
        target = try fields.next(\.target)
        incarnation = try fields.next(\.incarnation)
        let silence = try fields.next(\.silence)
        evidence = silence == 0 ? .refused : .silent(milliseconds: silence & ~Self.hostBit)
        isHostSilent = silence & Self.hostBit != 0
    }

    /// The milliseconds of silence and the host's bit; 0 for a refusal.
    private var silence: UInt32 {
        guard case .silent(let milliseconds) = evidence else { return 0 }
        return min(max(1, milliseconds), ~Self.hostBit) | (isHostSilent ? Self.hostBit : 0)
    }
}
