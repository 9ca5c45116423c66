import ClusterMap
import Protocol
import Testing
import Wire

/// Programs of released levels send and expect these bytes. A new field needs a new sample, and the old one stays.
@Suite struct PinnedMessageTests {
    /// The checksums of `MessageTests.samples` in release 0.11.
    private static let released: Set<UInt32> = [
        0x241a_c947, 0xca15_d042, 0xa00a_e775, 0x8a79_c50d, 0xf543_7901, 0x3688_643f, 0x47fd_599d, 0xc941_2684,
        0xe157_f687, 0x74e6_8fd0, 0x7e6c_fbfb, 0x6438_236b, 0x3a70_e9ca, 0x53ac_8fbc, 0xf77c_2dba, 0x1b5f_ca32,
        0x8d08_a364, 0x5f38_b316, 0x41b7_0e03, 0x67ab_8629, 0x6c30_16ae, 0xa9aa_d007, 0xa793_c74e, 0x531e_6042,
        0xac8a_3d91, 0x6051_8b92, 0xe06e_2bf8, 0xe40f_c4b1, 0x4d56_5ea0, 0x94a0_bbef, 0x802c_0a69, 0xa6ca_3f5b,
        0x1032_411f, 0x0362_b2eb, 0xc90e_29b6, 0xf840_369c, 0xc051_5930, 0xc4f8_25f4, 0x8784_486a, 0x94d4_bb9e,
        0x66bf_389d, 0x6099_21b4, 0x55dc_e93b, 0xe464_6e3b, 0x48b4_9e65, 0x61b6_2c1e, 0xbce1_9ff4, 0x5525_8cc4,
        0x9538_074e, 0xfa94_b9e3, 0x774b_4642, 0x83bd_c484, 0xe98f_c040, 0x90a6_bd27, 0x0483_6627, 0x60d8_7e19,
        0x4f60_b98d, 0xa88d_3f1d, 0xccc5_b86b, 0x309d_0859, 0xc4b4_3548, 0x3f46_7dde, 0xdc05_d0f4, 0xcf55_2300,
        0x3d3e_a003, 0xe9f4_c4e8, 0xae9b_b392, 0xe93a_720a, 0x9ab8_b432, 0x54a8_4d97, 0xefdf_98b6, 0x4114_05e5,
        0xa03f_df52, 0x6e9e_7c8a, 0xbfec_ad68, 0x6b6c_66b5, 0x4eca_c5e3, 0x19e3_010b, 0x51e3_53f0, 0x5b01_67dd,
        0xd826_ae3c, 0x3b03_16fa, 0x0387_75d1, 0xe0e4_9f17, 0x8e12_ea3a, 0xdad2_f8a4, 0x52c2_da84, 0xa57a_20f2,
        0x6e3b_2e2e, 0xaca3_f36b, 0x1e15_4adc, 0xa65a_6575, 0xe4d9_ca26, 0xb11b_b483, 0x7118_81f5, 0x852d_ab8c,
    ]

    @Test func messagesArePinned() {
        let samples = MessageTests().samples.map { (message: $0, sum: Checksum.crc32c($0.encoded.joined)) }
        let others = samples.filter { !Self.released.contains($0.sum) }
        #expect(Self.released.subtracting(samples.map(\.sum)).isEmpty, "these are new or have changed: \(others)")
    }

    @Test func gatewayReportIsPinned() throws {
        var report = GatewayReport(name: "g", addresses: ["a"])
        report.events = [.init(image: "i", text: "event")]
        report.displaced = [.init(image: "j", text: "displaced")]
        report.waiting = [.init(image: "k", text: "waiting")]
        #expect(try GatewayReport(decoding: report.encoded) == report)
        #expect(Checksum.crc32c(report.encoded) == 0x28e3_425f)
    }

    @Test func unreadableBlocksArePinned() throws {
        let (old, new) = (Version(epoch: Epoch(1), counter: 2), Version(epoch: Epoch(3), counter: 4))
        var object = UnfoundObject(object: MessageTests().object, need: new, have: old, holder: OSDID(5), holders: [])
        object.unreadable = [BlockSpan(first: 6, count: 7)]
        let listing = UnfoundListing(objects: [object], hasMore: false)
        #expect(try UnfoundListing(decoding: listing.encoded) == listing)
        #expect(Checksum.crc32c(listing.encoded) == 0x991d_bec6)
    }

    @Test func slowOSDAndFlagsOfTheMapArePinned() throws {
        var record = OSDRecord(uuid: UniqueID(high: 1, low: 2))
        (record.endpoint, record.machine, record.slowStage) = (Endpoint(host: "127.0.0.1", port: 3), "m", .setAside)
        let bytes = Bytes.encoding { record.encode(into: &$0) }
        var reader = ByteReader(bytes)
        #expect(try OSDRecord(from: &reader) == record)
        #expect(Checksum.crc32c(bytes) == 0x20db_9eff)
        #expect(SlowStage.demoted.rawValue == 1)
        #expect(MapFlags.noAutoscale.rawValue == 0x2000 && MapFlags.stretched.rawValue == 0x40_0000)
    }
}
