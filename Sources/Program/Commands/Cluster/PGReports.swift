import MonitorCommands
import Protocol
import Reports
import Wire

/// The output of `pg list-inconsistent`, in the fields of `rados list-inconsistent-obj`.
struct InconsistencyReport: Report {
    struct Object: Codable {
        var name: String
        /// `head`, or a snapshot ID.
        var snap: String
        var version: String
    }

    struct Shard: Codable {
        var osd: Int32
        var primary: Bool
        var errors: [String]
        var size: UInt64?
        var version: String?
        var dataDigest: String?
        var omapDigest: String?
        var attrsDigest: String?
    }

    struct Inconsistent: Codable {
        var object: Object
        /// The differences between replicas that are each internally consistent.
        var errors: [String]
        /// The union of the errors of all replicas.
        var unionShardErrors: [String]
        /// The OSD with a verified copy for the repair; absent when there is none.
        var goodOsd: Int32?
        /// True if a repair can fix the object.
        var repairable: Bool
        var shards: [Shard]
    }

    /// The map's epoch at the time of the query.
    var epoch: UInt32
    var inconsistents: [Inconsistent]

    init(_ found: [InconsistentObject], primary: Int32, epoch: UInt32) {
        self.epoch = epoch
        inconsistents = found.map { finding in
            let all = finding.shards.reduce(into: ScrubErrors()) { $0.formUnion($1.errors) }
            return Inconsistent(
                object: Object(
                    name: "\(finding.object.name)", snap: "\(finding.object.snap)",
                    version: finding.version.map { "\($0)" } ?? "-"), errors: finding.errors.words,
                unionShardErrors: all.words, goodOsd: finding.good?.rawValue, repairable: finding.isRepairable,
                shards: finding.shards.map { Self.shard($0, primary) })
        }
    }

    private static func shard(_ shard: InconsistentObject.Shard, _ primary: Int32) -> Shard {
        Shard(
            osd: shard.osd.rawValue, primary: shard.osd.rawValue == primary, errors: shard.errors.words,
            size: shard.entry?.size, version: shard.entry?.version.map { "\($0)" },
            dataDigest: shard.entry?.data.map(hexadecimal), omapDigest: shard.entry.map { hexadecimal($0.found.omap) },
            attrsDigest: shard.entry.map { hexadecimal($0.found.attributes) })
    }

    private static func hexadecimal(_ value: UInt32) -> String {
        let digits = String(value, radix: 16)
        return "0x" + String(repeating: "0", count: 8 - digits.count) + digits
    }

    /// A table with one row per replica.
    var text: String {
        var rows: [[String]] = []
        for found in inconsistents {
            for (index, shard) in found.shards.enumerated() {
                let words = shard.errors + (index == 0 ? found.errors : [])
                rows.append([
                    index == 0 ? found.object.name : "", index == 0 ? found.object.snap : "",
                    index == 0 ? found.object.version : "", "osd.\(shard.osd)\(shard.primary ? " (primary)" : "")",
                    words.isEmpty ? (found.goodOsd == nil ? "-" : "good") : words.joined(separator: ","),
                    shard.size.map { "\($0)" } ?? "-", shard.version ?? "-", shard.dataDigest ?? "-",
                    shard.omapDigest ?? "-",
                ])
            }
        }
        let titles: [(String, Alignment)] = [
            ("OBJECT", .left), ("SNAP", .left), ("SHOULD BE", .left), ("COPY", .left), ("ERRORS", .left),
            ("SIZE", .right), ("VERSION", .left), ("DATA DIGEST", .left), ("OMAP DIGEST", .left),
        ]
        return TextFormat.table(titles, rows)
    }
}

/// The output of `pg list-unfound`.
struct UnfoundReport: Report {
    struct Object: Codable {
        var name: String
        /// `head`, or a snapshot ID.
        var snap: String
        /// The version that is needed.
        var need: String
        /// The newest available older version, and the OSD that has it; absent when there is none.
        var have: String?
        var haveOsd: Int32?
        /// True when an OSD has the needed version, but cannot read it.
        var damaged: Bool
        var damagedOsd: Int32?
        /// True until the primary knows which blocks are readable.
        var searching: Bool
        /// The OSDs that may still have the object, but cannot be queried now.
        var mightHave: [Int32]
        /// The unreadable extents of the object; present only if the rest of it is readable.
        var unreadable: [Extent]?
        /// The image that the object belongs to, and the affected extents of that image. Absent if the object belongs
        /// to no image.
        var image: String?
        var imageExtents: [Extent]?

        /// A description of the affected data. It refers to the image if the object belongs to one.
        var loss: String? {
            guard let extents = imageExtents ?? unreadable else { return nil }
            let formatted = extents.prefix(8).map { "\($0.offset) to \($0.offset + $0.length - 1)" }
            let more = extents.count > formatted.count ? " and \(extents.count - formatted.count) more ranges" : ""
            let version = snap == "head" ? "" : " (in snapshots up to ID \(snap))"
            return
                "\(image.map { "image \($0)" } ?? "object \(name)")\(version): bytes \(formatted.joined(separator: ", "))\(more)"
        }
    }

    struct Extent: Codable {
        var offset: UInt64
        var length: UInt64

        init(_ range: Range<UInt64>) { (offset, length) = (range.lowerBound, UInt64(range.count)) }
    }

    /// The map's epoch at the time of the query.
    var epoch: UInt32
    var numUnfound: Int
    var objects: [Object]

    init(_ found: [UnfoundObject], epoch: UInt32) {
        self.epoch = epoch
        numUnfound = found.count
        objects = found.map { found in
            let isDamaged = found.have == found.need, hasOlder = !isDamaged && found.have != .zero
            return Object(
                name: "\(found.object.name)", snap: "\(found.object.snap)", need: "\(found.need)",
                have: hasOlder ? "\(found.have)" : nil, haveOsd: hasOlder ? found.holder.rawValue : nil,
                damaged: isDamaged, damagedOsd: isDamaged ? found.holder.rawValue : nil,
                searching: found.holder == .none, mightHave: found.holders.map(\.rawValue),
                unreadable: found.unreadable.isEmpty ? nil : found.unreadable.map { Extent($0.bytes) })
        }
    }

    var text: String {
        let titles: [(String, Alignment)] = [
            ("OBJECT", .left), ("SNAP", .left), ("NEEDED", .left), ("OLDER VERSION", .left), ("MAY BE ON", .left),
        ]
        let rows = objects.map { object in
            let older = object.have.map { "\($0) on osd.\(object.haveOsd ?? -1)" }
            return [
                object.name, object.snap, object.need,
                object.damaged ? "damaged" : older ?? (object.searching ? "searching" : "-"),
                object.mightHave.isEmpty ? "-" : object.mightHave.map { "osd.\($0)" }.joined(separator: ","),
            ]
        }
        return TextFormat.table(titles, rows) + objects.compactMap(\.loss).map { "Unfound in \($0)\n" }.joined()
    }
}

/// The result of `pg mark-unfound-lost`.
struct UnfoundOutcome: Report {
    var pgid: String
    /// `revert` or `delete`.
    var decision: String
    /// How many objects were removed.
    var removed = 0
    /// How many objects were restored to an older version, or have kept their readable blocks.
    var reverted = 0
    /// How many objects remain unfound, because the primary lacks the version to revert to.
    var kept = 0
    /// How many unfound objects remain to be handled.
    var left = 0
    /// Why the command cannot continue; absent if it can.
    var refusal: String?
    /// The partly readable objects, as they were listed before; absent if there are none.
    var salvaged: [UnfoundReport.Object]?
    /// The objects that were removed or reverted as a whole; absent if there are none.
    var givenUp: [UnfoundReport.Object]?

    init(pgid: String, decision: String) { (self.pgid, self.decision) = (pgid, decision) }

    /// Records the partly readable objects of a listing that are not recorded yet.
    mutating func recordLosses(in objects: [UnfoundReport.Object]) {
        let known = Set((salvaged ?? []).map { [$0.name, $0.snap] })
        let added = objects.filter { $0.unreadable != nil && !known.contains([$0.name, $0.snap]) }
        if !added.isEmpty { salvaged = (salvaged ?? []) + added }
    }

    /// Records the listed objects that are not partly readable, except those that are still unfound.
    mutating func recordWholeLosses(in objects: [UnfoundReport.Object], except remaining: [UnfoundReport.Object]) {
        let known = Set(((salvaged ?? []) + remaining).map { [$0.name, $0.snap] })
        let added = objects.filter { !known.contains([$0.name, $0.snap]) }
        if !added.isEmpty { givenUp = added }
    }

    /// Adds the result of one step.
    mutating func add(_ reply: UnfoundReply) -> UnfoundCounts {
        func names(_ osds: [OSDID]) -> String { osds.map(\.description).joined(separator: ", ") }
        switch reply {
        case .done(let counts):
            removed += Int(counts.removed)
            reverted += Int(counts.reverted)
            (kept, left) = (Int(counts.kept), Int(counts.left))
            return counts
        case .awaits(let osds):
            refusal =
                "pg \(pgid): \(names(osds)) may still have unfound objects and cannot be asked: "
                + "start them, or declare them lost with `nacre osd lost`"
        case .idle(let state, let osds):
            let waits = osds.isEmpty ? "" : " and waits for \(names(osds))"
            refusal =
                "pg \(pgid) is \(state.text)\(waits): objects can be marked lost only while it is active, "
                + "which needs `min_size` copies and every OSD that may have acknowledged writes, or `nacre osd "
                + "lost`"
        }
        return UnfoundCounts()
    }

    var text: String {
        guard removed + reverted + kept + left > 0 else { return "pg \(pgid) has no unfound objects" }
        var parts: [String] = []
        let partial = min(reverted, salvaged?.count ?? 0)
        if partial > 0 { parts.append("\(partial) objects have kept their readable blocks") }
        if reverted > partial {
            parts.append("\(reverted - partial) unfound objects were reverted to an older version")
        }
        if removed > 0 { parts.append("\(removed) unfound objects are removed") }
        if kept > 0 {
            parts.append(
                "\(kept) stay unfound, since the primary does not have their newest older version: "
                    + "`nacre pg list-unfound \(pgid)` shows who does. Make that OSD the primary with "
                    + "`nacre osd primary-affinity`, and revert again. If no OSD has one, `delete` removes them")
        }
        if left > 0 { parts.append("\(left) are in use or still being searched for, and stay unfound for now") }
        let losses = (partial > 0 ? salvaged ?? [] : []).compactMap(\.loss).map { "\nLost until overwritten, in \($0)" }
        let effect = decision == "revert" ? "Older data" : "Reads as never written"
        let changes = (givenUp ?? []).compactMap(\.loss).map { "\n\(effect) from now on, in \($0)" }
        return "pg \(pgid): " + parts.joined(separator: "; ") + (losses + changes).joined()
    }
}

/// The output of `pg query`.
struct PGQuery: Report {
    struct Info: Codable {
        var lastUpdate: String
        var logTail: String
        var lastBackfill: String
        var logEntries: UInt32
        var lastEpochStarted: UInt32
        var historyLastEpochStarted: UInt32
        var historyLastEpochClean: UInt32
        var sameIntervalSince: UInt32
    }

    struct Peer: Codable {
        var osd: Int32
        var lastUpdate: String
        var lastBackfill: String
        var missing: UInt32
    }

    struct Scrubs: Codable {
        var lastScrub: String
        var lastScrubStamp: UInt64
        var lastDeepScrub: String
        var lastDeepScrubStamp: UInt64
        var numObjectsRepaired: UInt64
    }

    var pgid: String
    var state: String
    /// What the primary is doing.
    var recoveryState: String
    var up: [Int32]
    var acting: [Int32]
    /// The OSDs that replicate metadata and recent writes of an erasure-coded PG; absent for a replicated one.
    var copies: [Int32]?
    var waitingFor: [Int32]
    var info: Info
    var stats: PGDump.PGData
    var scrub: Scrubs
    var members: [Peer]

    /// The primary of an erasure-coded PG reports the OSDs in `copies` as its up and acting sets. `sets` supplies the
    /// real sets instead.
    init(_ report: PGReport, sets: (up: [Int32], acting: [Int32])? = nil) {
        pgid = report.info.group.description
        state = report.statistics.state.text
        recoveryState = report.phase
        up = sets?.up ?? report.up.map(\.rawValue)
        acting = sets?.acting ?? report.acting.map(\.rawValue)
        copies = sets == nil ? nil : report.acting.map(\.rawValue)
        waitingFor = report.statistics.waitingFor.map(\.rawValue)
        info = Info(
            lastUpdate: "\(report.info.lastUpdate)", logTail: "\(report.info.logTail)",
            lastBackfill: Self.text(report.info.lastBackfill), logEntries: report.logEntries,
            lastEpochStarted: report.info.lastEpochStarted.rawValue,
            historyLastEpochStarted: report.info.historyLastEpochStarted.rawValue,
            historyLastEpochClean: report.info.historyLastEpochClean.rawValue,
            sameIntervalSince: report.interval.rawValue)
        stats = PGDump.PGData(report.statistics)
        scrub = Scrubs(
            lastScrub: "\(report.scrub.last.version)", lastScrubStamp: report.scrub.last.seconds,
            lastDeepScrub: "\(report.scrub.lastDeep.version)", lastDeepScrubStamp: report.scrub.lastDeep.seconds,
            numObjectsRepaired: report.scrub.repaired)
        members = report.members.map { member in
            Peer(
                osd: member.osd.rawValue, lastUpdate: "\(member.committed)",
                lastBackfill: Self.text(member.position), missing: member.missing)
        }
    }

    private static func text(_ position: BackfillPosition) -> String {
        switch position {
        case .nothing: "MIN"
        case .complete: "MAX"
        case .upTo(let object): "\(object)"
        }
    }

    var text: String {
        let set = TextFormat.osds
        var lines = ["pg \(pgid) is \(state) (\(recoveryState)), up \(set(up)), acting \(set(acting))"]
        if let copies { lines[0] += ", copies \(set(copies))" }
        lines.append(
            "log \(info.logTail)..\(info.lastUpdate), \(info.logEntries) entries; interval since epoch "
                + "\(info.sameIntervalSince), started \(info.lastEpochStarted), all since "
                + "\(info.historyLastEpochStarted), clean \(info.historyLastEpochClean)")
        lines.append(
            "\(stats.numObjects) objects, \(TextFormat.bytes(stats.numBytes)); \(stats.numObjectsDegraded) copies degraded, "
                + "\(stats.numObjectsMisplaced) misplaced, \(stats.numObjectsUnfound) objects unfound, "
                + "\(stats.numObjectsInconsistent) inconsistent")
        let (shallow, deep) = (TextFormat.time(scrub.lastScrubStamp), TextFormat.time(scrub.lastDeepScrubStamp))
        lines.append(
            "scrubbed \(shallow) at \(scrub.lastScrub), deeply \(deep) at \(scrub.lastDeepScrub); "
                + "\(scrub.numObjectsRepaired) copies repaired")
        if !waitingFor.isEmpty { lines.append("waits for \(waitingFor.map { "osd.\($0)" }.joined(separator: ", "))") }
        for member in members {
            lines.append(
                "osd.\(member.osd): has everything up to \(member.lastUpdate), lacks \(member.missing) objects, filled up to "
                    + member.lastBackfill)
        }
        return lines.map { $0 + "\n" }.joined()
    }
}
