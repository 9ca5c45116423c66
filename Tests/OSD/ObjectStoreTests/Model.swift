import Glibc
import ObjectStore
import Protocol
import Simulation
import Storage
import Wire

/// The expected content of a store: a simple implementation of the operations.
struct Model: Equatable {
    struct Object: Equatable {
        var data: [UInt8] = []
        var attributes: [Name: Bytes] = [:]
        var omap: [Bytes: Bytes] = [:]

        static func == (left: Object, right: Object) -> Bool {
            left.data.count == right.data.count && memcmp(left.data, right.data, left.data.count) == 0
                && left.attributes == right.attributes && left.omap == right.omap
        }
    }

    var objects: [ObjectID: Object] = [:]
    var groups: [PGID: [Bytes: Bytes]] = [:]

    mutating func apply(_ transaction: Transaction) {
        for operation in transaction.operations { apply(operation) }
        if let (group, entry) = transaction.logEntry { apply(.setPGKeys(group, entries: [entry])) }
    }

    private mutating func apply(_ operation: Transaction.Operation) {
        switch operation {
        case .touch(let id):
            objects[id, default: Object()].attributes["", default: .empty] = .empty
            objects[id]?.attributes[""] = nil
        case .write(let id, let offset, let data):
            let end = Int(offset) + data.count
            var object = objects[id] ?? Object()
            if object.data.count < end { object.data.resize(to: end) }
            object.data.put(data, at: Int(offset))
            objects[id] = object
        case .zero(let id, let offset, let length):
            guard let size = objects[id]?.data.count, Int(offset) < size else { return }
            objects[id]?.data.clear(Int(offset)..<min(size, Int(offset + length)))
        case .truncate(let id, let size):
            objects[id, default: Object()].data.resize(to: Int(size))
        case .remove(let id):
            objects[id] = nil
        case .setAttribute(let id, let name, let value):
            objects[id, default: Object()].attributes[name] = value
        case .removeAttribute(let id, let name):
            objects[id]?.attributes[name] = nil
        case .setOmap(let id, let entries):
            for entry in entries { objects[id, default: Object()].omap[entry.key] = entry.value }
        case .removeOmap(let id, let keys):
            for key in keys { objects[id]?.omap[key] = nil }
        case .clearOmap(let id):
            objects[id]?.omap = [:]
        case .removeOmapRange(let id, let from, let to):
            for key in objects[id]?.omap.keys.filter({ key in !(key < from) && to.map { key < $0 } ?? true }) ?? [] {
                objects[id]?.omap[key] = nil
            }
        case .clone(let id, let target):
            if id != target { objects[target] = objects[id] }
        case .cloneRange(let id, let target, let offset, let length, let at):
            guard let source = objects[id] else { return }
            apply(.touch(target))
            let piece = Array(source.data.dropFirst(Int(offset)).prefix(Int(length)))
            if !piece.isEmpty { apply(.write(target, offset: at, data: Bytes(piece))) }
        case .setPGKeys(let group, let entries):
            for entry in entries { groups[group, default: [:]][entry.key] = entry.value }
        case .removePGKeys(let group, let from, let to):
            groups[group] = groups[group]?.filter { $0.key < from || $0.key >= to }
            if groups[group]?.isEmpty == true { groups[group] = nil }
        case .removeGroup(let group):
            groups[group] = nil
        }
    }
}

/// Bulk versions of the tests' most frequent operations. Byte by byte, they take ten times as long in a debug build.
extension [UInt8] {
    /// Truncates the array, or pads it with zeros.
    mutating func resize(to size: Int) {
        self = [UInt8](unsafeUninitializedCapacity: size) { target, count in
            let retained = Swift.min(size, self.count)
            let bytes = UnsafeMutableRawBufferPointer(target)
            withUnsafeBytes { bytes.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[..<retained])) }
            memset(target.baseAddress! + retained, 0, size - retained)
            count = size
        }
    }

    mutating func put(_ bytes: Bytes, at offset: Int) {
        precondition(offset + bytes.count <= count, "\(bytes.count) bytes at \(offset) of \(count)")
        withUnsafeMutableBytes { target in
            bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: target[offset...]).copyMemory(from: $0) }
        }
    }

    /// Fills a range with zeros.
    mutating func clear(_ range: Range<Int>) {
        precondition(range.upperBound <= count, "\(range) of \(count)")
        withUnsafeMutableBytes { _ = memset($0.baseAddress! + range.lowerBound, 0, range.count) }
    }
}

extension SeededGenerator {
    mutating func number(_ range: Range<Int>) -> Int { Int.random(in: range, using: &self) }
}

/// Random transactions on a few objects and PGs, so that they interact.
struct Workload {
    var generator: SeededGenerator
    private(set) var objects: [ObjectID]
    let groups: [PGID]
    var largestObject = 400 << 10
    /// Writes only whole units, which go to new space. On a small disk, each write reuses space that was just freed.
    var wholeUnits = false
    /// Whether data shrinks to about a half.
    var isCompressible = false
    /// Many operations write to one head, clone it, and remove the clones, as snapshots do.
    var hasVersions = false {
        didSet { if hasVersions { objects += Self.versions } }
    }
    /// Clones only versions of one object, as format 8 requires, and also sets the attribute that counts depend on.
    var isCountable = false
    private static let versions = ((1...5).map { SnapID($0) } + [.head]).map {
        ObjectID(pool: PoolID(1), hash: 77, name: ObjectName("versioned"), snap: $0)
    }

    init(seed: UInt64, objects: Int? = nil) {
        generator = SeededGenerator(seed: seed)
        // Sometimes a few objects that are used often, sometimes more than the cache holds. Some share a hash or a
        // name, and some names contain zero bytes.
        let count = [4, 9, 30][generator.number(0..<3)]
        self.objects = (0..<(objects ?? count)).map(Self.object)
        groups = [PGID(pool: PoolID(1), seed: 0), PGID(pool: PoolID(1), seed: 255), PGID(pool: PoolID(2), seed: 1)]
    }

    private static func object(_ n: Int) -> ObjectID {
        let name = n % 4 == 1 ? "o\0\(n)" : "object\(n / 3)"
        let snap = n % 3 == 0 ? SnapID.head : SnapID(UInt64(n))
        let hash = UInt32(n / 2) &* 0x9e37_79b9
        return ObjectID(pool: PoolID(n % 6 < 5 ? 1 : -3), hash: hash, name: ObjectName(name), snap: snap)
    }

    mutating func number(_ range: Range<Int>) -> Int { generator.number(range) }

    mutating func bytes(_ count: Int) -> Bytes {
        var word = generator.next()
        return Bytes(count: count) { [isCompressible] target in
            var at = 0
            while at < count {
                word = word &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                memcpy(target.baseAddress! + at, &word, min(8, count - at))
                at += 8
                guard isCompressible, at < count, word >> 58 == 0 else { continue }
                memset(target.baseAddress! + at, 0x20, min(512, count - at))
                at += 512
            }
        }
    }

    private mutating func range() -> (offset: UInt64, length: Int) {
        switch number(0..<8) {
        case 0...3:
            return (UInt64(number(0..<largestObject / 4096) * 4096), 4096 * number(1..<3))
        case 4, 5:
            return (UInt64(number(0..<largestObject)), number(1..<9000))
        case 6:
            return (UInt64(number(0..<4) * 65536), 65536 * number(1..<3))
        default:
            return (UInt64(number(0..<largestObject / 512) * 512), number(1..<100_000))
        }
    }

    private mutating func key() -> Bytes { Bytes("key\(number(0..<12))") }

    private mutating func manyKeys() -> [KeyValue] {
        let first = number(0..<12)
        return (0..<number(60..<90)).map { KeyValue(Bytes("key\(first).\($0)"), bytes(3)) }
    }

    private mutating func cloneTarget(of object: ObjectID) -> ObjectID {
        let all = objects.filter { !isCountable || $0.isSameObject(as: object) }
        return all[number(0..<all.count)]
    }

    /// The attribute in which a PG says which blocks a version has inherited.
    static func snapshots(of version: ObjectID, overlap: Bytes) -> Transaction.Operation {
        let value = Bytes.encoding { writer in
            writer.versioned(1) { w in
                version.snap == .head ? w.writeU64(1) : w.writeU32(0)
                w.writeBytes(overlap)
            }
        }
        return .setAttribute(version, name: VersionAttributes.snapshots, value: value)
    }

    private mutating func countedAttribute(of object: ObjectID) -> Transaction.Operation {
        switch number(0..<8) {
        case 0: .removeAttribute(object, name: VersionAttributes.snapshots)
        case 1: .removeAttribute(object, name: VersionAttributes.layout)
        case 2: .setAttribute(object, name: VersionAttributes.layout, value: bytes(number(0..<100)))
        default: Self.snapshots(of: object, overlap: bytes(number(0..<14)))
        }
    }

    /// Mostly with equal alignment, so that units can be shared. Often extends to the end of the object.
    private mutating func cloneRange(_ object: ObjectID) -> Transaction.Operation {
        let target = cloneTarget(of: object)
        let (offset, length) = range()
        let count = UInt64([length, 65536 * number(1..<5), largestObject][number(0..<3)])
        switch number(0..<4) {
        case 0, 1:
            let from = UInt64(number(0..<4) * 65536)
            return .cloneRange(object, to: target, offset: from, length: count, at: UInt64(number(0..<4) * 65536))
        case 2:
            return .cloneRange(object, to: target, offset: offset, length: count, at: offset)
        default:
            return .cloneRange(
                object, to: target, offset: offset, length: count, at: UInt64(number(0..<largestObject)))
        }
    }

    /// The last two names look identical.
    private static let attributes: [Name] = ["a0", "a1", "caf\u{e9}", "cafe\u{301}"]

    private mutating func operationOnVersions() -> Transaction.Operation {
        let head = Self.versions[5], clone = Self.versions[number(0..<5)]
        let offset = UInt64(number(0..<256) * 512)
        switch number(0..<32) {
        case 0..<4: return .clone(head, to: clone)
        case 4..<9: return .remove(clone)
        case 9: return .clone(clone, to: head)
        case 10, 11: return .zero(head, offset: offset, length: UInt64(number(1..<20_000)))
        case 12..<18: return .write(head, offset: offset, data: bytes(512 * number(1..<12)))
        default: return .write(head, offset: offset / 4096 * 4096, data: bytes(4096))
        }
    }

    private mutating func operation() -> Transaction.Operation {
        let object = objects[number(0..<objects.count)]
        let group = groups[number(0..<groups.count)]
        if wholeUnits {
            return .write(object, offset: UInt64(number(0..<4) * 65536), data: bytes(65536 * number(1..<3)))
        }
        if isCountable, number(0..<10) == 0 { return countedAttribute(of: object) }
        if hasVersions, number(0..<3) > 0 { return operationOnVersions() }
        switch number(0..<32) {
        case 24...26: return .clone(object, to: cloneTarget(of: object))
        case 27, 28: return cloneRange(object)
        case 29:
            let (a, b) = (key(), key())
            return .removeOmapRange(object, from: min(a, b), to: number(0..<3) == 0 ? nil : max(a, b))
        case 30:
            // More keys than the store removes one by one.
            return .setOmap(object, entries: manyKeys())
        case 31: return .setPGKeys(group, entries: manyKeys())
        case 0: return .touch(object)
        case 1...9:
            let (offset, length) = range()
            return .write(object, offset: offset, data: bytes(length))
        case 10, 11:
            let (offset, length) = range()
            return .zero(object, offset: offset, length: UInt64(length))
        case 12: return .truncate(object, size: UInt64(number(0..<largestObject)))
        case 13: return .remove(object)
        case 14, 15: return .setAttribute(object, name: Self.attributes[number(0..<4)], value: bytes(number(0..<300)))
        case 16: return .removeAttribute(object, name: Self.attributes[number(0..<4)])
        case 17: return .setOmap(object, entries: [KeyValue(key(), bytes(20)), KeyValue(key(), bytes(200))])
        case 18: return .removeOmap(object, keys: [key(), key()])
        case 19: return .clearOmap(object)
        case 20, 21: return .setPGKeys(group, entries: [KeyValue(key(), bytes(150)), KeyValue(key(), bytes(9))])
        case 22:
            let (a, b) = (key(), key())
            return .removePGKeys(group, from: min(a, b), to: max(a, b))
        default:
            return number(0..<4) == 0 ? .removeGroup(group) : .setPGKeys(group, entries: [KeyValue(key(), bytes(5))])
        }
    }

    mutating func transaction() -> Transaction {
        var transaction = Transaction((0..<number(1..<5)).map { _ in operation() })
        if number(0..<3) == 0 { transaction.logEntry = (groups[number(0..<groups.count)], KeyValue(key(), bytes(100))) }
        return transaction
    }
}
