import Reports
import StoreCheck

/// How to repair a store, for each finding and in total.
struct RepairReport: Report, Hashable, Sendable {
    /// The remedy for one finding.
    struct Step: Codable, Hashable, Sendable {
        /// What was found.
        var finding: StoreFinding
        /// What would repair it.
        var remedy: StoreFinding.Remedy
    }

    /// The findings with their remedies; at most `StoreTools.listedFindings`.
    var steps: [Step] = []
    /// Objects that must be recovered from other OSDs, by PG (`?` if they belong to no PG of the store).
    var objectsToFetch: [String: [String]] = [:]
    /// Whether the damage can only be repaired by recreating the OSD.
    var mustRecreate = false
    /// How many findings there are.
    var findings = 0

    mutating func add(_ finding: StoreFinding) {
        if steps.count < StoreTools.listedFindings { steps.append(Step(finding: finding, remedy: finding.remedy)) }
        switch finding.remedy {
        case .recreate: mustRecreate = true
        case .fetchObject:
            guard let object = finding.object else { return }
            let pg = finding.group ?? "?"
            if objectsToFetch[pg]?.contains(object) != true { objectsToFetch[pg, default: []].append(object) }
        case .nextStart, .leaveIt: break
        }
    }

    var text: String {
        guard findings > 0 else { return "nothing to repair\n" }
        var text = ""
        for (pg, objects) in objectsToFetch.sorted(by: { $0.key < $1.key }) {
            text += "PG \(pg): \(objects.count) objects to fetch from other members\n"
        }
        if mustRecreate { text += "recreate this OSD: some of the damage cannot be repaired in place\n" }
        return text
    }
}

extension StoreFinding.Remedy {
    /// What to do, in one line.
    var text: String {
        switch self {
        case .nextStart: "the next start of the OSD rewrites it"
        case .fetchObject: "fetch the object from another member: start the OSD and repair its PG"
        case .recreate: "recreate this OSD from its peers; first export any intact PGs that they lack"
        case .leaveIt: "nothing is lost; the space comes back when the OSD is recreated"
        }
    }
}
