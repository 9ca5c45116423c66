/// How long a disk or a link has been slow: its slow seconds minus half of its fast ones. So a short stall has no
/// effect, but an intermittent fault adds up.
package struct Suspicion: Hashable {
    /// What one second has shown.
    enum Observation {
        case slow(SlowSymptom)
        case fast
        /// There was too little traffic to tell.
        case unclear
    }

    /// The symptom in the latest slow second.
    package private(set) var symptom: SlowSymptom?
    /// True from `slowSeconds` on, until the count is back at zero.
    package private(set) var isSlow = false
    /// True if the fault has lasted for some seconds after it was found, and was seen since the last fast second.
    package private(set) var isPersistent = false
    private var seconds = 0.0

    private static let slowSeconds = 8.0
    /// The count is capped at this value, so a repaired disk or link counts as fast after twice this time.
    private static let persistentSeconds = 12.0

    /// A new leader begins with `wasSlow` for the OSDs that the map shows as slow.
    init(wasSlow: Bool) {
        if wasSlow { (seconds, isSlow) = (Self.slowSeconds, true) }
    }

    mutating func add(_ observation: Observation) {
        switch observation {
        case .slow(let symptom):
            (self.symptom, seconds) = (symptom, min(seconds + 1, Self.persistentSeconds))
            isPersistent = seconds >= Self.persistentSeconds
        case .fast: (seconds, isPersistent) = (seconds - 0.5, false)
        case .unclear: seconds -= 0.1
        }
        if seconds >= Self.slowSeconds { isSlow = true }
        if seconds <= 0 { self = Suspicion(wasSlow: false) }
    }
}

/// How a disk, a link or a machine is slow.
package enum SlowSymptom: Hashable {
    /// The latency of a disk and that of its peers, in microseconds.
    case disk(latency: UInt32, peers: UInt32)
    case stalls(percent: UInt8)
    case packetLoss(share: Double)
    case delay(milliseconds: UInt32)
}
