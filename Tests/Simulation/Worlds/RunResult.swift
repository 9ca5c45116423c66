import Scenarios

/// What the run of one seed reports.
package struct RunResult: Codable, Sendable {
    package var findings: [Finding] = []
    /// Two runs of a seed have the same.
    package var digest: UInt64 = 0
    package var operations = 0
    /// How often each kind of fault has occurred, and each command has succeeded.
    package var faults: [String: Int] = [:]
    package var commands: [String: Int] = [:]
    /// Why machines did not start.
    package var failedStarts: [String] = []

    // Only for runs without images.
    package var refusals = 0
    package var hasWrongReply = false
    package var branches: [String: Int] = [:]
    package var compressionEvents: [String: Int] = [:]

    package init() {}

    package mutating func addCounts(of other: RunResult) {
        (operations, refusals) = (operations + other.operations, refusals + other.refusals)
        for counts in [\RunResult.faults, \.commands, \.branches, \.compressionEvents] {
            self[keyPath: counts].merge(other[keyPath: counts], uniquingKeysWith: +)
        }
    }
}
