import Protocol
import Wire

/// The commands that wait for a check of whether images need a pool.
package enum PoolInspection {
    /// The option that deletes a pool without this check.
    package static let skip = "without-check"

    /// The pool that a command would delete; nil for other commands, and for one that is refused anyway.
    package static func pool(_ command: String, _ arguments: [String: String]) -> Name? {
        let request = CommandRequest(number: 0, words: [], arguments: arguments)
        guard PoolCommands.Delete.entry.spellings.contains(command), let delete = try? PoolCommands.Delete(request),
            delete.yesIReallyReallyMeanIt, !delete.withoutCheck, delete.again == delete.name
        else { return nil }
        return delete.name
    }
}
