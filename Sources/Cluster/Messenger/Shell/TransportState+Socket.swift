import Glibc
import Protocol

extension TransportState {
    /// The offsets of 32-bit fields in Linux's `tcp_info`. The C library declares only the oldest ones.
    private enum Field: Int {
        case segmentBytes = 16
        case unacknowledgedSegments = 24
        case unacknowledgedRetransmissions = 36
        case lastAcknowledgement = 56
        case roundTrip = 68
        case retransmittedSegments = 100
        case unsentBytes = 144
        case sentSegments = 156
        /// The segments that the peer has received twice.
        case duplicateSegments = 216
        /// Missing before Linux 5.4.
        case peerWindow = 228
    }

    /// The offset of the byte that counts unanswered window probes.
    private static let probesOffset = 3

    /// Asks the kernel. Nil for a socket without TCP.
    init?(socket: CInt) {
        var info = [UInt32](repeating: 0, count: Field.peerWindow.rawValue / 4 + 1)
        var length = socklen_t(info.count * 4)
        guard getsockopt(socket, CInt(IPPROTO_TCP), TCP_INFO, &info, &length) == 0 else { return nil }
        func value(_ field: Field) -> UInt32 { info[field.rawValue / 4] }
        self.init()
        (segmentsSent, segmentBytes) = (value(.sentSegments), value(.segmentBytes))
        // A busy host acknowledges late, so TCP also repeats segments that have arrived.
        let notLost = value(.duplicateSegments) &+ value(.unacknowledgedRetransmissions)
        segmentsRetransmitted = value(.retransmittedSegments) - min(notLost, value(.retransmittedSegments))
        roundTripMicroseconds = value(.roundTrip)
        // Data stays unsent if the local interface drops it.
        let hasData = value(.unacknowledgedSegments) > 0 || value(.unsentBytes) > 0
        // A process that does not read closes its window. Its kernel answers window probes, but may skip one.
        let probes = info.withUnsafeBytes { $0[Self.probesOffset] }
        let isWindowOpen = value(Int(length) > Field.peerWindow.rawValue ? .peerWindow : .unacknowledgedSegments) > 0
        guard hasData, isWindowOpen || probes > 1 else { return }
        millisecondsWithoutAcknowledgement = value(.lastAcknowledgement)
    }
}
