import DequeModule
import Protocol
import Wire

/// The results of requests by client and number, for duplicate detection. A client numbers its requests in sending
/// order, so nearly every request is newer than all known ones. It is appended, and one comparison shows that it is not
/// a resend.
struct KnownRequests: Sendable {
    fileprivate struct Known {
        var number: UInt64
        var counter: UInt64
        var epoch: Epoch
        var errno: Int32

        init(_ number: UInt64, _ outcome: PGLog.Outcome) {
            self.number = number
            (counter, epoch, errno) = (outcome.version.counter, outcome.version.epoch, outcome.errno)
        }

        var outcome: PGLog.Outcome {
            PGLog.Outcome(version: Version(epoch: epoch, counter: counter), errno: errno)
        }
    }

    /// Each client's requests in order of their numbers; no deque is empty. Clients choose the keys, hence the standard
    /// hash.
    private var clients: [UInt64: Deque<Known>] = [:]

    /// The result of a request; nil when the request is not known.
    func outcome(of request: RequestID) -> PGLog.Outcome? {
        guard let known = clients[request.client], let last = known.last, request.number <= last.number else {
            return nil
        }
        let index = known.index(of: request.number)
        return known[index].number == request.number ? known[index].outcome : nil
    }

    /// Records the result of a request, and replaces any earlier one.
    mutating func record(_ outcome: PGLog.Outcome, of request: RequestID) {
        clients[request.client, default: []].put(Known(request.number, outcome))
    }

    /// Forgets these requests. A request is kept if its known version differs from the version in `records`.
    mutating func forget(_ records: [RecordedRequest]) {
        var rest = records[...]
        while let client = rest.first?.request.client {
            // Take the deque out of the dictionary while changing it. Most of the records belong to one client.
            var known = clients.removeValue(forKey: client) ?? []
            while let record = rest.first, record.request.client == client {
                known.remove(record.request.number, of: record.version)
                rest.removeFirst()
            }
            if !known.isEmpty { clients[client] = known }
        }
    }
}

/// Changed in place: copying thousands of entries for each change would cost more than the rest of a write.
extension Deque<KnownRequests.Known> {
    /// The index of the first request numbered `number` or higher. `number` must not exceed the last request's.
    fileprivate func index(of number: UInt64) -> Int {
        // The oldest are the first to be forgotten.
        if let first, number <= first.number { return 0 }
        var low = 1
        var high = count - 1
        while low < high {
            let middle = (low + high) / 2
            if self[middle].number < number { low = middle + 1 } else { high = middle }
        }
        return low
    }

    fileprivate mutating func put(_ new: Element) {
        guard let last, new.number <= last.number else { return append(new) }
        let index = index(of: new.number)
        if self[index].number == new.number { self[index] = new } else { insert(new, at: index) }
    }

    fileprivate mutating func remove(_ number: UInt64, of version: Version) {
        guard let last, number <= last.number else { return }
        let index = index(of: number)
        if self[index].number == number, self[index].outcome.version == version { remove(at: index) }
    }
}
