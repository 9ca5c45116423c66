/// A violation that an oracle has seen.
package struct Finding: Codable, Equatable, Sendable, CustomStringConvertible {
    package enum Oracle: String, Codable, Sendable {
        case bytes, identity, liveness, isolation, health, space
        /// The process of the run has crashed, or a daemon has stopped itself.
        case crash
        /// Any check of a run without images.
        case objects
        /// A step of a written plan has another outcome than it requires.
        case plan
        /// Two runs of a seed differ.
        case replay
    }

    /// What went wrong and in which circumstances, in the same words for each run. It begins with its oracle.
    package let symptom: String
    /// The names and times of this run.
    package let detail: String

    package init(_ oracle: Oracle, _ symptom: String, _ detail: String) {
        (self.symptom, self.detail) = ("\(oracle.rawValue): \(symptom)", detail)
    }

    package var description: String { "\(symptom) (\(detail))" }
}
