import Wire

/// The commands that wait for a check of whether images need a pool.
package enum PoolInspection {
    /// The option that deletes a pool without this check.
    package static let skip = "without-check"

    /// The pool that a command would delete; nil for other commands, and for one that is refused anyway.
    package static func pool(_ command: String, _ arguments: [String: String]) -> Name? {
        guard ["osd pool delete", "osd pool rm"].contains(command), arguments["yes-i-really-really-mean-it"] != nil,
            arguments[skip] != "true", let name = arguments["pool"], arguments["pool2"] == name
        else { return nil }
        return Name(name)
    }
}
