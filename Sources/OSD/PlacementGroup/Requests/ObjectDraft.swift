import Protocol
import Storage
import Wire

/// An object's state after a request's steps so far: the stored object, and the operations that these steps will apply
/// to it. Later steps of the request see this state before anything is stored.
///
/// Requests have few steps, so lookups simply go through the operations. A request that reads nothing pays nothing.
struct ObjectDraft {
    /// The object that the operations change.
    let object: ObjectID
    /// Whether the object exists after the operations.
    var exists: Bool
    /// Whether the object is in the store. If so, whatever no operation has set is read from there.
    let isStored: Bool
    /// True if a step removed the object, even if a later step created it again.
    private(set) var isRemoved = false
    /// The store operations of the steps, all of them on `object`.
    private(set) var operations: [Transaction.Operation] = []
    /// The operations at the client's offsets, once `operations` were translated for a layout.
    private(set) var clientOperations: [Transaction.Operation]?
    /// The outputs of the steps for the client.
    var outputs: [Bytes] = []
    /// The cost of the changes that loaded classes have made.
    var classBytes = 0

    /// The flags of the stored object.
    let flags: ObjectFlags

    init(_ object: ObjectID, exists: Bool, flags: ObjectFlags = []) {
        self.object = object
        self.exists = exists
        self.flags = flags
        isStored = exists
    }

    /// False if the object is unchanged. That includes a nonexistent object that was created and removed again.
    var isChanged: Bool { !operations.isEmpty && (isStored || exists) }

    /// True while no operation has freed a block of the stored object.
    var keepsBlocks: Bool {
        operations.allSatisfy { operation in
            switch operation {
            case .touch, .write: true
            default: false
            }
        }
    }

    /// Replaces the client's operations with equivalent operations for an object that has a layout. No step must be
    /// added afterwards.
    mutating func replaceOperations(to stored: [Transaction.Operation]) {
        (clientOperations, operations) = (operations, stored)
    }

    /// Adds one more store operation.
    mutating func append(_ operation: Transaction.Operation) {
        operations.append(operation)
        if case .remove = operation {
            exists = false
            isRemoved = isStored
        } else {
            exists = true
        }
    }
}
