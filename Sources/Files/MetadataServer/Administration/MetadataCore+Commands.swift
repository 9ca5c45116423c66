import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// Receives the result of a command.
typealias Answer = (CephReport?, FileError?) -> Void

/// The commands that the monitors have passed on.
struct CommandState {
    /// Those that wait for the end of a takeover.
    var early: [MetadataBeacon.Command] = []
    var running: Set<UInt64> = []
    /// The results that the monitors have not confirmed.
    var results: [MetadataBeacon.CommandResult] = []
    /// The ids of the last commands. A reply to an older beacon may bring one again.
    var recent: [UInt64] = []
    var check: Check?
}

extension MetadataCore {
    package func execute(_ command: MetadataBeacon.Command) {
        guard !commands.running.contains(command.id), !commands.recent.contains(command.id) else { return }
        commands.running.insert(command.id)
        commands.recent = commands.recent.suffix(255) + [command.id]
        // These help to end a takeover.
        let isUrgent =
            state == .reconnect && (command.words.hasPrefix("fs client ") || command.words == RankCall.clients.rawValue)
        if state == .active || isUrgent { dispatch(command) } else { commands.early.append(command) }
    }

    func resumeCommands() {
        for command in commands.early { dispatch(command) }
        commands.early = []
    }

    private func dispatch(_ command: MetadataBeacon.Command) {
        let (words, arguments) = (command.words, command.arguments)
        let answer: Answer = { [self] in finish(command.id, $0, $1) }
        switch (words, RankCall(rawValue: words)) {
        case ("fs check", _): check(command.id, Check.Options(arguments))
        case ("fs client ls", _): listClients(then: answer)
        case ("fs client evict", _): evictClient(arguments["id"] ?? "", then: answer)
        case ("fs subvolume evict", _):
            execute("fs subvolume getpath", arguments) { [self] path, error in
                guard error == nil, let path else { return answer(nil, error) }
                evictClients(of: "client.\(arguments["auth_id"] ?? "")", mounting: path.text, then: answer)
            }
        case (_, .clients): answer(CephReport(encoding: clientSummaries), nil)
        case (_, .subvolumes): summarizeSubvolumes(arguments, then: answer)
        case (_, .survey): balancer.survey(Int(arguments["sender"] ?? "") ?? 0) { answer(nil, nil) }
        case (_, let stage?) where stage != .record:
            guard let placement = try? Placement(json: Bytes(arguments["placement"] ?? "")) else {
                return answer(nil, FileError(EINVAL, "the placement cannot be read"))
            }
            transfer.execute(stage, placement, then: answer)
        default:
            execute(words, arguments) { report, error in
                let isForced = error?.errno == ENOENT && words.hasSuffix(" rm") && arguments["force"] != nil
                answer(report, isForced ? nil : error)
            }
        }
    }

    private func summarizeSubvolumes(_ arguments: [String: String], then answer: @escaping Answer) {
        var report: CephReport?
        perform { [self] _ in
            if let quotas = try GroupQuota.list(in: arguments) { try tree.replaceGroupQuotas(with: quotas) }
            tree.updateGroupLimits()
            report = CephReport(encoding: try SubvolumeSummaries(of: tree))
        } then: {
            answer(report, $0)
        }
    }

    /// Executes a command about subvolumes. `source` is the record of a clone's source that another rank has.
    private func execute(
        _ words: String, _ arguments: [String: String], source: Subvolume? = nil, then answer: @escaping Answer
    ) {
        var outcome = SubvolumeCommand.Outcome.done(nil)
        perform { [self] operation in
            outcome = try SubvolumeCommand(core: self, arguments: arguments, operation: operation, source: source)
                .execute(words)
        } then: { [self] error in
            guard error == nil else { return answer(nil, error) }
            tree.updateGroupLimits()
            switch outcome {
            case .done(let report): answer(report, nil)
            case .moving(let id, let destination): balancer.finishMove(of: id, to: destination, then: answer)
            case .elsewhere(let placement) where words == SubvolumeCommand.cloneWords:
                balancer.pass(RankCall.record.rawValue, arguments, to: placement) { [self] result in
                    switch result.decoded(Subvolume.self) {
                    case .success(let record): execute(words, arguments, source: record, then: answer)
                    case .failure(let error): answer(nil, error)
                    }
                }
            case .elsewhere(let placement):
                balancer.pass(words, arguments, to: placement) { [self] result in
                    guard SubvolumeCommand.summaryChanges.contains(words) else {
                        return answer(result.report, result.error)
                    }
                    balancer.survey(placement.rank) { answer(result.report, result.error) }
                }
            }
        }
    }

    func finish(_ id: UInt64, _ report: CephReport?, _ error: FileError? = nil) {
        let message = error.map { $0.description.isEmpty ? String(cString: strerror($0.errno)) : $0.description } ?? ""
        store.whenDurable { [self] in
            commands.running.remove(id)
            commands.results.append(
                .init(
                    id: id, errno: error?.errno ?? 0, message: message,
                    report: report ?? CephReport(JSONText(json: ""), text: "")))
            environment.requestBeacon()
        }
    }

    /// Why a subvolume cannot leave this rank now, or nil if it can.
    func obstacle(toMoving subvolume: Subvolume) throws -> String? {
        let isInside = { [tree] (number: InodeNumber) in tree.subvolumeID(of: number) == subvolume.id }
        if let user = capabilities.holder(where: { isInside($0.inode) }) {
            guard silence(of: user) < staleTimeout else {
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
