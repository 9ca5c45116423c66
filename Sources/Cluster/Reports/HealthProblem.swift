/// A part of the diagnosis: who is hurt, why, and what to do.
package struct HealthProblem: Codable, Hashable, Sendable {
    /// What a problem means for users, from the mildest to the worst.
    package enum Effect: String, Codable, CaseIterable, Sendable, Comparable {
        case advice
        case redundancyReduced = "redundancy_reduced"
        case clientsStopped = "clients_stopped"
        case dataLost = "data_lost"

        package var isOutage: Bool { self >= .clientsStopped }

        package static func < (left: Effect, right: Effect) -> Bool {
            allCases.prefix { $0 != right }.contains(left)
        }
    }

    /// It stays the same while the problem lasts.
    package var id: String
    package var effect: Effect
    /// The effect, its causes, and what to do, as sentences. Backticks quote commands. The remedy may be empty.
    package var summary: String
    package var cause: String
    package var remedy: String
    /// The parts that are at fault, such as `osd.3` or `mon.a`.
    package var subjects: [String]
    /// When the first cause began, in seconds since 1970; absent if that is unknown.
    package var since: UInt64?
    /// The first of the images that are hit, and the number of all. Only images in use through gateways are known.
    package var images: [String] = []
    package var imageCount = 0
    /// The health checks that it explains.
    package var checks: [String]

    package init(
        id: String, effect: Effect, summary: String, cause: String, remedy: String, subjects: [String] = [],
        since: UInt64? = nil, checks: [String]
    ) {
        (self.id, self.effect, self.summary, self.cause, self.remedy) = (id, effect, summary, cause, remedy)
        (self.subjects, self.since, self.checks) = (subjects, since, checks)
    }

    /// The lines that follow the summary in a text.
    package var explanation: [String] {
        let shown = images.prefix(10), more = imageCount > shown.count ? " and \(imageCount - shown.count) more" : ""
        let names = images.isEmpty ? "" : "Images: " + shown.joined(separator: ", ") + more
        return [cause, remedy, names, since.map { "Since: \(Text.time($0))" } ?? ""].filter { !$0.isEmpty }
    }
}
