import ArgumentParser

/// The commands on images.
package enum ImageCommandTree {
    /// `nacre rbd`.
    package static let rbd: any ParsableCommand.Type = RBDCommand.self
    package static let nvme: [any ParsableCommand.Type] = [NVMeSetupCommand.self, NVMePruneCommand.self]
    /// `nacre slow`.
    package static let slow: any ParsableCommand.Type = SlowCommand.self
    /// `nacre undo`.
    package static let undo: any ParsableCommand.Type = UndoCommand.self

    /// Whether a command also accepts arbitrary positional arguments.
    package static func takesPositionals(_ command: any ParsableCommand.Type) -> Bool {
        command == MirrorCommand.self || command == MirrorPoolCommand.self || command == UndoCommand.self
    }
}
