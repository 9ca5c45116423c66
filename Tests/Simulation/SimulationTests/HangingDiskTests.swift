import Conditions
import Simulation
import Testing

/// A disk that neither finishes nor fails what it is given, while its OSD answers heartbeats.
@Suite(.whenOptimised) struct HangingDiskTests {
    /// Two of three OSDs have whole copies. A minute: half of it until the disk counts as hanging, and some seconds for the groups.
    @Test func clientsGoOnWithoutIt() throws {
        let cluster = try SimulatedCluster(seed: 5)
        #expect(try cluster.outlivesAHangingDisk())
    }
}
