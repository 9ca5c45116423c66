import ClusterMap
import OSD
import Protocol
import Testing
import Wire

@Suite struct LinkProbeTests {
    private var map: OSDMap
    private var probes = LinkProbes(of: OSDID(0))
    private var lastSession: UInt64 = 0

    /// osd.0 and osd.1 share a host. osd.2 has another one.
    init() throws {
        var history = try History(osds: 3, pools: [])
        for number: Int32 in 0..<3 { history.start(OSDID(number)) }
        map = try #require(history.maps.last)
        map.flags.level = .newest
        for (id, host) in zip(map.osds.keys.sorted(), [1, 1, 2]) {
            map.osds[id]?.endpoint = Endpoint(host: "192.0.2.\(host)", port: 6800)
            map.osds[id]?.clusterEndpoint = Endpoint(host: "198.51.100.\(host)", port: 6800)
        }
    }

    /// The public network works. The cluster network answers so many messages of each probe.
    private mutating func run(rounds: Int, answers: Int) {
        for _ in 0..<rounds {
            for target in probes.startNextRound(in: map).targets {
                #expect(target.osd == OSDID(2))
                lastSession += 1
                let session = SessionID(lastSession)
                probes.started(session, to: target)
                for _ in 0..<(target.isOnClusterNetwork ? answers : 2) { _ = probes.answered(on: session) }
            }
        }
    }

    @Test(arguments: [0, 1]) mutating func twoFailuresAreAFaultUntilAProbePasses(answers: Int) {
        run(rounds: 2, answers: answers)
        #expect(probes.faults.isEmpty)
        run(rounds: 1, answers: answers)
        #expect(probes.faults == [LinkFault(osd: OSDID(2), isOnClusterNetwork: true, passesSmallPackets: answers == 1)])
        run(rounds: 1, answers: 2)
        #expect(probes.faults.isEmpty)
    }

    @Test mutating func faultEndsWithItsOSD() {
        run(rounds: 3, answers: 0)
        map.osds[OSDID(2)] = nil
        run(rounds: 1, answers: 0)
        #expect(probes.faults.isEmpty)
    }
}
