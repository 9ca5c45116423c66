/// The state of an object as clients see it: the specification that histories are checked against. Its data is a
/// sequence of blocks with one value each (0 for zeros), so that a state consists of a few numbers. The client decides
/// how many bytes a block has.
public struct ObjectModel: Hashable, Sendable {
    /// True when the object exists.
    public private(set) var exists = false
    /// The values of its blocks; their number is its size.
    public private(set) var blocks: [UInt64] = []
    /// The value of its attribute; 0 for none.
    public private(set) var attribute: UInt64 = 0
    /// The value of its omap entry; 0 for none.
    public private(set) var entry: UInt64 = 0

    /// An object that does not exist.
    public init() {}

    /// A step of a request. Written values are never 0, and should never be written twice.
    public enum Step: Hashable, Sendable {
        /// Returns the values of those blocks in the range that exist.
        case read(Range<Int>)
        /// Returns the size in blocks.
        case stat
        /// Returns the attribute; fails when there is none.
        case getAttribute
        /// Returns the entry, 0 for none.
        case getEntry
        /// Fails unless the object exists.
        case assertExists
        /// Fails unless the entry has this value.
        case compareEntry(UInt64)
        /// Fails when the object exists.
        case create
        case write(Range<Int>, UInt64)
        /// The object has these blocks and no others.
        case writeFull(Int, UInt64)
        case zero(Range<Int>)
        /// The `zero` of Ceph's clients, which shortens the object if the range reaches its end.
        case discard(Range<Int>)
        case truncate(Int)
        /// Fails when there is no object.
        case remove
        case setAttribute(UInt64)
        case setEntry(UInt64)
        case removeEntry
        /// Restores the object to its state at a snapshot. It is the only step of its request, and `VersionedObject`
        /// executes it.
        case rollback(UInt64)

        /// True when it changes the object.
        public var isWrite: Bool {
            switch self {
            case .read, .stat, .getAttribute, .getEntry, .assertExists, .compareEntry: false
            default: true
            }
        }
    }

    /// The answer to a client.
    public struct Outcome: Hashable, Sendable, CustomStringConvertible {
        /// 0, or the errno that failed the request.
        public var errno: Int32
        /// The results of its steps, in sequence; empty when the request failed or changed the object.
        public var values: [UInt64]

        public init(errno: Int32 = 0, values: [UInt64] = []) {
            self.errno = errno
            self.values = values
        }

        public var description: String { errno == 0 ? "\(values)" : "errno \(errno)" }
    }

    /// The errno of a request for which there was no space: it changed nothing, whatever the state.
    public static let noSpace: Int32 = 28

    /// Executes a request atomically: all of its steps, or, when one fails, none.
    public mutating func apply(_ steps: [Step]) -> Outcome {
        var next = self
        var outcome = Outcome()
        for step in steps {
            if let errno = next.apply(step, of: self, &outcome.values) { return Outcome(errno: errno) }
        }
        self = next
        return outcome
    }

    /// Executes a step; returns its errno if it fails.
    private mutating func apply(_ step: Step, of before: ObjectModel, _ values: inout [UInt64]) -> Int32? {
        switch step {
        case .read(let range):
            guard before.exists else { return 2 }
            values += before.blocks[range.clamped(to: 0..<before.blocks.count)]
        case .stat:
            guard before.exists else { return 2 }
            values.append(UInt64(before.blocks.count))
        case .getAttribute:
            guard before.exists, before.attribute != 0 else { return 2 }
            values.append(before.attribute)
        case .getEntry:
            guard before.exists else { return 2 }
            values.append(before.entry)
        case .assertExists:
            if !before.exists { return 2 }
        case .compareEntry(let expected):
            if before.entry != expected { return 125 }
        default:
            return change(by: step)
        }
        return nil
    }

    private mutating func change(by step: Step) -> Int32? {
        switch step {
        case .create:
            if exists { return 17 }
            exists = true
        case .write(let range, let value):
            exists = true
            extend(to: range.upperBound)
            for index in range { blocks[index] = value }
        case .writeFull(let count, let value):
            exists = true
            blocks = Array(repeating: value, count: count)
        case .zero(let range):
            for index in range.clamped(to: 0..<blocks.count) { blocks[index] = 0 }
        case .discard(let range):
            let isTail = range.upperBound >= blocks.count
            return change(by: isTail ? .truncate(min(range.lowerBound, blocks.count)) : .zero(range))
        case .truncate(let count):
            guard exists else { return nil }
            blocks.removeLast(max(0, blocks.count - count))
            extend(to: count)
        case .remove:
            guard exists else { return 2 }
            self = ObjectModel()
        case .setAttribute(let value):
            exists = true
            attribute = value
        case .setEntry(let value):
            exists = true
            entry = value
        case .removeEntry:
            entry = 0
        default:
            preconditionFailure("\(step) changes nothing")
        }
        return nil
    }

    /// The object, for a failing run.
    var description: String { exists ? "\(blocks)/\(attribute)/\(entry)" : "nothing" }

    private mutating func extend(to count: Int) {
        while blocks.count < count { blocks.append(0) }
    }
}
