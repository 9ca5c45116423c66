import Protocol

/// Ends the requests whose client has gone, so that they hold neither memory nor a place in the window.
extension Image {
    /// Fails the abandoned requests that wait here, and sends no further parts of those that have begun.
    func cancelAbandonedRequests() {
        for request in parked.takeAbandoned(.ownership) { request.fail(Errno.inputOutput) }
        for index in dispatchQueue.map(Int.init) where isAbandoned(index) {
            recordFailure(index, Errno.inputOutput)
            requests[index].next = requests[index].lastObject + 1
        }
        dispatchQueuedRequests()
    }

    /// True if only requests without a client are left.
    var isAbandoned: Bool { !replies.contains { $0?.isAwaited == true } }

    /// Selects the requests on objects that no client waits for. Those on layers may serve several requests.
    func abandonedTokens() -> (UInt64) -> Bool {
        let isAbandoned = isAbandoned
        return { [self] token in
            switch PartToken(token) {
            case .part(let part): self.isAbandoned(Int(part.slot))
            case .layer, .comparison: isAbandoned
            case .header: false
            }
        }
    }

    private func isAbandoned(_ index: Int) -> Bool { replies[index]?.isAwaited == false }
}
