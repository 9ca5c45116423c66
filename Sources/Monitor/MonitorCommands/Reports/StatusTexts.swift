extension MonitorReport: ReadableReport {
    package var text: String { "\(name) at \(addr)" }
}

extension ClusterStatus: ReadableReport {
    package var text: String {
        let here = monmap.mons.filter { $0.isHere != false }, away = monmap.mons.filter { $0.isHere == false }
        var monitors = "quorum \(here.map(\.name).joined(separator: ",")) at "
        monitors += here.map(\.addr).joined(separator: ", ")
        if !away.isEmpty { monitors += ", out of quorum: " + away.map(\.name).joined(separator: ", ") }
        var text = health.diagnosisText + "  cluster:\n    id:     \(fsid)\n    health: \(health.status.rawValue)\n"
        for (_, check) in health.inOrder where check.muted != true {
            text += "            \(check.summary.message)\n"
        }
        if !health.muted.isEmpty { text += "            \(health.muted)\n" }
        for (_, note) in health.notesInOrder { text += "            \(note.summary.message)\n" }
        text += "\n  services:\n    mon: \(monmap.numMons) daemons, \(monitors)\n    osd: \(osdmap.text)\n"
        if let gateways, gateways.numGateways > 0 { text += "    gateways: \(gateways.text)\n" }
        for (kind, names) in (services ?? [:]).sorted(by: { $0.key < $1.key }) {
            let formatted = names.prefix(5).joined(separator: ", ") + (names.count > 5 ? ", …" : "")
            text += "    \(kind): \(names.count) running (\(formatted))\n"
        }
        text += "\n  data:\n    pools:   \(pgmap.numPools) pools, \(pgmap.numPgs) pgs\n"
        text += "    objects: \(pgmap.data.objects)\n    usage:   \(pgmap.usage)\n"
        var label = "    pgs:     "
        for line in pgmap.data.deviations + pgmap.pgsByState.map({ "\($0.count) \($0.stateName)" }) {
            text += "\(label)\(line)\n"
            label = "             "
        }
        for waiting in pgmap.waiting { text += "             \(waiting.text)\n" }
        return text + pgmap.data.io
    }
}

extension PGCounts.Waiting {
    /// Why PGs are inactive, as a sentence.
    fileprivate var text: String {
        let others = count == 1 ? "" : " and \(count - 1) more: each"
        return "pg \(pgid)\(others) \(reason)"
    }
}

extension HealthReport: ReadableReport {
    /// The most serious first, then by name.
    var inOrder: [(name: String, check: Check)] {
        checks.sorted {
            $0.value.severity == $1.value.severity ? $0.key < $1.key : $0.value.severity > $1.value.severity
        }
        .map { ($0.key, $0.value) }
    }

    /// The worst problems, as the first section of `status`.
    fileprivate var diagnosisText: String {
        guard let diagnosis, !diagnosis.isEmpty else { return "" }
        let shown = diagnosis.prefix(5), more = diagnosis.count - shown.count
        let lines = shown.flatMap { ["    \($0.summary)"] + $0.explanation.map { "      \($0)" } }
        return (["  diagnosis:"] + lines).joined(separator: "\n")
            + (more > 0 ? "\n    and \(more) more: see `nacre health detail`" : "") + "\n\n"
    }

    /// Informational notes that are not problems, by name.
    fileprivate var notesInOrder: [(name: String, check: Check)] {
        (notes ?? [:]).sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    /// Everything in one line. Scripts compare it with HEALTH_OK.
    var line: String {
        let summaries = inOrder.filter { $0.check.severity > .ok && $0.check.muted != true }.map(
            \.check.summary.message)
        return status.rawValue + (summaries.isEmpty ? "" : " ") + summaries.joined(separator: "; ")
            + (muted.isEmpty ? "" : " " + muted) + "\n"
    }

    /// The muted checks, in parentheses; empty when there are none.
    fileprivate var muted: String {
        let codes = (mutes ?? []).map(\.code)
        return codes.isEmpty ? "" : "(muted: \(codes.joined(separator: " ")))"
    }

    /// How a check is muted, as text before its line.
    private func mutePrefix(_ code: String) -> String {
        guard let mute = mutes?.first(where: { $0.code == code }) else { return "" }
        return "(MUTED" + (mute.ttl.map { " ttl \(TextFormat.duration($0))" } ?? "") + (mute.sticky ? ", STICKY" : "")
            + ") "
    }

    package var text: String {
        var text = line
        for (name, check) in inOrder + notesInOrder {
            let mark =
                switch check.severity {
                case .ok: "[INF]"
                case .warning: "[WRN]"
                case .error: "[ERR]"
                }
            text += "\(self.mutePrefix(name))\(mark) \(name): \(check.summary.message)\n"
            for line in check.detail { text += "    \(line.message)\n" }
            let more = check.summary.count - check.detail.count
            if more > 0, !check.detail.isEmpty { text += "    and \(more) more\n" }
            if let advice = check.advice { text += "    \(advice)\n" }
        }
        return text
    }
}
