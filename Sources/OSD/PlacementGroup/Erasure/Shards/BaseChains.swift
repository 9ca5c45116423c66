import Protocol
import Storage
import Wire

/// The bases of direct writes that are stored while these writes still wait for their object. Each has the previous one
/// as its source, so the shard holders can store several with one flush.
struct BaseChains {
    /// The base for one waiting write.
    final class Link {
        let request: RequestID
        let plan: EncodingPlan
        /// Set once all shard holders have answered.
        private var outcome: DirectBase?
        private var completion: ((DirectBase) -> Void)?

        init(for request: RequestID, _ plan: EncodingPlan) { (self.request, self.plan) = (request, plan) }

        func complete(_ outcome: DirectBase) {
            self.outcome = outcome
            completion?(outcome)
        }

        func whenComplete(_ completion: @escaping (DirectBase) -> Void) {
            if let outcome { completion(outcome) } else { self.completion = completion }
        }
    }

    struct Chain {
        /// The newest base that was begun. Nil if an earlier base of the chain went unused; no more are then stored
        /// ahead.
        var last: BaseID?
        /// In the order of their writes.
        var links: [Link] = []
    }

    /// The most bases of an object that are stored ahead.
    static var longest: Int { 8 }

    private var chains: [ObjectID: Chain] = [:]

    var heads: [ObjectID] { chains.keys.sorted() }

    subscript(head: ObjectID) -> Chain? { chains.isEmpty ? nil : chains[head] }

    mutating func begin(_ head: ObjectID, with base: BaseID?) { chains[head] = Chain(last: base) }

    mutating func append(_ link: Link, storing base: BaseID, to head: ObjectID) {
        chains[head]?.links.append(link)
        chains[head]?.last = base
    }

    /// Removes the first link, if it has the base that this write needs.
    mutating func take(for request: RequestID, to head: ObjectID, _ plan: EncodingPlan) -> Link? {
        guard let link = self[head]?.links.first, link.request == request, link.plan.source == plan.source,
            link.plan.chunkSize == plan.chunkSize, link.plan.stripes == plan.stripes
        else { return nil }
        return chains[head]?.links.removeFirst()
    }

    /// Returns the links that no write has taken.
    mutating func end(_ head: ObjectID) -> [Link] { chains.removeValue(forKey: head)?.links ?? [] }
}
