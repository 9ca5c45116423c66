import Protocol
import Wire

/// The primary's unanswered requests to shard holders.
struct ShardCalls {
    struct Call {
        let osd: OSDID
        let request: ShardRequest
        /// When the request was first sent, in milliseconds.
        let since: UInt64
        /// Called with nil if a stray OSD does not reply. Requests to shard holders do not time out, because the
        /// failure of a shard holder ends the interval.
        let completion: (ShardReply?) -> Void
    }

    private var calls: [UInt32: Call] = [:]
    private var lastNumber: UInt32 = 0

    mutating func add(_ call: Call) -> UInt32 {
        repeat { lastNumber &+= 1 } while calls[lastNumber] != nil
        calls[lastNumber] = call
        return lastNumber
    }

    /// Ends a call that went to this OSD.
    mutating func takeCall(_ number: UInt32, to osd: OSDID) -> Call? {
        calls[number]?.osd == osd ? calls.removeValue(forKey: number) : nil
    }

    /// Calls in the order in which they were made.
    func all(where isIncluded: (Call) -> Bool) -> [(key: UInt32, value: Call)] {
        calls.filter { isIncluded($0.value) }.sorted { $0.key < $1.key }
    }

    /// Forgets all calls. Their numbers are not used again, so late replies are ignored.
    mutating func removeAll() { calls.removeAll() }
}
