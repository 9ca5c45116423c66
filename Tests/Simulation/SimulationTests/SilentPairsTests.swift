import Conditions
import Simulation
import Testing

/// OSDs that the monitor and clients reach, and that do not reach each other.
@Suite(.whenOptimised) struct SilentPairsTests {
    /// One that reaches no other, and two of which each reaches the third.
    @Test(arguments: [[(0, 1), (0, 2)], [(0, 1)]])
    func clientsGoOnWithoutOneOfThem(_ pairs: [(Int, Int)]) throws {
        let cluster = try SimulatedCluster(seed: 5)
        #expect(cluster.outlivesSilence(between: pairs))
    }
}
