import RADOS
import Synchronization
import Wire

/// Batches vote requests. One request covers all images that a connection has open in a pool or namespace.
final class SharedPoll: Sendable {
    private struct Place: Hashable {
        var connection: UInt64
        var pool: PoolID
        var namespace: Name
    }

    private struct Reference { weak var poll: SharedPoll? }

    private struct Query {
        var term: VotePoll.Term
        var answer: @Sendable (Vote) -> Void
    }

    private struct State {
        /// Nil while a task is running the poll.
        var poll: VotePoll?
        var queries: [Query] = []
    }

    private static let shared = Mutex<[Place: Reference]>([:])
    private let network: SiteConnections
    private let state: Mutex<State>

    /// The poll for a pool, which lasts while any image holds it. Must be called on the pool's loop.
    static func of(_ pool: RADOSPool) -> SharedPoll {
        let place = Place(connection: pool.connection, pool: pool.id, namespace: pool.namespace)
        return shared.withLock { shared in
            if let poll = shared[place]?.poll { return poll }
            let poll = SharedPoll(pool)
            shared = shared.filter { $0.value.poll != nil }
            shared[place] = Reference(poll: poll)
            return poll
        }
    }

    private init(_ pool: RADOSPool) {
        network = SiteConnections(pool)
        state = Mutex(State(poll: VotePoll(ImageStore(pool: pool), network)))
    }

    deinit { Task { [network] in await network.close() } }

    /// Requests a vote, and calls `answer` on any thread. If a poll is already running, its result might be stale, so
    /// the request waits for the next poll.
    func requestVote(_ term: VotePoll.Term, _ answer: @escaping @Sendable (Vote) -> Void) {
        let idle = state.withLock { state in
            state.queries.append(Query(term: term, answer: answer))
            return state.poll.take()
        }
        if let idle { Task { await run(idle) } }
    }

    private func run(_ idle: VotePoll) async {
        var poll = idle
        while true {
            let queries = state.withLock { [poll] state in
                if state.queries.isEmpty { state.poll = poll }
                defer { state.queries = [] }
                return state.queries
            }
            guard !queries.isEmpty else { return }
            for (query, vote) in zip(queries, await poll.votes(on: queries.map(\.term))) {
                query.answer(vote)
            }
        }
    }
}
