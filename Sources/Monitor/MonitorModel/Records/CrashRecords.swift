import Wire

extension MonitorRecords {
    fileprivate static let crashPrefix = "crash/"

    /// The reports of crashes, the oldest first.
    package var crashes: [CrashReport] {
        withPrefix(Bytes(Self.crashPrefix)).compactMap { try? CrashReport(json: $0.value) }
    }

    package func crash(_ id: String) -> CrashReport? {
        self[Bytes(Self.crashPrefix + id)].flatMap { try? CrashReport(json: $0) }
    }
}

extension MapDraft {
    /// Stores a report, or removes it if `report` is nil.
    package mutating func setCrash(_ id: String, to report: CrashReport?) {
        setRecord(Bytes(MonitorRecords.crashPrefix + id), to: report?.json())
    }
}

extension ClusterView {
    private static let recentCrashSeconds: UInt64 = 14 * 86_400

    func checkCrashes(_ add: AddCheck) {
        let recent = records.crashes.filter { $0.archived == nil && $0.seconds + Self.recentCrashSeconds > wallSeconds }
        add(
            "RECENT_CRASH", .warning, "\(recent.count) daemons have recently crashed", recent.count,
            recent.reversed().map { "\($0.entityName) crashed on host \($0.utsnameHostname) at \($0.timestamp)" },
            for: recent.suffix(1).map(\.crashId).filling("ID"))
    }
}
