import Conditions
import Simulation
import Testing

/// A disk whose operations neither complete nor fail, while its OSD still answers heartbeats.
@Suite(.whenOptimised) struct HangingDiskTests {
    /// Two of three OSDs have complete copies. The limit is one minute: half of it to detect the hang, and some seconds
    /// for the PGs to recover.
    @Test func clientsContinueDespiteHangingDisk() throws {
        let cluster = try SimulatedCluster(seed: 5)
        #expect(try cluster.survivesHangingDisk())
    }
}
