import Protocol
import Storage
import Wire

/// Random numbers from a seed.
struct Mixer: RandomNumberGenerator {
    private var state: UInt64

    init(seed: UInt64) { state = seed &* 0x9e37_79b9_7f4a_7c15 ^ 0x2545_f491_4f6c_dd1d }

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }

    mutating func number(below limit: Int) -> Int { Int(next() >> 33) % limit }
}

/// The kinds of stores that are tested.
enum Variant: String {
    case plain
    case compressed
    /// Compressed, and so full that transactions wait for space.
    case full

    var capacity: Int { self == .full ? 16 << 20 : 64 << 20 }
    /// The first transactions write so many bytes that never change.
    var fillerBytes: Int { self == .full ? capacity - (3 << 20) : 0 }
}

/// Numbered transactions: on few objects, so that they interact, and with every kind of operation. Each stores its
/// number in the PG.
struct Workload {
    static let pg = PGID(pool: PoolID(1), seed: 0)
    static let numberKey = Bytes("number")
    private static let heads = (0..<4).map { n in
        ObjectID(pool: PoolID(1), hash: UInt32(n) &* 0x9e37_79b9, name: ObjectName("object\(n)"))
    }
    private static let clones = heads.prefix(2).flatMap { [$0.at(SnapID(1)), $0.at(SnapID(2))] }
    static let objects = heads + clones
    private static let largest = 320 << 10
    private static let fillerSize = 128 << 10
    /// With compression, so many transactions in a row prefer one object. Meanwhile the others are rewritten.
    private static let burst: UInt64 = 128

    private let variant: Variant
    private let seed: UInt64
    private var random = Mixer(seed: 0)

    init(seed: UInt64, variant: Variant) { (self.seed, self.variant) = (seed, variant) }

    private mutating func bytes(_ count: Int) -> Bytes {
        bytes(count, randomPerKiB: variant == .plain ? 1024 : [16, 256, 512, 512, 1024][random.number(below: 5)])
    }

    private mutating func bytes(_ count: Int, randomPerKiB: Int) -> Bytes {
        var word = random.next()
        return Bytes(count: count) { target in
            for n in 0..<count {
                if n % 8 == 0, n % 1024 < randomPerKiB {
                    word = word &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                }
                target[n] = UInt8(truncatingIfNeeded: word >> UInt64(n % 8 * 8))
            }
        }
    }

    /// The transaction with this number.
    mutating func transaction(_ number: UInt64) -> Transaction {
        random = Mixer(seed: seed &* 0x1_0000_0001 ^ number)
        let isFiller = number <= variant.fillerBytes / Self.fillerSize
        var transaction = Transaction(
            isFiller ? [filler(number)] : (0..<1 + random.number(below: 3)).map { _ in operation(number) })
        let value = Bytes.encoding(capacity: 8) { $0.writeU64(number) }
        transaction.logEntry = (Self.pg, KeyValue(Self.numberKey, value))
        return transaction
    }

    private mutating func filler(_ number: UInt64) -> Transaction.Operation {
        let object = ObjectID(pool: Self.pg.pool, hash: UInt32(number), name: ObjectName("filler\(number)"))
        return .write(object, offset: 0, data: bytes(Self.fillerSize, randomPerKiB: 1024))
    }

    private mutating func operation(_ number: UInt64) -> Transaction.Operation {
        let isAny = variant == .plain || random.number(below: 32) == 0
        let index = isAny ? random.number(below: Self.heads.count) : Int(number / Self.burst) % Self.heads.count
        let object = Self.heads[index]
        let clone = Self.clones[random.number(below: Self.clones.count)]
        let key = Bytes("key\(random.number(below: 20))")
        let offset = random.number(below: Self.largest)
        switch random.number(below: 22) {
        case 0...7: return .write(object, offset: UInt64(offset / 4096 * 4096), data: bytes(4096))
        case 8, 9: return .write(object, offset: UInt64(offset), data: bytes(1 + random.number(below: 20_000)))
        case 10, 11:
            return .write(
                object, offset: UInt64(offset / 65536 * 65536), data: bytes(65536 * (1 + random.number(below: 2))))
        case 12: return .zero(object, offset: UInt64(offset), length: UInt64(1 + random.number(below: 100_000)))
        case 13: return .truncate(object, size: UInt64(offset))
        case 14:
            return .setAttribute(object, name: "a\(random.number(below: 4))", value: bytes(random.number(below: 200)))
        case 15, 16: return .setOmap(object, entries: [KeyValue(key, bytes(random.number(below: 100)))])
        case 17: return .removeOmap(object, keys: [key])
        case 18: return .setPGKeys(Self.pg, entries: [KeyValue(key, bytes(150))])
        case 19: return .clone(clone.head, to: clone)
        case 20: return .remove(clone)
        default:
            return random.number(below: 6) == 0 ? .remove(object) : .clearOmap(object)
        }
    }
}

/// The content after the first transactions.
struct Model {
    struct Object {
        var data: [UInt8] = []
        var attributes: [Name: Bytes] = [:]
        var omap: [Bytes: Bytes] = [:]
    }

    /// How many transactions it includes.
    private(set) var applied: UInt64 = 0
    /// By their index in `Workload.objects`.
    private(set) var objects: [Int: Object] = [:]
    private(set) var pgKeys: [Bytes: Bytes] = [:]

    mutating func apply(_ transaction: Transaction) {
        for operation in transaction.operations { apply(operation) }
        applied += 1
    }

    private func index(_ id: ObjectID) -> Int {
        guard let index = Workload.objects.firstIndex(of: id) else { preconditionFailure("unknown object \(id)") }
        return index
    }

    private mutating func apply(_ operation: Transaction.Operation) {
        switch operation {
        // Only fsck reads the filler.
        case .write(let id, _, _) where !Workload.objects.contains(id): break
        case .write(let id, let offset, let data):
            let end = Int(offset) + data.count
            let at = index(id)
            var object = objects.removeValue(forKey: at) ?? Object()
            if object.data.count < end {
                object.data.append(contentsOf: repeatElement(0, count: end - object.data.count))
            }
            object.data.replaceSubrange(Int(offset)..<end, with: data.array)
            objects[at] = object
        case .zero(let id, let offset, let length):
            guard var object = objects.removeValue(forKey: index(id)) else { return }
            let start = min(object.data.count, Int(offset)), end = min(object.data.count, Int(offset + length))
            object.data.replaceSubrange(start..<end, with: repeatElement(0, count: end - start))
            objects[index(id)] = object
        case .truncate(let id, let size):
            var object = objects.removeValue(forKey: index(id)) ?? Object()
            if object.data.count > Int(size) {
                object.data.removeLast(object.data.count - Int(size))
            } else {
                object.data.append(contentsOf: repeatElement(0, count: Int(size) - object.data.count))
            }
            objects[index(id)] = object
        case .clone(let id, let target): objects[index(target)] = objects[index(id)]
        case .remove(let id): objects[index(id)] = nil
        case .setAttribute(let id, let name, let value): objects[index(id), default: Object()].attributes[name] = value
        case .setOmap(let id, let entries):
            for entry in entries { objects[index(id), default: Object()].omap[entry.key] = entry.value }
        case .removeOmap(let id, let keys): for key in keys { objects[index(id)]?.omap[key] = nil }
        case .clearOmap(let id): objects[index(id)]?.omap = [:]
        case .setPGKeys(_, let entries):
            for entry in entries where entry.key != Workload.numberKey { pgKeys[entry.key] = entry.value }
        default: preconditionFailure("an operation that the workload does not make: \(operation)")
        }
    }
}
