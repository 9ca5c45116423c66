import Synchronization
import Wire

/// The memory limit that all connections and event loops of a server share. It covers requests, and the data of replies
/// while sockets are full.
///
/// A connection that holds less than `Limits.ownBytes` may always begin another request, so no connection starves. A
/// blocked connection is unblocked by its own replies, so it need not be woken when another connection releases memory.
/// The total is at most the shared limit, plus `Limits.ownBytes` and one request per connection. An NBD request that is
/// longer than `Limits.ownBytes` must fit into the shared limit, or is split.
///
/// This also protects against clients that do not read their replies. Each such client can hold `Limits.bytesInFlight`,
/// up to a quarter of the limit, indefinitely. Several together can exhaust it. The other clients then continue within
/// `Limits.ownBytes`.
public final class ByteBudget: Sendable {
    private let count = Atomic(0)
    private let limit: Int

    public init() { limit = Limits.serverBytesInFlight }

    /// A large host gives the budget 1/128 of its memory, up to 16 times the usual size.
    package init(on host: HostResources) {
        limit = host.count(perBytes: 128, in: Limits.serverBytesInFlight...16 * Limits.serverBytesInFlight)
    }

    /// Bytes held now.
    package var held: Int { count.load(ordering: .relaxed) }

    /// Whether a connection that already holds `Limits.ownBytes` may hold more.
    package var hasCapacity: Bool { held < limit }

    func hasRoom(for bytes: Int) -> Bool { held + bytes <= limit }

    /// Charges `bytes` to the budget.
    package func hold(_ bytes: Int) { count.wrappingAdd(bytes, ordering: .relaxed) }

    /// Releases `bytes`.
    package func release(_ bytes: Int) {
        guard bytes != 0 else { return }
        let before = count.wrappingSubtract(bytes, ordering: .relaxed).oldValue
        precondition(bytes <= before, "\(bytes) bytes given back of \(before)")
    }
}
