import Protocol
import Storage
import Wire

/// Tracks the bases that are stored in advance, while their direct writes wait for the object lock. An object's bases
/// form a chain: each is derived from the previous base. So the shard holders can store several with one flush.
struct BaseChains {
    /// The shards stored in advance for a write that waits for the object lock.
    final class PreparedBase {
        let request: RequestID
        let plan: EncodingPlan
        /// Set once all shard holders have answered.
        private var outcome: DirectWriteOutcome?
        private var completion: ((DirectWriteOutcome) -> Void)?

        init(for request: RequestID, _ plan: EncodingPlan) { (self.request, self.plan) = (request, plan) }

        func complete(_ outcome: DirectWriteOutcome) {
            self.outcome = outcome
            completion?(outcome)
        }

        func whenComplete(_ completion: @escaping (DirectWriteOutcome) -> Void) {
            if let outcome { completion(outcome) } else { self.completion = completion }
        }
    }

    struct Chain {
        /// The newest base of the chain, which is the source for the next. Nil after a prepared base went unused; no
        /// more bases are then stored in advance.
        var last: BaseID?
        /// In the order of their writes.
        var links: [PreparedBase] = []
    }

    /// The maximum number of bases that are stored in advance for one object.
    static var longest: Int { 8 }

    private var chains: [ObjectID: Chain] = [:]

    var heads: [ObjectID] { chains.keys.sorted() }

    subscript(head: ObjectID) -> Chain? { chains.isEmpty ? nil : chains[head] }

    mutating func beginChain(_ head: ObjectID, with base: BaseID?) { chains[head] = Chain(last: base) }

    mutating func append(_ link: PreparedBase, storing base: BaseID, to head: ObjectID) {
        chains[head]?.links.append(link)
        chains[head]?.last = base
    }

    /// Removes and returns the first prepared base, if it matches this request and plan.
    mutating func takePreparedBase(for request: RequestID, to head: ObjectID, _ plan: EncodingPlan) -> PreparedBase? {
        guard let link = self[head]?.links.first, link.request == request, link.plan.source == plan.source,
            link.plan.chunkSize == plan.chunkSize, link.plan.stripes == plan.stripes
        else { return nil }
        return chains[head]?.links.removeFirst()
    }

    /// Removes the object's chain, and returns its unused prepared bases.
    mutating func removeChain(_ head: ObjectID) -> [PreparedBase] { chains.removeValue(forKey: head)?.links ?? [] }
}
