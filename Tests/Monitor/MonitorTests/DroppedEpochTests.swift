import ClusterMap
import Glibc
import Messenger
import Monitor
import Protocol
import Testing
import Wire

/// Monitors drop old epochs that move no PG, and everyone can still catch up.
@Suite struct DroppedEpochTests {
    /// Makes epochs that change only records, up to this one.
    private func idle(_ network: MonitorNetwork, until epoch: UInt32) throws {
        while case let now = network.hosts["a"]!.monitor!.map.epoch.rawValue, now < epoch {
            var reply = try network.command(
                "auth get-or-create", ["entity": "client.\(now)", "caps mon": "allow r"], at: ["a"])
            // Keep one key in eight.
            if now % 16 > 1, now + 1 < epoch {
                reply = try network.command("auth rm", ["entity": "client.\(now)"], at: ["a"])
            }
            try #require(reply.errno == 0, "\(reply.message)")
        }
        network.run(3000)
    }

    private func keys(_ prefix: String, of name: String, _ network: MonitorNetwork) -> [Bytes: Bytes] {
        network.hosts[name]!.history.filter { $0.key.array.starts(with: prefix.utf8) }
    }

    private func expectCurrent(_ name: String, _ network: MonitorNetwork) {
        #expect(network.hosts[name]!.stops.isEmpty)
        #expect(network.hosts[name]!.monitor?.map.encoded == network.hosts["a"]!.monitor!.map.encoded)
        #expect(keys("m/record/", of: name, network) == keys("m/record/", of: "a", network))
    }

    @Test func monitorsCatchUpAcrossDroppedEpochs() throws {
        let network = try MonitorNetwork(["a", "b", "c"])
        try idle(network, until: 300)
        network.kill("c")
        try idle(network, until: 900)
        #expect(try network.command("pool create", ["pool": "kept", "pg-num": "1"]).errno == 0)
        try idle(network, until: 2600)
        for (epoch, errno) in [(256, 0), (600, ENOENT), (768, 0), (901, 0), (2599, 0)] {
            let reply = try network.command("osd getmap", ["epoch": "\(epoch)"], at: ["a"])
            #expect(reply.errno == errno && reply.message.contains("epoch \(epoch)"), "\(reply.message)")
        }
        // Dropped: 257 to 768, and 1025 to 1536.
        #expect(keys("m/gap/", of: "a", network).count == 2)
        #expect(keys("m/increment/", of: "a", network).count == 2599 - 1024)

        // The power fails during each of its first writes.
        for writes in 0..<6 {
            network.hosts["c"]!.writesLeft = writes % 2
            try network.start("c")
            network.run(3000)
            network.kill("c")
        }
        network.hosts["c"]!.writesLeft = nil
        try network.start("c")
        try network.add("d", MonitorNetwork.firstMap(of: network), join: ["a"])
        try network.start("d")
        network.run(10_000)
        for name in ["b", "c", "d"] { expectCurrent(name, network) }

        // The monitor that was away can lead, and vote.
        network.kill("a")
        #expect(try network.command("pool create", ["pool": "later", "pg-num": "1"], at: ["c"]).errno == 0)
        try network.start("a")
        network.run(5000)
        for name in ["b", "c", "d"] { expectCurrent(name, network) }
    }
}

extension MonitorNetwork {
    fileprivate static func firstMap(of network: MonitorNetwork) throws -> OSDMap {
        let bytes = try #require(network.hosts["a"]!.history[Bytes(Array("m/full/".utf8) + [0, 0, 0, 1])])
        return try OSDMap(decoding: bytes[4..<bytes.count])
    }
}
