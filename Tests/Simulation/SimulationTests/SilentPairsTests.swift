import Conditions
import Simulation
import Testing

/// OSDs that the monitor and clients can reach, but that cannot reach each other.
@Suite(.whenOptimised) struct SilentPairsTests {
    /// First case: one OSD reaches no other. Second case: two OSDs reach only the third.
    @Test(arguments: [[(0, 1), (0, 2)], [(0, 1)]])
    func clientsContinueDespitePartitionedOSDs(_ pairs: [(Int, Int)]) throws {
        let cluster = try SimulatedCluster(seed: 5)
        #expect(cluster.survivesPartition(between: pairs))
    }
}
