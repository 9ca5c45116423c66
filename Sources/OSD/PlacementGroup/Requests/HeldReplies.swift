import Protocol
import Storage
import Wire

/// Write replies that are held back. All members have logged these writes, but too few had space for the data.
struct HeldReplies {
    private var replies: [ObjectID: [(reply: OperationReply, client: SessionID)]] = [:]

    var isEmpty: Bool { replies.isEmpty }

    mutating func add(_ reply: OperationReply, to client: SessionID, for object: ObjectID) {
        replies[object, default: []].append((reply, client))
    }

    /// Removes the replies for an object, oldest first.
    mutating func take(for object: ObjectID) -> [(reply: OperationReply, client: SessionID)] {
        replies.removeValue(forKey: object) ?? []
    }
}
