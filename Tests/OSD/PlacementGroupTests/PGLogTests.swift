import Conditions
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// The log packs its entries and indexes requests by number. Neither may affect its behaviour.
@Suite struct PGLogTests {
    func v(_ epoch: UInt32, _ counter: UInt64) -> Version { Version(epoch: Epoch(epoch), counter: counter) }
    func object(_ name: String) -> ObjectID { ObjectID(pool: PoolID(1), hash: 1, name: ObjectName(name)) }

    @Test func logFindsVersionsAndRequestsAfterTrimAndRewind() {
        var log = PGLog()
        for counter in 1...10 {
            log.append(
                LogEntry(
                    kind: .modify, object: object("a"), version: v(1, UInt64(counter)), prior: .zero,
                    request: RequestID(client: 9, number: UInt64(counter))))
        }
        log.trim(to: v(1, 3))
        log.rewind(to: v(1, 8))
        #expect(log.tail == v(1, 3) && log.head == v(1, 8))
        #expect(log.outcome(of: RequestID(client: 9, number: 3))?.version == v(1, 3))
        #expect(log.outcome(of: RequestID(client: 9, number: 9))?.version == nil)
        #expect(log.outcome(of: RequestID(client: 9, number: 5))?.version == v(1, 5))
        #expect(log.reaches(v(1, 3)) && log.reaches(v(1, 8)) && !log.reaches(v(1, 2)) && !log.reaches(v(2, 5)))
        #expect(log.entries(after: v(1, 6)).map(\.version.counter) == [7, 8])
    }

    /// A reference model of the log, without packing.
    private struct Model {
        var entries: [LogEntry] = []
        var tail = Version.zero
        /// Requests that left the log, oldest first.
        var former: [[LogEntry]] = []

        var head: Version { entries.last?.version ?? tail }

        func entry(of request: RequestID) -> LogEntry? { (former.joined() + entries).last { $0.request == request } }
    }

    @Test(.whenOptimised, arguments: 1...40 as ClosedRange<UInt64>)
    func randomHistoryMatchesModel(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var log = PGLog()
        var model = Model()
        var (counter, epoch, numbers) = (UInt64(0), UInt32(1), [UInt64](repeating: 100, count: 3))
        for _ in 0..<300 {
            switch UInt8.random(in: 0..<20, using: &random) {
            case 0:
                let version = model.entries.randomElement(using: &random)?.version ?? model.tail
                log.rewind(to: version)
                model.entries.removeAll { $0.version > version }
                // Later entries belong to a newer interval.
                epoch += 1
                counter = model.head.counter
            case 1:
                let version = model.entries.randomElement(using: &random)?.version ?? model.tail
                let (added, dropped) = log.trim(to: version, requestsKept: 50)
                let leaving = model.entries.filter { $0.version <= version }
                model.entries.removeAll { $0.version <= version }
                model.tail = max(model.tail, version)
                let requests = leaving.filter { $0.request != .none }
                #expect(added?.requests.map(\.request) ?? [] == requests.map(\.request), "seed \(seed)")
                if !requests.isEmpty { model.former.append(requests) }
                model.former.removeFirst(dropped.count)
                let count = model.former.reduce(0) { $0 + $1.count }
                #expect(count - (model.former.first?.count ?? 0) < 50, "seed \(seed)")
            default:
                for _ in 0..<Int.random(in: 1...20, using: &random) {
                    counter += 1
                    let entry = entry(v(epoch, counter), &numbers, &random)
                    log.append(entry)
                    model.entries.append(entry)
                }
            }
            #expect(log.head == model.head && log.tail == model.tail, "seed \(seed)")
            #expect(log.entries(after: .zero) == model.entries, "seed \(seed)")
            for request in [
                model.entries.first, model.entries.randomElement(using: &random), model.former.first?.first,
            ] {
                guard let id = request?.request, id != .none else { continue }
                let (found, expected) = (log.outcome(of: id), model.entry(of: id))
                #expect(found?.version == expected?.version && found?.errno == expected?.errno, "seed \(seed), \(id)")
                let unknown = RequestID(client: id.client, number: id.number + 1_000_000)
                #expect(log.outcome(of: unknown) == nil, "seed \(seed)")
            }
        }
    }

    /// A random entry. Most look like an image's writes, and some have extreme values in all fields.
    private func entry(_ version: Version, _ numbers: inout [UInt64], _ random: inout SeededGenerator) -> LogEntry {
        let client = Int.random(in: 0..<numbers.count, using: &random)
        numbers[client] += 4
        // Some requests are resends, and so arrive after newer ones.
        let number = numbers[client] - (UInt8.random(in: 0..<6, using: &random) == 0 ? 11 : 0)
        let isOdd = UInt8.random(in: 0..<8, using: &random) == 0
        let name =
            isOdd
            ? String(repeating: "n", count: .random(in: 1...ObjectName.limit, using: &random))
            : "rbd_data.1f2e.\(UInt32.random(in: 0..<5000, using: &random))"
        let snap = isOdd ? SnapID(.random(in: 0...9, using: &random)) : .head
        let kinds: [LogEntry.Kind] = [.modify, .modify, .delete, .error, .clone]
        return LogEntry(
            kind: kinds.randomElement(using: &random) ?? .modify,
            object: ObjectID(
                pool: PoolID(isOdd ? .min : 1), hash: .random(in: 0 ... .max, using: &random), name: ObjectName(name),
                snap: snap),
            version: version, prior: isOdd ? .zero : Version(epoch: Epoch(1), counter: version.counter / 2),
            request: isOdd ? .none : RequestID(client: UInt64.max / 3 * UInt64(client + 1), number: number),
            errno: isOdd ? .random(in: .min ... .max, using: &random) : 0,
            changed: Bool.random(using: &random)
                ? nil : BlockSpan(first: UInt16(version.counter % 200), count: isOdd ? .max : 0))
    }
}
