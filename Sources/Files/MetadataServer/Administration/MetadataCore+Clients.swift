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
    func evictClients(of entity: String, mounting path: String, then respond: @escaping CommandCompletion) {
        gatherClients { [self] all, error in
            guard error == nil else { return respond(nil, error) }
            let found = all.filter {
                $0.entity == entity
                    && ($0.metadata["root"] ?? "").split(separator: "/").starts(with: path.split(separator: "/"))
            }
            runConcurrently(Set(found.map(\.id)).sorted(), limit: 16) { [self] id, evicted in
                evictClient("\(id)") { _, error in evicted(error?.errno == ENOENT ? 0 : error?.errno ?? 0) }
            } then: { errno in
                respond(nil, errno == 0 ? nil : FileError(errno))
            }
        }
    }

    /// Evicts a client through one rank, which blocklists it. The other ranks see the blocklist entry, and end their
    /// own sessions with that client.
    func evictClient(_ text: String, then respond: @escaping CommandCompletion) {
        let id = UInt64(text.trimmingPrefix("client.").trimmingPrefix("id="))
        if let session = id.flatMap({ sessions[$0] }) {
            return evict(session, "an administrator has asked for that") { respond(nil, nil) }
        }
        gatherClients { [self] all, error in
            guard let found = all.first(where: { $0.id == id }) else {
                return respond(
                    nil, error ?? FileError(ENOENT, "there is no client '\(Text.short(text))': see `fs client ls`"))
            }
            call(rank: found.rank, "fs client evict", ["id": text]) { respond(nil, $0.error) }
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
