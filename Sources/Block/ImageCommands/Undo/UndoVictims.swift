import RBD
import Reports

/// Chooses the entries of `nacre undo` that are given up for a nearly full OSD.
package enum UndoVictims {
    package struct Candidate {
        let victim: UndoStatus.Victim
        let since: Timestamp
        /// The space that it would free. Measuring is slow, so it is done only as far as needed.
        let measure: () async throws -> [UndoStatus.Space]

        package init(
            _ victim: UndoStatus.Victim, since: Timestamp, measure: @escaping () async throws -> [UndoStatus.Space]
        ) {
            (self.victim, self.since, self.measure) = (victim, since, measure)
        }
    }

    /// The oldest of these entries and of the kept pools that free space on a short OSD, until they free enough.
    package static func choose(among entries: [Candidate], _ status: UndoStatus) async throws -> [UndoStatus.Victim] {
        let pools = status.pools.compactMap { pool in
            pool.deleted.map { deleted in
                Candidate(pool.victim, since: Timestamp(seconds: UInt32(clamping: deleted), nanoseconds: 0)) {
                    [UndoStatus.Space(poolId: pool.poolId, bytes: pool.bytes)]
                }
            }
        }
        var (victims, relief) = ([UndoStatus.Victim](), 0.0)
        for candidate in (entries + pools).sorted(by: { $0.since < $1.since }) {
            guard relief < 1, victims.count < UndoRequest.victims else { break }
            let share = try await candidate.measure().reduce(0.0) { sum, freed in
                let needed = status.shortages.first { $0.poolId == freed.poolId }
                return sum + (needed.map { Double(freed.bytes) / Double(max($0.bytes, 1)) } ?? 0)
            }
            guard share > 0 else { continue }
            victims.append(candidate.victim)
            relief += share
        }
        return victims
    }
}
