import ClusterMap
import PlacementGroup
import Protocol

/// The settings that administrators have made for an OSD, in a form that is cheap to read often.
struct OSDSettings {
    /// The maximum number of outgoing backfills, and of incoming backfills.
    let maxBackfills: Int
    /// The maximum number of scrubs as primary, and of scrubs as replica.
    let maxScrubs: Int
    /// See `DaemonOption.deadHostTimeout`.
    let deadHostSeconds: UInt64
    /// Objects that are recovered at a time while clients are idle, and while they are busy.
    let recoveries: (idle: Int, busy: Int)
    /// True if an administrator has set the second number.
    let limitsBusyRecoveries: Bool
    /// While clients are busy, the pause before the next recovery chunk, as a multiple of the time that the last one
    /// took. Nil without a setting.
    let recoveryPauseFactor: UInt64?
    /// Milliseconds after which a write that some member has not committed counts as slow.
    let slowWrite: UInt64
    /// The scrub interval and the deep scrub interval in seconds; nil if not set.
    let scrubInterval: UInt64?
    let deepScrubInterval: UInt64?
    let scrubHours: ScrubHours
    /// Nil without a setting.
    let repairsAutomatically: Bool?
    /// Bytes of memory; nil for the default.
    let memoryTarget: UInt64?
    /// See `DaemonOption.compressionDelay`.
    let coldSeconds: Int

    init(_ settings: DaemonSettings = DaemonSettings()) {
        maxBackfills = Int(settings.number(.fills))
        maxScrubs = Int(settings.number(.scrubs))
        deadHostSeconds = settings.number(.deadHostTimeout)
        recoveries = (Int(settings.number(.recoveries)), Int(settings.number(.recoveriesWithClients)))
        limitsBusyRecoveries = settings.given(.recoveriesWithClients) != nil
        recoveryPauseFactor = settings.given(.recoveryPause).flatMap { UInt64($0) }
        slowWrite = settings.number(.complaintTime) * 1000
        scrubInterval = settings.given(.scrubInterval).flatMap { UInt64($0) }
        deepScrubInterval = settings.given(.deepScrubInterval).flatMap { UInt64($0) }
        scrubHours = ScrubHours(settings)
        repairsAutomatically = settings.given(.autoRepair).map { $0 == "true" }
        memoryTarget = settings.size(.memoryTarget).flatMap { $0 == 0 ? nil : $0 }
        coldSeconds = Int(settings.number(.compressionDelay))
    }

    /// The memory target. By default it is enough to cache the records of all data on the disk, while leaving half of
    /// the host's memory to other programs, but never less than `typicalMemory`.
    func memory(forData bytes: UInt64, hostShare: UInt64) -> UInt64 {
        let wanted = OSDLimits.typicalMemory + bytes / OSDLimits.dataPerByteOfMemory
        return memoryTarget ?? max(OSDLimits.typicalMemory, min(wanted, hostShare / 2))
    }
}

extension OSDCore {
    /// Applies the settings that a monitor has for this OSD.
    public func apply(_ settings: DaemonSettings) {
        reservations.settings = OSDSettings(settings)
        environment.requestTurn()
    }

    public var isTimeForScrubs: Bool {
        let hours = reservations.settings.scrubHours
        return hours.isAlways
            || hours.contains(Int(environment.wallNanoseconds / 1_000_000_000) + environment.utcOffset)
    }

    public var repairsAutomatically: Bool {
        reservations.settings.repairsAutomatically ?? flags.contains(.automaticByDefault)
    }

    public var tuning: PGTuning {
        var tuning = environment.tuning
        if let seconds = reservations.settings.scrubInterval { tuning.scrubInterval = seconds }
        if let seconds = reservations.settings.deepScrubInterval { tuning.deepScrubInterval = seconds }
        if reservations.isBusy { tuning.scrubRead = min(tuning.scrubRead, OSDLimits.busyScrubRead) }
        return tuning
    }
}
