import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// Receives the result of a command.
typealias CommandCompletion = (CephReport?, FileError?) -> Void

/// The commands that the monitors have passed on.
struct CommandState {
    /// The commands that wait for the end of a takeover.
    var deferred: [MetadataBeacon.Command] = []
    var running: Set<UInt64> = []
    /// The results that the monitors have not confirmed.
    var results: [MetadataBeacon.CommandResult] = []
    /// The ids of recent commands, to detect duplicates.
    var recent: [UInt64] = []
    var check: ConsistencyCheck?
}

extension MetadataBeacon.Command {
    /// The words without `PlanRequest.word`. The request is nil if they lack it.
    fileprivate var unwrapped: (words: String, plan: PlanRequest?) {
        let rest = String(words.trimmingPrefix(PlanRequest.word + " "))
        return (rest, rest == words ? nil : PlanRequest(arguments))
    }
}

extension MetadataCore {
    package func execute(_ command: MetadataBeacon.Command) {
        guard !commands.running.contains(command.id), !commands.recent.contains(command.id) else { return }
        commands.running.insert(command.id)
        commands.recent = commands.recent.suffix(255) + [command.id]
        // Client commands run during a takeover, so that an administrator can evict a client that delays it.
        let words = command.unwrapped.words
        let isUrgent = state == .reconnect && (words.hasPrefix("fs client ") || words == RankCall.clients.rawValue)
        if state == .active || isUrgent { dispatch(command) } else { commands.deferred.append(command) }
    }

    func resumeCommands() {
        for command in commands.deferred { dispatch(command) }
        commands.deferred = []
    }

    private func dispatch(_ command: MetadataBeacon.Command) {
        let (prefix, plan) = command.unwrapped, arguments = command.arguments
        let respond: CommandCompletion = { [self] in finishCommand(command.id, $0, $1) }
        switch (prefix, RankCall(rawValue: prefix)) {
        case ("fs check", _): executeCheck(command.id, ConsistencyCheck.Options(arguments))
        case ("fs client ls", _): listClients(then: respond)
        case ("fs client evict", _):
            guard let plan else { return evictClient(arguments["id"] ?? "", then: respond) }
            evictClient(arguments["id"] ?? "", plan: plan, then: respond)
        case ("fs subvolume evict", _):
            execute("fs subvolume getpath", arguments) { [self] path, error in
                guard error == nil, let path else { return respond(nil, error) }
                evictClients(of: "client.\(arguments["auth_id"] ?? "")", mounting: path.text, plan: plan, then: respond)
            }
        case (_, .clients): respond(CephReport(encoding: clientSummaries), nil)
        case (_, .subvolumes): summarizeSubvolumes(arguments, then: respond)
        case (_, .poll): balancer.poll(Int(arguments["sender"] ?? "") ?? 0) { respond(nil, nil) }
        case (_, let stage?) where stage != .record:
            guard let assignment = try? RankAssignment(json: Bytes(arguments["placement"] ?? "")) else {
                return respond(nil, FileError(EINVAL, "the placement cannot be read"))
            }
            transfer.execute(stage, assignment, then: respond)
        default:
            execute(prefix, arguments, isPlanned: plan != nil) { report, error in
                let isForced = error?.errno == ENOENT && prefix.hasSuffix(" rm") && arguments["force"] != nil
                respond(report, isForced ? nil : error)
            }
        }
    }

    private func summarizeSubvolumes(_ arguments: [String: String], then respond: @escaping CommandCompletion) {
        var report: CephReport?
        perform { [self] _ in
            if let quotas = try GroupQuota.decodeQuotas(in: arguments) { try tree.replaceGroupQuotas(with: quotas) }
            tree.updateGroupLimits()
            report = CephReport(encoding: try SubvolumeSummaries(of: tree))
        } then: {
            respond(report, $0)
        }
    }

    /// Executes a subvolume command. `source` is the record of a clone's source, if another rank owns it.
    private func execute(
        _ prefix: String, _ arguments: [String: String], source: Subvolume? = nil, isPlanned: Bool = false,
        then respond: @escaping CommandCompletion
    ) {
        var outcome = SubvolumeCommand.Outcome.done(nil)
        perform { [self] operation in
            outcome = try SubvolumeCommand(core: self, arguments: arguments, operation: operation, source: source)
                .execute(prefix, isPlanned: isPlanned)
        } then: { [self] error in
            guard error == nil else { return respond(nil, error) }
            if SubvolumeCommand.commandsThatChangeGroupLimits.contains(prefix) { tree.updateGroupLimits() }
            switch outcome {
            case .done(let report): respond(report, nil)
            case .migrating(let id, let destination): balancer.reportMigration(of: id, to: destination, then: respond)
            case .remote(let assignment) where prefix == SubvolumeCommand.cloneCommand:
                balancer.forward(RankCall.record.rawValue, arguments, to: assignment) { [self] result in
                    switch result.decoded(Subvolume.self) {
                    case .success(let record): execute(prefix, arguments, source: record, then: respond)
                    case .failure(let error): respond(nil, error)
                    }
                }
            case .remote(let assignment):
                let words = isPlanned ? "\(PlanRequest.word) \(prefix)" : prefix
                balancer.forward(words, arguments, to: assignment) { [self] result in
                    guard SubvolumeCommand.commandsThatChangeSummaries.contains(prefix) else {
                        return respond(result.report, result.error)
                    }
                    balancer.poll(assignment.rank) { respond(result.report, result.error) }
                }
            }
        }
    }

    func finishCommand(_ id: UInt64, _ report: CephReport?, _ error: FileError? = nil) {
        let message = error.map { $0.description.isEmpty ? String(cString: strerror($0.errno)) : $0.description } ?? ""
        store.whenDurable { [self] in
            commands.running.remove(id)
            commands.results.append(
                .init(
                    id: id, errno: error?.errno ?? 0, message: message,
                    report: report ?? CephReport.empty))
            environment.requestBeacon()
        }
    }

    /// Why a subvolume cannot leave this rank now, or nil if it can.
    func reasonToStay(for subvolume: Subvolume) throws -> String? {
        let isInside = { [tree] (number: InodeNumber) in tree.subvolumeID(of: number) == subvolume.id }
        if let user = capabilities.holder(where: { isInside($0.inode) }) {
            guard silenceDuration(of: user) < staleTimeout else {
                evict(user, "it is silent, and keeps a subvolume from moving")
                return "\(user.name) is silent, and is being evicted: try again"
            }
            return "\(user.name) uses it, or has files of it cached: unmount it there"
        }
        if isFull { return "a pool of the file system is full: free space first" }
        let isCloned = subvolume.snapshots.contains { !tree.pendingClones(of: $0, in: subvolume).isEmpty }
        if isCloned || subvolume.state == .cloning { return "a clone is being copied: try again later" }
        let hasWork = try subvolume.ranges.map(RowKey.work(inRange:)).contains {
            try !store.rows(from: $0, prefix: $0, limit: 1).isEmpty
        }
        let isBusy =
            hasWork || subvolume.state == .removing || subvolumeWorker.busySubvolumes.contains(subvolume.id)
            || commands.check?.subvolume == subvolume.id || fileData.busyInodes.contains(where: isInside)
            || capabilities.awaitedInodes.contains(where: isInside)
        return isBusy ? "it is being checked, or files are being removed: try again later" : nil
    }
}
