import Simulation
import Testing

/// Snapshot histories with known verdicts: valid ones, and one for each way in which snapshots can fail.
@Suite struct SnapshotHistoryTests {
    typealias Step = ObjectModel.Step
    typealias Outcome = ObjectModel.Outcome
    typealias Scope = VersionedObject.Scope

    /// Builds a history of sequential requests.
    private struct Scenario {
        var history = ObjectHistory()

        mutating func write(_ value: UInt64, _ snaps: [UInt64] = [], sequence: UInt64? = nil) {
            run([.write(0..<1, value)], under(snaps, sequence))
        }
        mutating func remove(_ snaps: [UInt64] = [], sequence: UInt64? = nil) { run([.remove], under(snaps, sequence)) }
        mutating func rollBack(to snap: UInt64, _ snaps: [UInt64], errno: Int32 = 0) {
            run([.rollback(snap)], under(snaps, nil), errno: errno)
        }
        mutating func read(_ value: UInt64?, at snap: UInt64? = nil) {
            run([.read(0..<1)], Scope(snap: snap), value.map { [$0] } ?? [], errno: value == nil ? 2 : 0)
        }
        mutating func readIsStale(at snap: UInt64) {
            run([.read(0..<1)], Scope(snap: snap), errno: VersionedObject.stale)
        }
        private func under(_ snaps: [UInt64], _ sequence: UInt64?) -> Scope {
            Scope(sequence: sequence ?? snaps.first ?? 0, snaps: snaps)
        }
        private mutating func run(_ steps: [Step], _ scope: Scope, _ values: [UInt64] = [], errno: Int32 = 0) {
            let number = history.begin(client: 0, steps, scope)
            history.end(number, Outcome(errno: errno, values: values))
        }
        var isRight: Bool { history.violation() == nil }
    }

    private func isRight(_ body: (inout Scenario) -> Void) -> Bool {
        var scenario = Scenario()
        body(&scenario)
        return scenario.isRight
    }

    /// Runs `body` after a write, a snapshot, and a second write whose context has the snapshot.
    private func afterSnapshot(_ body: (inout Scenario) -> Void) -> Bool {
        isRight { scenario in
            scenario.write(1)
            scenario.read(1, at: 1)
            scenario.write(2, [1])
            body(&scenario)
        }
    }

    @Test func snapshotHoldsStateBeforeFirstWriteInItsContext() {
        #expect(afterSnapshot { $0.read(1, at: 1) })
        #expect(!afterSnapshot { $0.read(2, at: 1) }, "nothing was kept")
        #expect(!afterSnapshot { $0.read(nil, at: 1) }, "what was kept is lost")
        #expect(!afterSnapshot { $0.read(1) }, "the write went to what was kept")
        for (value, expected): (UInt64, Bool) in [(1, true), (2, false), (3, false)] {
            let verdict = afterSnapshot { scenario in
                scenario.write(3, [1])
                scenario.read(value, at: 1)
            }
            #expect(verdict == expected, "kept \(value)")
        }
    }

    /// Each snapshot has one of two states. A search that kept all combinations would never end.
    @Test(arguments: [UInt64(1), 2, 3, 4])
    func unreadSnapshotsDoNotMultiplyTheStates(valueAtFirstSnapshot value: UInt64) {
        let verdict = isRight { scenario in
            for snap in UInt64(1)...64 {
                let writes = [1, 2].map { scenario.history.begin(client: $0, [.write(0..<1, UInt64($0))]) }
                for number in writes { scenario.history.end(number, Outcome()) }
                scenario.write(3, [snap])
            }
            scenario.read(value, at: 1)
        }
        #expect(verdict == (value <= 2))
    }

    @Test func writeWithoutSnapshotContextMakesNoClone() {
        for value: UInt64 in [1, 2] {
            let verdict = isRight { scenario in
                scenario.write(1)
                scenario.write(2)
                scenario.write(3, [1])
                scenario.read(value, at: 1)
            }
            #expect(verdict == (value == 2))
        }
    }

    @Test func removedObjectRemainsInItsSnapshots() {
        for (old, now): (UInt64?, UInt64?) in [(2, nil), (nil, nil), (2, 2)] {
            let verdict = afterSnapshot { scenario in
                scenario.remove([2, 1])
                scenario.read(old, at: 2)
                scenario.read(now)
                scenario.read(1, at: 1)
            }
            #expect(verdict == (old == 2 && now == nil))
        }
        // A recreated object does not exist at a snapshot taken while it was removed.
        for value: UInt64? in [nil, 4] {
            let verdict = afterSnapshot { scenario in
                scenario.remove([1])
                scenario.write(4, [2, 1])
                scenario.read(value, at: 2)
            }
            #expect(verdict == (value == nil))
        }
    }

    @Test func rollbackRestoresSnapshotAndPreservesHead() {
        for (now, kept): (UInt64, UInt64) in [(1, 2), (2, 2), (1, 1)] {
            let verdict = afterSnapshot { scenario in
                scenario.rollBack(to: 1, [2, 1])
                scenario.read(now)
                scenario.read(kept, at: 2)
            }
            #expect(verdict == (now == 1 && kept == 2))
        }
    }

    @Test func staleErrorIsAcceptedOnlyForRemovedSnapshot() {
        #expect(!afterSnapshot { $0.readIsStale(at: 1) })
        #expect(!afterSnapshot { $0.rollBack(to: 1, [1], errno: VersionedObject.stale) })
        let verdict = afterSnapshot { scenario in
            scenario.history.remove(snap: 1)
            // An OSD that has not learned of the removal still serves the snapshot.
            scenario.read(1, at: 1)
            scenario.readIsStale(at: 1)
            scenario.rollBack(to: 1, [], errno: VersionedObject.stale)
            scenario.read(2)
        }
        #expect(verdict)
    }

    /// A rejection for a removed snapshot does not wait for the client's earlier requests.
    @Test func staleErrorMayOvertakeEarlierRequests() {
        var scenario = Scenario()
        scenario.write(1)
        scenario.history.remove(snap: 1)
        let second = scenario.history.begin(client: 0, [.write(0..<1, 2)])
        scenario.readIsStale(at: 1)
        let other = scenario.history.begin(client: 1, [.read(0..<1)])
        scenario.history.end(other, Outcome(values: [1]))
        scenario.history.end(second, Outcome())
        scenario.read(2)
        #expect(scenario.isRight)
    }

    /// When a removed object's last clone is trimmed, its snapshot sequence is eventually forgotten too.
    @Test func sequenceIsForgottenOnlyIfNoSnapshotNeedsIt() {
        for (isRemoved, value): (Bool, UInt64?) in [(true, 5), (true, nil), (false, 5), (false, nil)] {
            let verdict = afterSnapshot { scenario in
                scenario.remove([1])
                scenario.write(3, [2, 1])
                scenario.remove([2, 1])
                if isRemoved { scenario.history.remove(snap: 1) }
                // The writer does not know snapshot 2, at which the object did not exist.
                scenario.write(5)
                scenario.read(value, at: 2)
            }
            #expect(verdict == (isRemoved || value == nil), "removed \(isRemoved), read \(value ?? 0)")
        }
    }
}
