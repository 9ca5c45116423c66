import BuiltInClasses
import ClusterMap
import Glibc
import ObjectClass
import PlacementGroup
import Protocol
import RADOS
import Storage
import Wire

/// The objects of a cluster in memory, and what the steps of a compound request do to them. Stricter than an OSD where the
/// protocol leaves it open: a guard on an object that does not exist is ENOENT.
public struct MemoryObjects: Sendable {
    public struct Object: Equatable, Sendable {
        public var data: [UInt8] = []
        public var omap: [Bytes: Bytes] = [:]
        public var attributes: [Name: Bytes] = [:]
        public var watchers: [Watcher] = []

        public init() {}

        /// Uses `memcmp`, because tests are not optimised.
        public static func == (left: Object, right: Object) -> Bool {
            left.data.count == right.data.count && left.omap == right.omap && left.attributes == right.attributes
                && left.watchers == right.watchers
                && left.data.withUnsafeBytes { bytes in
                    right.data.withUnsafeBytes {
                        bytes.count == 0 || memcmp(bytes.baseAddress!, $0.baseAddress!, $0.count) == 0
                    }
                }
        }
    }

    public var objects: [ObjectID: Object] = [:]
    /// Copies of earlier versions and the snapshots that they belong to, oldest first. Nil content means that the
    /// object did not exist.
    public var kept: [ObjectID: [(snaps: Set<SnapID>, content: Object?)]] = [:]
    private var known: [ObjectID: SnapID] = [:]
    /// How often each object was changed.
    private var changes: [ObjectID: UInt64] = [:]
    /// A watcher's reply to a notification; nil if it does not answer.
    public var answer: @Sendable (Watcher, Bytes) -> Bytes? = { _, payload in payload }
    /// If true, only writes that `tryWhenFull` allows may use more space.
    public var isFull = false
    /// The time of day for methods of object classes.
    public var wallNanoseconds: UInt64 = 0
    /// The notifications that were acknowledged by a request.
    public private(set) var acknowledged: [UInt64] = []

    public init() {}

    /// The names of all objects, sorted.
    public var names: [String] { objects.keys.map(\.name.description).sorted() }

    public func object(_ name: String) -> Object? { objects.first { $0.key.name.description == name }?.value }

    /// Does the steps on `id` atomically. Returns the errno and, for success, one output for each step.
    public mutating func execute(
        _ steps: [ObjectOperation], on id: ObjectID, group: (seed: UInt32, count: UInt32), client: UInt64, name: String,
        at snap: SnapID = .head, context: SnapContext = .none
    ) -> (errno: Int32, outputs: [Bytes]) {
        var object = content(of: id, at: snap)
        if isFull, Self.needsSpace(steps, exists: object != nil) { return (Errno.noSpace, []) }
        var outputs: [Bytes] = []
        for step in steps {
            if case .listObjects(let after, let prefix, let limit) = step {
                outputs.append(
                    list(
                        id.pool, group, after: after, prefix: prefix, limit: Int(limit), at: snap,
                        changedSince: snap == .none ? context.snaps.last ?? .none : .none))
                continue
            }
            if case .notify(let payload, _) = step {
                guard let object else { return (Errno.noEntry, []) }
                outputs.append(notify(object.watchers, payload))
                continue
            }
            if case .acknowledge(let number, _, _) = step {
                acknowledged.append(number)
                outputs.append(.empty)
                continue
            }
            if step == .stat, let object {
                let version = Version(epoch: Epoch(1), counter: changes[id, default: 0])
                outputs.append(
                    ObjectStatus(size: UInt64(object.data.count), version: version, modified: 0).encoded)
                continue
            }
            if step == .listSnaps {
                guard let versions = versions(of: id) else { return (Errno.noEntry, []) }
                outputs.append(.encoding { versions.encode(into: &$0) })
                continue
            }
            if case .rollback(let target) = step {
                object = content(of: id, at: target)
                outputs.append(.empty)
                continue
            }
            if case .call(let call) = step {
                let context = MemoryContext(object, client: client, clientName: name, at: wallNanoseconds)
                do throws(ClassFailure) {
                    outputs.append(try ObjectClasses.builtIn.run(call, on: context))
                } catch {
                    guard case .errno(let errno) = error else { preconditionFailure("everything is in memory") }
                    return (errno, [])
                }
                object = context.object
                continue
            }
            var output = Bytes.empty
            let errno =
                step.isWrite
                ? Self.change(&object, step, client: client, name: name) : Self.read(object, step, &output)
            guard errno == 0 else { return (errno, []) }
            outputs.append(output)
        }
        guard steps.contains(where: \.isWrite) else { return (0, outputs) }
        keep(id, for: context)
        if objects[id] != object { changes[id, default: 0] += 1 }
        objects[id] = object
        return (0, outputs)
    }

    private static func needsSpace(_ steps: [ObjectOperation], exists: Bool) -> Bool {
        let isSmall = steps.contains(.tryWhenFull)
        let isMade = steps.contains { if case .create = $0 { true } else { false } }
        return steps.contains { step in
            switch step {
            case .write, .append, .writeSame: true
            case .create: !exists && !isSmall
            case .writeFull, .setOmap, .setAttribute: !isSmall || !(exists || isMade)
            case .call(let call): call.changes && !isSmall
            default: false
            }
        }
    }

    private func notify(_ watchers: [Watcher], _ payload: Bytes) -> Bytes {
        var result = NotifyResult()
        for watcher in watchers {
            if let answer = answer(watcher, payload) {
                result.answers.append(.init(client: watcher.client, cookie: watcher.cookie, payload: answer))
            } else {
                result.missed.append(watcher)
            }
        }
        return result.encoded
    }

    private mutating func keep(_ id: ObjectID, for context: SnapContext) {
        let seen = known[id] ?? .none
        guard context.sequence > seen else { return }
        known[id] = context.sequence
        let snaps = context.snaps.filter { $0 > seen }
        if !snaps.isEmpty { kept[id, default: []].append((Set(snaps), objects[id])) }
    }

    /// An object as it is, or was at a snapshot.
    public func content(of id: ObjectID, at snap: SnapID) -> Object? {
        guard snap != .head else { return objects[id] }
        if let version = kept[id]?.first(where: { $0.snaps.contains(snap) }) { return version.content }
        return snap > known[id] ?? .none ? objects[id] : nil
    }

    /// All versions of an object, with their exact overlaps; nil if there is none.
    private func versions(of id: ObjectID) -> ObjectSnapshots? {
        let stored = kept[id, default: []].filter { $0.content != nil }
        guard !stored.isEmpty || objects[id] != nil else { return nil }
        let contents = stored.map { $0.content!.data } + [objects[id]?.data ?? []]
        let clones = zip(stored, zip(contents, contents.dropFirst())).map { version, data in
            ObjectSnapshots.Clone(
                id: version.snaps.max()!, snaps: version.snaps.sorted(by: >), size: UInt64(data.0.count),
                overlap: Self.common(data.0, data.1))
        }
        return ObjectSnapshots(
            sequence: known[id] ?? .none, clones: clones, headSize: objects[id].map { UInt64($0.data.count) })
    }

    private static func common(_ left: [UInt8], _ right: [UInt8]) -> [Range<UInt64>] {
        let block = Int(SnapLimits.overlapBlock)
        return stride(from: 0, to: left.count, by: block).compactMap { start in
            let (end, other) = (min(start + block, left.count), min(start + block, right.count))
            let isSame = left.withUnsafeBytes { left in
                right.withUnsafeBytes {
                    end == other && memcmp(left.baseAddress! + start, $0.baseAddress! + start, end - start) == 0
                }
            }
            return isSame ? UInt64(start)..<UInt64(end) : nil
        }
    }

    static func read(_ object: Object?, _ step: ObjectOperation, _ output: inout Bytes) -> Int32 {
        if case .assertUnwatched = step { return object?.watchers.isEmpty ?? true ? 0 : Errno.busy }
        if step == .tryWhenFull { return 0 }
        guard let object else { return Errno.noEntry }
        switch step {
        case .read(let offset, let length):
            let start = min(Int(offset), object.data.count)
            output = Bytes(Array(object.data[start..<min(start + Int(length), object.data.count)]))
        case .getAttribute(let name):
            guard let value = object.attributes[name] else { return 61 }
            output = value
        case .getOmap(let keys):
            let found = keys.compactMap { key in object.omap[key].map { KeyValue(key, $0) } }
            output = .encoding { $0.writeArray(found) { $1.encode(into: &$0) } }
        case .listOmap(let after, let prefix, let limit):
            let all = object.omap.filter { $0.key > after && $0.key.array.starts(with: prefix.array) }
                .sorted { $0.key < $1.key }
            output = .encoding { writer in
                writer.writeArray(all.prefix(Int(limit))) { KeyValue($1.key, $1.value).encode(into: &$0) }
                writer.writeBool(all.count > Int(limit))
            }
        case .listWatchers: output = .encoding { $0.writeArray(object.watchers) { $1.encode(into: &$0) } }
        case .assertExists: break
        case .compareOmap(let key, let expected):
            guard object.omap[key] == expected else { return Errno.canceled }
        case .compareAttribute(let name, let comparison, .bytes(let operand)):
            guard comparison.holds(operand, object.attributes[name] ?? .empty) else { return Errno.canceled }
        case .getAttributes:
            let all = object.attributes.sorted { $0.key < $1.key }
            output = .encoding { $0.writeArray(all) { Attribute($1.key, $1.value).encode(into: &$0) } }
        case .sparseRead(let offset, let length):
            var data = Bytes.empty
            _ = Self.read(object, .read(offset: offset, length: length), &data)
            output = SparseData(data, at: offset).encoded
        case .compareExtent(let offset, let data):
            let have = object.data.dropFirst(Int(offset)).prefix(data.count)
            let padded = Array(have) + [UInt8](repeating: 0, count: data.count - have.count)
            if let first = padded.indices.first(where: { padded[$0] != data[$0] }) {
                return OperationLimits.mismatch + Int32(first)
            }
        default: preconditionFailure("\(step) does not read")
        }
        return 0
    }

    static func change(
        _ object: inout Object?, _ step: ObjectOperation, client: UInt64, name: String
    ) -> Int32 {
        switch step {
        case .create(let exclusive):
            guard object == nil || !exclusive else { return Errno.exists }
            object = object ?? Object()
        case .remove:
            guard object != nil else { return Errno.noEntry }
            object = nil
        case .zero(let offset, let length):
            guard var changed = object else { return 0 }
            let start = min(Int(offset), changed.data.count)
            let end = min(start + Int(length), changed.data.count)
            for index in start..<end { changed.data[index] = 0 }
            object = changed
        default:
            var changed = object ?? Object()
            Self.change(&changed, step, client: client, name: name)
            object = changed
        }
        return 0
    }

    private static func change(_ object: inout Object, _ step: ObjectOperation, client: UInt64, name: String) {
        switch step {
        case .write(let offset, let data):
            let end = Int(offset) + data.count
            if object.data.count < end { object.data += [UInt8](repeating: 0, count: end - object.data.count) }
            object.data.replaceSubrange(Int(offset)..<end, with: data.array)
        case .append(let data): object.data += data.array
        case .writeFull(let data): object.data = data.array
        case .truncate(let size):
            let kept = object.data.prefix(Int(size))
            object.data = Array(kept) + [UInt8](repeating: 0, count: Int(size) - kept.count)
        case .setAttribute(let name, let value): object.attributes[name] = value
        case .removeAttribute(let name): object.attributes[name] = nil
        case .clearOmap: object.omap = [:]
        case .setOmap(let entries): for entry in entries { object.omap[entry.key] = entry.value }
        case .removeOmap(let keys): for key in keys { object.omap[key] = nil }
        case .removeOmapRange(let from, let to):
            object.omap = object.omap.filter { entry in entry.key < from || to.map { entry.key >= $0 } ?? false }
        case .watch(let cookie, let timeout):
            let watcher = Watcher(client: client, cookie: cookie, name: name, timeoutMilliseconds: timeout)
            let existing = object.watchers.firstIndex { $0.client == client && $0.cookie == cookie }
            if let existing { object.watchers[existing] = watcher } else { object.watchers.append(watcher) }
        case .unwatch(let cookie): object.watchers.removeAll { $0.client == client && $0.cookie == cookie }
        default: preconditionFailure("\(step) does not change an object")
        }
    }

    /// Whether there is any version of an object.
    private func isKept(_ id: ObjectID) -> Bool {
        objects[id] != nil || kept[id, default: []].contains { $0.content != nil }
    }

    private func list(
        _ pool: PoolID, _ group: (seed: UInt32, count: UInt32), after: ObjectID?, prefix: Bytes, limit: Int,
        at snap: SnapID, changedSince: SnapID
    ) -> Bytes {
        let found = Set(objects.keys).union(kept.keys).filter { id in
            id.pool == pool && (content(of: id, at: snap) != nil || (snap == .none && isKept(id)))
                && Pool.stableModulo(id.hash, group.count) == group.seed && known[id] ?? .none >= changedSince
                && id.name.bytes.starts(with: prefix.array) && (after.map { $0 < id } ?? true)
        }.sorted()
        return .encoding { writer in
            writer.writeArray(found.prefix(limit)) { $1.name.encode(into: &$0) }
            writer.writeOptional(found.count > limit ? found[limit - 1] : nil) { $1.encode(into: &$0) }
            writer.writeU8(UInt8(Pool.bits(ofGroup: group.seed, of: group.count)))
        }
    }
}
