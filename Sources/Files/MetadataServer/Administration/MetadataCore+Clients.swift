import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// A client's session at one rank.
struct ClientSummary: Report {
    var id: UInt64
    var rank: Int
    var entity: String
    var address: String
    var state: String
    var capabilities: Int
    var requests: Int
    var metadata: [String: String]
}

/// `fs client ls` and `fs client evict`. A client has a session with each rank that it has used.
extension MetadataCore {
    var clientSummaries: [ClientSummary] {
        sessions.sortedByID.map { session in
            let state =
                if session.afterEviction != nil { "killing" } else if awaitedClients.contains(session.id) {
                    "reconnecting"
                } else {
                    silenceDuration(of: session) >= sessionTimeout ? "stale" : "open"
                }
            return ClientSummary(
                id: session.id, rank: rank, entity: session.record.entity, address: session.record.address,
                state: state,
                capabilities: session.inodes.count, requests: session.requests.count, metadata: session.record.metadata)
        }
    }

    /// The sessions of all ranks that have a server, by rank.
    private func gatherClients(then done: @escaping ([ClientSummary], FileError?) -> Void) {
        var (all, failure) = (clientSummaries, FileError?.none)
        let ranks = otherRanks.filter { !failedRanks.contains($0) }
        runConcurrently(ranks, limit: ranks.count) { [self] rank, replied in
            call(rank: rank, RankCall.clients.rawValue) { result in
                switch result.decoded([ClientSummary].self) {
                case .success(let summaries): all += summaries
                case .failure(let error): failure = error
                }
                replied(0)
            }
        } then: { _ in
            done(all.sorted { $0.rank < $1.rank }, failure)
        }
    }

    func listClients(then respond: @escaping CommandCompletion) {
        gatherClients { all, error in
            guard error == nil else { return respond(nil, error) }
            let clients = Dictionary(grouping: all, by: \.id).sorted { $0.key < $1.key }.map(\.value)
            respond(Self.makeClientReport(clients.map { $0.dropFirst().reduce($0[0]) { $0.adding($1) } }), nil)
        }
    }

    private static func makeClientReport(_ clients: [ClientSummary]) -> CephReport {
        let fields = clients.map { each -> JSONFields in
            [
                "id": each.id, "entity": each.entity, "state": each.state, "num_caps": each.capabilities,
                "inst": "client.\(each.id) \(each.address)", "requests_in_flight": each.requests,
                "client_metadata": JSONFields(each.metadata.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }),
            ]
        }
        let rows = clients.map { each in
            [
                "\(each.id)", each.entity, each.metadata["hostname"] ?? "", each.metadata["root"] ?? "", each.state,
                "\(each.capabilities)",
            ].map(Text.clean)
        }
        let titles: [(String, Alignment)] = [
            ("ID", .left), ("KEY", .left), ("HOST", .left), ("ROOT", .left), ("STATE", .left), ("CAPS", .right),
        ]
        return CephReport(fields, text: TextFormat.table(titles, rows).split(separator: "\n").joined(separator: "\n"))
    }

    /// Evicts the clients that use the key `entity` and have mounted `path` or a directory below it.
    func evictClients(
        of entity: String, mounting path: String, plan: PlanRequest?, then respond: @escaping CommandCompletion
    ) {
        gatherClients { [self] all, error in
            guard error == nil else { return respond(nil, error) }
            let found = all.filter {
                $0.entity == entity
                    && ($0.metadata["root"] ?? "").split(separator: "/").starts(with: path.split(separator: "/"))
            }
            evictAll(found, for: "fs subvolume evict", plan, then: respond)
        }
    }

    /// Answers `fs client evict` with a `PlannedResult`.
    func evictClient(_ text: String, plan: PlanRequest, then respond: @escaping CommandCompletion) {
        findClient(text) { [self] result in
            switch result {
            case .success(let client): evictAll([client], for: "fs client evict", plan, then: respond)
            case .failure(let error): respond(nil, error)
            }
        }
    }

    /// With a request, the report is a `PlannedResult`.
    private func evictAll(
        _ sessions: [ClientSummary], for command: String, _ request: PlanRequest?,
        then respond: @escaping CommandCompletion
    ) {
        let clients = Dictionary(sessions.map { ($0.id, $0) }) { first, _ in first }.values.sorted { $0.id < $1.id }
        let items = clients.map {
            Plan.Item("session", id: "\($0.id)", name: Name("client.\($0.id)"), "with the data that it has not written")
        }
        let plan = Plan(
            command, targets: items, losses: items,
            users: clients.map { "\(Text.short($0.entity)) on \(Text.short($0.metadata["hostname"] ?? $0.address))" },
            stops: clients.isEmpty ? [] : ["Each of these mounts fails until it is mounted again."])
        do throws(FileError) {
            if let answer = try request?.earlyAnswer(for: plan) { return respond(answer, nil) }
        } catch {
            return respond(nil, error)
        }
        runConcurrently(clients.map(\.id), limit: 16) { [self] id, evicted in
            evictClient("\(id)") { _, error in evicted(error?.errno == ENOENT ? 0 : error?.errno ?? 0) }
        } then: { errno in
            respond(request.map { _ in CephReport(encoding: PlannedResult(plan)) }, errno == 0 ? nil : FileError(errno))
        }
    }

    /// Asks other ranks only for a client that has no session here.
    private func findClient(_ text: String, then done: @escaping (Result<ClientSummary, FileError>) -> Void) {
        let id = UInt64(text.trimmingPrefix("client.").trimmingPrefix("id="))
        if let own = clientSummaries.first(where: { $0.id == id }) { return done(.success(own)) }
        gatherClients { all, error in
            let missing = FileError(ENOENT, "there is no client '\(Text.short(text))': see `fs client ls`")
            done(all.first { $0.id == id }.map { .success($0) } ?? .failure(error ?? missing))
        }
    }

    /// Evicts a client through one rank, which blocklists it. The other ranks see the blocklist entry, and end their
    /// own sessions with that client.
    func evictClient(_ text: String, then respond: @escaping CommandCompletion) {
        findClient(text) { [self] result in
            switch result {
            case .failure(let error): respond(nil, error)
            case .success(let found):
                guard let session = sessions[found.id] else {
                    return call(rank: found.rank, "fs client evict", ["id": text]) { respond(nil, $0.error) }
                }
                evict(session, "an administrator has asked for that") { respond(nil, nil) }
            }
        }
    }
}

extension ClientSummary {
    /// Combines the sessions of one client on two ranks.
    fileprivate func adding(_ other: ClientSummary) -> ClientSummary {
        var sum = self
        (sum.capabilities, sum.requests) = (capabilities + other.capabilities, requests + other.requests)
        if state == "open" { sum.state = other.state }
        return sum
    }
}
