/// A state machine with invariants that hold between two events. While it calls other code, they may not.
package protocol InvariantChecking: AnyObject {
    /// Asserts the invariants, and changes nothing.
    func checkInvariants()
}

/// Lets a simulation find the state machines of the code that it runs, so that it can check them after every event.
package enum Invariants {
    /// Gets each new state machine. Only a simulation sets it, before it starts a process.
    nonisolated(unsafe) package static var observer: ((any InvariantChecking) -> Void)?

    /// A state machine calls this at the end of its initialiser.
    package static func register(_ machine: any InvariantChecking) { observer?(machine) }
}
