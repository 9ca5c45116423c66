import Authentication
import ClusterMap
import Glibc
import Protocol
import SecureTransport
import Wire

/// The requests that wait at the leader. Beacons wait for changes, and administrators' commands wait for a metadata
/// server.
struct MetadataRelay {
    struct Request {
        var request: CommandRequest
        var session: SessionID
        /// The time at which the request is answered even if nothing has happened.
        var deadline: UInt64
        /// The sender of a command. The monitors do their part even if it is gone by then.
        var sender: (key: SessionTable.CommandKey, peer: MonitorPeer)?
        /// Whether the server is asked for the command's plan.
        var isPlanned = false

        func command(id: UInt64) -> MetadataBeacon.Command {
            let words = (isPlanned ? PlanRequest.word + " " : "") + request.relayedCommand
            return MetadataBeacon.Command(id: id, words: words, arguments: request.arguments)
        }
    }

    /// In milliseconds.
    static let (beaconInterval, commandTimeout): (UInt64, UInt64) = (1000, 50_000)

    /// A copy of the records, which are slow to decode.
    var fileSystems: [FileSystemRecord] = []
    /// The waiting beacons, by server instance.
    var beacons: [UInt64: Request] = [:]
    /// The waiting commands, by command ID.
    var commands: [UInt64: Request] = [:]
}

/// Assigns metadata servers to file systems, and passes commands on to them.
extension MonitorCore {
    func recordBeacon(_ request: CommandRequest, from session: SessionID) {
        let now = process.nowMilliseconds
        let waiting = MetadataRelay.Request(
            request: request, session: session, deadline: now + MetadataRelay.beaconInterval)
        guard let beacon = try? MetadataBeacon(json: request.input) else {
            return respond(waiting, errno: EINVAL, "the beacon cannot be read")
        }
        let instance = beacon.server.instance, isKnown = metadataServers.servers[instance] != nil
        if let earlier = metadataRelay.beacons.removeValue(forKey: instance) { respond(earlier, errno: EALREADY, "") }
        guard map.blocklist[instance] == nil else {
            return respond(waiting, errno: Errno.blocklisted, "another server has taken over")
        }
        metadataServers.record(beacon, from: session, now: now)
        for result in beacon.results { finishCommand(result) }
        metadataRelay.beacons[instance] = waiting
        replyToBeacon(of: instance, always: !isKnown || beacon.state == .stopping)
        if !isKnown || beacon.state == .stopping { watchMetadataServers() }
    }

    /// Answers a waiting beacon if there are changes for its server.
    private func replyToBeacon(of instance: UInt64, always: Bool = false) {
        guard let waiting = metadataRelay.beacons[instance] else { return }
        let beacon = metadataServers.servers[instance]?.beacon
        var reply = MetadataBeacon.Reply(epoch: map.epoch)
        reply.fileSystem = metadataRelay.fileSystems.first { $0.rank(of: instance) != nil }
        if let fileSystem = reply.fileSystem, let beacon {
            reply.isFull = view.isFull(fileSystem)
            let rank = fileSystem.rank(of: instance)
            for (id, each) in metadataRelay.commands.sorted(by: { $0.value.deadline < $1.value.deadline })
            where each.request.fileSystem == fileSystem.name && each.request.rank == rank
                && !beacon.running.contains(id)
            {
                reply.commands.append(each.command(id: id))
            }
        }
        guard always || !reply.commands.isEmpty || (reply.fileSystem?.epoch ?? 0) != beacon?.knownEpoch else { return }
        reply.keys = records.serviceKeys?.ofMetadataServers.encoded.array ?? []
        reply.requiresAuth = records.requiresAuth
        metadataRelay.beacons[instance] = nil
        respond(waiting, errno: 0, "", output: reply.json())
    }

    func handleFileSystemChanges() {
        metadataRelay.fileSystems = records.fileSystems
        for instance in metadataRelay.beacons.keys.sorted() { replyToBeacon(of: instance) }
    }

    func watchMetadataServers() {
        let now = process.nowMilliseconds, fileSystems = metadataRelay.fileSystems
        for instance in metadataRelay.beacons.filter({ $1.deadline <= now }).keys.sorted() {
            replyToBeacon(of: instance, always: true)
        }
        for (id, waiting) in metadataRelay.commands.filter({ $1.deadline <= now }).sorted(by: { $0.key < $1.key }) {
            metadataRelay.commands[id] = nil
            respond(waiting, errno: ETIMEDOUT, "no metadata server has answered: see `nacre fs status`")
        }
        guard !fileSystems.isEmpty else { return }
        metadataServers.findCutOffServers(arbiter.rooms(in: map), map)
        let hasStandby = !metadataServers.standbys(besides: fileSystems).isEmpty
        func needsChange(_ fileSystem: FileSystemRecord) -> Bool {
            let failed = metadataServers.failedRanks(of: fileSystem, now: now)
            return hasStandby && (fileSystem.ranks.count < fileSystem.wantedRanks || !failed.isEmpty)
                || failed.contains { $0 > 0 && fileSystem.ranks[$0].server != nil }
                || fileSystem.ranks.contains(where: isNewlyFormatted)
                || metadataServers.mayRemoveRank(of: fileSystem)
        }
        if fileSystems.contains(where: needsChange) { submitChange(.metadataServers) }
    }

    private func isNewlyFormatted(_ rank: FileSystemRecord.Rank) -> Bool {
        !rank.isFormatted && metadataServers.beacon(of: rank)?.state == .active
    }

    /// Assigns standbys to failed ranks first, and then to new ranks. The same epoch assigns a successor and blocklists
    /// the former server.
    func prepareMetadataServers(_ draft: inout MapDraft) {
        let former = draft.records.fileSystems
        var fileSystems = former
        var standbys = metadataServers.standbys(besides: former).filter { draft.map.blocklist[$0.instance] == nil }
        func vacate(_ rank: inout FileSystemRecord.Rank) {
            guard let failed = rank.server.take() else { return }
            draft.fence(failed, now: view.clocks.upperBound)
            rank.silentAddress = metadataServers.hasEnded(failed.instance) ? nil : failed.address
        }
        func assign(_ number: Int, of fileSystem: inout FileSystemRecord) {
            let successor = standbys.removeFirst()
            fileSystem.ranks[number].server = successor
            fileSystem.ranks[number].since = draft.epoch.rawValue
            logEvent(
                "mds.\(successor.name) serves rank \(number) of file system '\(fileSystem.name)' from epoch \(draft.epoch) on",
                &draft)
        }
        for (index, fileSystem) in former.enumerated() {
            for (number, rank) in fileSystem.ranks.enumerated() where isNewlyFormatted(rank) {
                fileSystems[index].ranks[number].isFormatted = true
            }
            if metadataServers.mayRemoveRank(of: fileSystem), let idle = fileSystems[index].ranks.removeLast().server {
                draft.fence(idle, now: view.clocks.upperBound)
                logEvent("file system '\(fileSystem.name)' no longer needs mds.\(idle.name)", &draft)
            }
            for number in metadataServers.failedRanks(of: fileSystems[index], now: process.nowMilliseconds)
            where number > 0 || !standbys.isEmpty {
                vacate(&fileSystems[index].ranks[number])
                if !standbys.isEmpty { assign(number, of: &fileSystems[index]) }
            }
        }
        for index in fileSystems.indices {
            while fileSystems[index].ranks.count < fileSystems[index].wantedRanks, !standbys.isEmpty {
                fileSystems[index].ranks.append(FileSystemRecord.Rank())
                assign(fileSystems[index].ranks.count - 1, of: &fileSystems[index])
            }
            if fileSystems[index] != former[index] { draft.set(fileSystems[index]) }
        }
    }

    // MARK: Commands

    /// Passes a command to a server of its file system. The sender gets its reply once the server has returned the
    /// result.
    func relay(_ request: CommandRequest, from session: SessionID) {
        var waiting = MetadataRelay.Request(
            request: request, session: session, deadline: process.nowMilliseconds + MetadataRelay.commandTimeout)
        if let key = sessions.key(of: request.number, from: session), let peer = sessions[session]?.peer {
            waiting.sender = (key, peer)
        }
        waiting.isPlanned =
            CommandTable.isPlannedByServer(request.words)
            && (map.supports(.plans) || !PlanRequest(request.arguments).isEmpty)
        guard let fileSystem = metadataRelay.fileSystems.first(where: { $0.name == request.fileSystem }) else {
            return respond(waiting, errno: ENOENT, FileSystemCommands.missing(request.fileSystem).message)
        }
        guard let rank = request.rank, fileSystem.ranks.indices.contains(rank) else {
            return respond(waiting, errno: ENXIO, "file system '\(fileSystem.name)' has no such rank")
        }
        guard metadataRelay.commands.count < MonitorBounds.waitingChanges else {
            return respond(
                waiting, errno: EAGAIN, "\(MonitorBounds.waitingChanges) commands wait for metadata servers: try again")
        }
        let id = process.unguessable(8).withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) }
        metadataRelay.commands[id] = waiting
        if let instance = fileSystem.ranks[rank].server?.instance { replyToBeacon(of: instance) }
    }

    private func finishCommand(_ result: MetadataBeacon.CommandResult) {
        guard var waiting = metadataRelay.commands.removeValue(forKey: result.id) else { return }
        guard result.errno == 0, let (key, peer) = waiting.sender,
            waiting.isPlanned || FileSystemCommands.preparedCommands.contains(waiting.request.words)
        else {
            return respond(waiting, errno: result.errno, result.message, output: result.report?.json() ?? .empty)
        }
        // The server has done its part, and the monitors keep the keys and the audit log.
        waiting.request.input = Bytes(result.report?.json ?? "")
        submitChange(.command(waiting.request, waiting.session, key, peer))
    }

    private func respond(_ waiting: MetadataRelay.Request, errno: Int32, _ message: String, output: Bytes = .empty) {
        guard sessions[waiting.session] != nil else { return }
        let reply = CommandReply(
            number: waiting.request.number, errno: errno, message: Text.truncated(message), output: output)
        process.send(.commandReply(reply), to: waiting.session)
    }
}

extension CommandRequest {
    fileprivate var fileSystem: Name { Name(arguments["vol_name"] ?? "") }
    fileprivate var rank: Int? { words == MetadataBeacon.callCommand ? Int(arguments["rank"] ?? "") : 0 }

    fileprivate var relayedCommand: String {
        words == MetadataBeacon.callCommand ? arguments["words"] ?? "" : words.joined(separator: " ")
    }
}
