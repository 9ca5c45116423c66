import Conditions
import Simulation
import Testing

/// Health must warn while requests of gateways wait or fail.
@Suite struct LastingFaultTests {
    @Test(arguments: LastingFault.allCases)
    func healthNamesTheFault(_ fault: LastingFault) throws {
        let problems = try SimulatedCluster(seed: 15).check(fault)
        #expect(problems == [])
    }

    @Test(arguments: [LastingFault.blockedPort, .isolatedGateways])
    func falseHealthIsDetected(_ fault: LastingFault) throws {
        var options = SimulationOptions()
        options.omitsGatewayReports = true
        let problems = try SimulatedCluster(seed: 15, options: options).check(fault)
        #expect(problems.first?.hasPrefix("health is OK, although a request") == true)
    }
}
