import Authentication
import ClusterMap
import Glibc
import Protocol
import SecureTransport
import Wire

/// The requests that wait at the leader: beacons for news, and administrators' commands for a metadata server.
struct MetadataRelay {
    struct Request {
        var request: CommandRequest
        var session: SessionID
        /// The time at which it is answered anyway.
        var deadline: UInt64
    }

    /// In milliseconds.
    static let (beaconInterval, commandTimeout): (UInt64, UInt64) = (1000, 50_000)

    /// A copy of the records, which are slow to decode.
    var fileSystems: [FileSystemRecord] = []
    /// By the instance of the server.
    var beacons: [UInt64: Request] = [:]
    /// By their id.
    var commands: [UInt64: Request] = [:]
}

/// Assigns metadata servers to file systems, and passes commands on to them.
extension MonitorCore {
    func recordBeacon(_ request: CommandRequest, from session: SessionID) {
        let now = process.nowMilliseconds
        let waiting = MetadataRelay.Request(
            request: request, session: session, deadline: now + MetadataRelay.beaconInterval)
        guard let beacon = try? MetadataBeacon(json: request.input) else {
            return answer(waiting, errno: EINVAL, "the beacon cannot be read")
        }
        let instance = beacon.server.instance, isKnown = metadataServers.servers[instance] != nil
        if let earlier = metadataRelay.beacons.removeValue(forKey: instance) { answer(earlier, errno: EALREADY, "") }
        guard map.blocklist[instance] == nil else {
            return answer(waiting, errno: Errno.blocklisted, "another server has taken over")
        }
        metadataServers.record(beacon, from: session, now: now)
        for result in beacon.results { finishCommand(result) }
        metadataRelay.beacons[instance] = waiting
        answerBeacon(of: instance, always: !isKnown || beacon.state == .stopping)
        if !isKnown || beacon.state == .stopping { watchMetadataServers() }
    }

    /// Answers a waiting beacon if there is news for its server.
    private func answerBeacon(of instance: UInt64, always: Bool = false) {
        guard let waiting = metadataRelay.beacons[instance] else { return }
        let beacon = metadataServers.servers[instance]?.beacon
        var reply = MetadataBeacon.Reply(epoch: map.epoch)
        reply.fileSystem = metadataRelay.fileSystems.first { $0.server?.instance == instance }
        if let fileSystem = reply.fileSystem, let beacon {
            reply.isFull = view.isFull(fileSystem)
            for (id, each) in metadataRelay.commands.sorted(by: { $0.value.deadline < $1.value.deadline })
            where each.request.fileSystem == fileSystem.name && !beacon.running.contains(id) {
                let words = each.request.words.joined(separator: " ")
                reply.commands.append(MetadataBeacon.Command(id: id, words: words, arguments: each.request.arguments))
            }
        }
        guard always || !reply.commands.isEmpty || (reply.fileSystem?.epoch ?? 0) != beacon?.knownEpoch else { return }
        reply.keys = records.serviceKeys?.ofMetadataServers.encoded.array ?? []
        reply.requiresAuth = records.requiresAuth
        metadataRelay.beacons[instance] = nil
        answer(waiting, errno: 0, "", output: reply.json())
    }

    func followFileSystems() {
        metadataRelay.fileSystems = records.fileSystems
        for instance in metadataRelay.beacons.keys.sorted() { answerBeacon(of: instance) }
    }

    func watchMetadataServers() {
        let now = process.nowMilliseconds, fileSystems = metadataRelay.fileSystems
        for (instance, waiting) in metadataRelay.beacons where waiting.deadline <= now {
            answerBeacon(of: instance, always: true)
        }
        for (id, waiting) in metadataRelay.commands where waiting.deadline <= now {
            metadataRelay.commands[id] = nil
            answer(waiting, errno: ETIMEDOUT, "no metadata server has answered: see `nacre fs status`")
        }
        guard !fileSystems.isEmpty else { return }
        let hasStandby = !metadataServers.standbys(besides: fileSystems).isEmpty
        if fileSystems.contains(where: {
            isNewlyFormatted($0) || hasStandby && metadataServers.needsServer($0, now: now)
        }) {
            want(.metadataServers)
        }
    }

    private func isNewlyFormatted(_ fileSystem: FileSystemRecord) -> Bool {
        !fileSystem.isFormatted && metadataServers.beacon(of: fileSystem)?.state == .active
    }

    /// One epoch names the successor and blocklists the former server.
    func prepareMetadataServers(_ draft: inout MapDraft) {
        let fileSystems = draft.records.fileSystems
        var standbys = metadataServers.standbys(besides: fileSystems).filter { draft.map.blocklist[$0.instance] == nil }
        for var fileSystem in fileSystems {
            if isNewlyFormatted(fileSystem) {
                fileSystem.isFormatted = true
                draft.set(fileSystem)
            }
            guard metadataServers.needsServer(fileSystem, now: process.nowMilliseconds), !standbys.isEmpty else {
                continue
            }
            let successor = standbys.removeFirst()
            if let former = fileSystem.server { draft.fence(former, now: view.clocks.upperBound) }
            (fileSystem.server, fileSystem.serverSince) = (successor, draft.epoch.rawValue)
            draft.set(fileSystem)
            logEvent(
                "mds.\(successor.name) serves file system '\(fileSystem.name)' from epoch \(draft.epoch) on", &draft)
        }
    }

    // MARK: Commands

    /// Passes a command to the server of its file system. The reply follows when that has sent the result.
    func relay(_ request: CommandRequest, from session: SessionID) {
        let waiting = MetadataRelay.Request(
            request: request, session: session, deadline: process.nowMilliseconds + MetadataRelay.commandTimeout)
        guard let fileSystem = metadataRelay.fileSystems.first(where: { $0.name == request.fileSystem }) else {
            return answer(waiting, errno: ENOENT, FileSystemCommands.missing(request.fileSystem).message)
        }
        guard metadataRelay.commands.count < MonitorBounds.waitingChanges else {
            return answer(
                waiting, errno: EAGAIN, "\(MonitorBounds.waitingChanges) commands wait for metadata servers: try again")
        }
        let id = process.unguessable(8).withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) }
        metadataRelay.commands[id] = waiting
        if let instance = fileSystem.server?.instance { answerBeacon(of: instance) }
    }

    private func finishCommand(_ result: MetadataBeacon.CommandResult) {
        guard var waiting = metadataRelay.commands.removeValue(forKey: result.id) else { return }
        guard result.errno == 0, waiting.request.words == FileSystemCommands.authorizeWords else {
            return answer(waiting, errno: result.errno, result.message, output: result.report?.json() ?? .empty)
        }
        // The server has only looked up the namespaces of the paths.
        waiting.request.input = Bytes(result.report?.json ?? "")
        want(waiting.request, from: waiting.session)
    }

    private func answer(_ waiting: MetadataRelay.Request, errno: Int32, _ message: String, output: Bytes = .empty) {
        guard sessions[waiting.session] != nil else { return }
        let reply = CommandReply(
            number: waiting.request.number, errno: errno, message: Text.cut(message), output: output)
        process.send(.commandReply(reply), to: waiting.session)
    }
}

extension CommandRequest {
    fileprivate var fileSystem: Name { Name(arguments["vol_name"] ?? "") }
}
