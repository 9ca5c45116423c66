import Wire

/// What a destructive command would do, if nothing else changes first.
package struct Plan: ReadableReport, Equatable, Sendable {
    /// One thing that a command acts on, or that is lost.
    package struct Item: Codable, Equatable, Sendable {
        /// One word for programs, such as `image`, `snapshot`, `pool` or `key`.
        package var kind: String
        /// Identifies it among those of its kind, also if another one gets its name.
        package var id: String
        package var name: Name
        /// A few words for people, such as the size.
        package var detail: String?

        package init(_ kind: String, id: String, name: Name, _ detail: String? = nil) {
            (self.kind, self.id, self.name, self.detail) = (kind, id, name, detail)
        }

        package var text: String {
            let parts = [Name(id) == name ? nil : "id \(id)", detail].compactMap(\.self)
            return "\(kind) '\(name)'" + (parts.isEmpty ? "" : " (\(parts.joined(separator: ", ")))")
        }
    }

    /// The words of the command, without arguments.
    package let command: String
    package let targets: [Item]
    package let losses: [Item]
    /// Who uses the targets now.
    package var users: [String]
    /// What would stop, in sentences.
    package var stops: [String]
    /// What else is worth knowing, in sentences.
    package var notes: [String]
    /// How long `nacre undo` can bring the losses back; nil if they are final.
    package let undoSeconds: UInt64?
    /// Differs between plans whose targets or losses differ, or of which only one can be undone.
    package let digest: String

    package init(
        _ command: String, targets: [Item], losses: [Item], users: [String] = [], stops: [String] = [],
        notes: [String] = [], undoSeconds: UInt64? = nil
    ) {
        (self.command, self.targets, self.losses) = (command, targets, losses)
        (self.users, self.stops, self.notes, self.undoSeconds) = (users, stops, notes, undoSeconds)
        let lists = [targets, losses].map { $0.map { "\($0.kind) \($0.id.utf8.count) \($0.id)" }.sorted() }
        digest = Self.hash([command, "\(undoSeconds != nil)"] + lists.flatMap { ["\($0.count)"] + $0 })
    }

    /// FNV-1a. It only has to notice accidents: a user who confirms a plan may run the command anyway.
    private static func hash(_ lines: [String]) -> String {
        let value = lines.joined(separator: "\n").utf8.reduce(UInt64(0xcbf2_9ce4_8422_2325)) {
            ($0 ^ UInt64($1)) &* 0x100_0000_01b3
        }
        let digits = String(value, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    /// Why a command that was confirmed with `expected` must not run; nil if it may. The errno is ESTALE.
    package func mismatch(with expected: String?) -> String? {
        guard let expected, expected != digest else { return nil }
        return "nothing was changed: the targets or the losses are no longer those of plan \(Text.short(expected)). "
            + "Look at the new plan first"
    }

    /// The plan without its targets, in sentences. It names at most `limit` losses.
    package func sentences(naming limit: Int = .max) -> [String] {
        let lost = losses.prefix(limit).map { "Lost: \($0.text)." }
        let more = losses.count > limit ? ["Lost: \(losses.count - limit) more."] : []
        let undo = undoSeconds.map {
            ["`nacre undo` keeps this for \(TextFormat.duration($0)), unless space is short."]
        }
        return lost + more + (losses.isEmpty ? [] : undo ?? ["This cannot be undone."])
            + users.map { "In use by \($0)." } + stops + notes
    }

    package var text: String {
        let lines =
            ["Plan \(digest): \(command)"] + targets.map { "Target: \($0.text)." }
            + (losses.isEmpty ? ["Nothing is lost."] : []) + sentences()
        return lines.map { Text.clean($0) + "\n" }.joined()
    }

    /// The plan in one line of bounded length, for the log.
    package var summary: String {
        func list(_ items: [Item]) -> String {
            let shown = items.prefix(3).map { "\($0.kind) '\(Text.short($0.name))' (id \(Text.short($0.id)))" }
            return shown.joined(separator: ", ") + (items.count > 3 ? " and \(items.count - 3) more" : "")
        }
        let lost = losses.isEmpty ? "nothing" : losses == targets ? "the same" : list(losses)
        let kept = undoSeconds.map { "; undo keeps it for \(TextFormat.duration($0))" } ?? ""
        return "\(command): \(list(targets)); loses \(lost)\(kept); plan \(digest)"
    }
}

/// A line that a client asks the monitors to write into the audit log. They add its key and its host.
package struct AuditedStep: Report, Sendable {
    package static let command = "audit step"

    /// `Plan.summary`.
    package let plan: String
    /// The pool in which the step happens, if there is just one.
    package let pool: Name?
    /// Nil before the step. After a step that has failed, the reason.
    package let failure: String?

    package init(_ plan: Plan, pool: Name?, failure: String? = nil) {
        (self.plan, self.pool, self.failure) = (plan.summary, pool, failure)
    }
}
