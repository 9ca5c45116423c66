import ImageCommands
import RBD
import Reports
import Testing

@Suite struct UndoVictimTests {
    @Test func oldestEntriesThatHelpAreChosenUntilTheyFreeEnough() async throws {
        var status = UndoStatus(period: 1, now: 9...9)
        status.shortages = [.init(poolId: 1, bytes: 100), .init(poolId: 7, bytes: 100)]
        status.pools = ([3, nil] as [UInt64?]).map { deleted in
            var pool = UndoStatus.KeptPool(poolId: deleted == nil ? 1 : 7, name: "p", deleted: deleted, expires: 99)
            pool.bytes = 30
            return pool
        }
        let entries: [(id: String, since: UInt32, pool: Int64, bytes: UInt64)] = [
            ("young", 6, 1, 500), ("enough", 5, 1, 40), ("elsewhere", 1, 2, 500), ("empty", 2, 1, 0), ("old", 2, 1, 40),
        ]
        let candidates = entries.map { entry in
            UndoVictims.Candidate(.init(id: entry.id, text: ""), since: Timestamp(seconds: entry.since, nanoseconds: 0))
            {
                [UndoStatus.Space(poolId: entry.pool, bytes: entry.bytes)]
            }
        }
        #expect(try await UndoVictims.choose(among: candidates, status).map(\.id) == ["old", "pool-7", "enough"])
    }
}
