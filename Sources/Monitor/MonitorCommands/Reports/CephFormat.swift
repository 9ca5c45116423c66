import Protocol

/// A command's separate output form for scripts written for Ceph, and the callers that get it.
struct CephFormat: Sendable {
    /// The callers that get this form.
    enum Audience: Sendable {
        /// Programs that ask `ceph` for JSON or XML.
        case programsOfCeph
        /// Every client that calls `ceph`.
        case allOfCeph
        /// All programs. The output also contains the fields of the normal form.
        case programs
        /// All programs, and every client that calls `ceph`.
        case programsAndCeph
        /// Every client.
        case all
    }

    typealias Handler = @Sendable (ClusterView, CommandRequest) throws(CommandFailure) -> CephReport

    let readers: Audience
    /// Nil if the command's own function handles both forms.
    let handler: Handler?

    init(_ readers: Audience) { (self.readers, handler) = (readers, nil) }

    init<Arguments: CommandArguments>(
        _ readers: Audience, _ reply: @escaping @Sendable (ClusterView, Arguments) throws(CommandFailure) -> CephReport
    ) {
        self.readers = readers
        handler = { view, request throws(CommandFailure) in try reply(view, Arguments(request)) }
    }

    /// Whether this caller gets this form.
    func isFor(ceph isCeph: Bool, program isProgram: Bool) -> Bool {
        switch readers {
        case .programsOfCeph: isCeph && isProgram
        case .allOfCeph: isCeph
        case .programs: isProgram
        case .programsAndCeph: isProgram || isCeph
        case .all: true
        }
    }
}
