import ClusterMap
import Commands
import Testing
import Wire

/// The daemons that a host has run, as recorded in `cluster.conf`.
@Suite struct KnownDaemonsTests {
    private let id = "01234567-89ab-cdef-0123-456789abcdef"

    @Test func lineRoundTrips() throws {
        let line = "mon.host2, osd.0 \(id) 4, osd.1 \(id) 7 removed"
        let known = KnownDaemons(line)
        #expect(known.monitor == "host2")
        #expect(known.stores["osd.0"] == KnownDaemons.Store(id: try #require(UniqueID(id)), osd: OSDID(4)))
        #expect(known.stores["osd.1"]?.isRemoved == true)
        #expect(known.text == line)
    }

    @Test func unknownEntriesAreIgnored() {
        let known = KnownDaemons("gateway x, osd.0 \(id) 4 slow, osd.1 nothing 5")
        #expect(known.stores.keys.sorted() == ["osd.0"])
        #expect(known.monitor == nil && KnownDaemons("").isEmpty)
    }
}
