import ClientTestSupport
import Protocol
import S3
import S3Format
import Testing
import Wire

/// Cleanup after gateways that crash.
@Suite struct OrphanTests {
    /// A gateway dies after each possible number of cluster requests. Every acknowledged object must be readable, and
    /// no orphaned content may remain.
    @Test func crashLeavesNoOrphans() async throws {
        for stop in 1...26 {
            let fixture = try await Fixture()
            #expect(await fixture.ask("PUT", "/mails").status == 200)
            let other = fixture.another()
            fixture.data.begin(stopsBefore: stop / 2)
            fixture.index.begin(stopsBefore: stop)
            var acknowledged: [String: Int] = [:]
            for (index, size) in [3000, 10, 2_500_000, 4000, 5000].enumerated() {
                let name = "k\(index % 3)"
                let content = [UInt8](repeating: UInt8(index), count: size)
                if await fixture.ask("PUT", "/mails/\(name)", content, pieces: 1 << 20).status == 200 {
                    acknowledged[name] = size
                }
            }
            await fixture.store.collector.finish()
            fixture.index.begin()
            fixture.data.begin()
            try await other.store.contentTracker.recover(7)
            other.clock.advance(seconds: 7200)
            try await other.store.sweep()
            var contents = 0
            for number in 0..<3 {
                let got = await other.ask("GET", "/mails/k\(number)")
                if let size = acknowledged["k\(number)"] { #expect(got.status == 200, "stop \(stop), size \(size)") }
                guard got.status == 200 else { continue }
                contents += try await got.bytes.count > 2048 ? 1 : 0
            }
            #expect(fixture.data.objects.names.count == contents, "stop \(stop): \(fixture.data.objects.names)")
            #expect(!fixture.index.objects.names.contains("run.7"), "stop \(stop)")
        }
    }

    @Test func sweepJobRecoversSoonAfterAnOutage() async throws {
        let fixture = try await Fixture(), start = ContinuousClock.now
        var job = SweepJob(fixture.store)
        fixture.index.begin(stopsBefore: 0)
        await #expect(throws: S3Error.self) { try await job.step { start } }
        fixture.index.begin()
        await #expect(throws: S3Error.self) { try await job.step { start + .seconds(1) } }
        try await job.step { start + .seconds(15) }
        #expect(fixture.index.objects.names.contains("sweep"))
    }

    @Test func usedUpContentIDRangeIsReleased() async throws {
        let fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
        let content = [UInt8](repeating: 1, count: 2049)
        for _ in 0..<1001 { #expect(await fixture.ask("PUT", "/mails/a", content).status == 200) }
        await fixture.store.contentTracker.endInstance()
        #expect(!fixture.index.objects.names.contains("run.7"))
    }

    /// A bucket is removed and created again while a gateway stores an object. The object ends up in the new bucket.
    @Test func contentInRecreatedBucketIsKept() async throws {
        let fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
        let other = fixture.another()
        let content = [UInt8](repeating: 1, count: 5000)
        fixture.data.interpose(before: 0) {
            #expect(await other.ask("DELETE", "/mails").status == 204)
            #expect(await other.ask("PUT", "/mails").status == 200)
        }
        #expect(await fixture.ask("PUT", "/mails/a", content).status == 200)
        try await other.store.contentTracker.recover(7)
        #expect(try await other.ask("GET", "/mails/a").bytes == content)
    }

    /// Only the first write of content records its owner.
    @Test func contentWithoutFirstWriteIsRemoved() async throws {
        let fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
        #expect(await fixture.ask("PUT", "/mails/a", [UInt8](repeating: 1, count: 5000)).status == 200)
        let name = try #require(fixture.data.objects.names.first)
        let lost = ObjectName(name.replacing(".0.0", with: ".1.0"))
        _ = try await fixture.data.perform([.write(offset: 1 << 20, data: Bytes("x"))], on: lost)
        try await fixture.another().store.contentTracker.recover(7)
        #expect(fixture.data.objects.names == [name])
    }

    /// New metadata leaves the content where it is. It must not count as settled twice.
    @Test func metadataUpdateDoesNotReleaseContentIDTwice() async throws {
        let fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
        let content = [UInt8](repeating: 1, count: 3000)
        #expect(await fixture.ask("PUT", "/mails/a", content).status == 200)
        for number in 0..<3 {
            let fields = [
                "x-amz-copy-source": "/mails/a", "x-amz-metadata-directive": "REPLACE", "x-amz-meta-n": "\(number)",
            ]
            #expect(await fixture.ask("PUT", "/mails/a", [], fields).status == 200)
        }
        #expect(try await fixture.ask("GET", "/mails/a").bytes == content)
        await fixture.store.contentTracker.endInstance()
        #expect(!fixture.index.objects.names.contains("run.7"))
    }

    @Test func quotasAreEnforced() async throws {
        let fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
        try await S3Users(index: fixture.index).limit("alice", objects: 3, bytes: 10_000)
        fixture.clock.advance(seconds: 11)
        func put(_ name: String, _ size: Int) async -> Int {
            await fixture.ask("PUT", "/mails/\(name)", [UInt8](repeating: 1, count: size)).status
        }
        #expect(await put("a", 10_001) == 403)
        #expect(await put("a", 6000) == 200)
        #expect(await put("b", 6000) == 403)
        #expect(await put("b", 10) == 200)
        #expect(await put("c", 10) == 200)
        #expect(await put("d", 10) == 403)
        #expect(await fixture.ask("DELETE", "/mails/b").status == 204)
        fixture.clock.advance(seconds: 11)
        #expect(await put("d", 10) == 200)
        #expect(try await fixture.store.usageScanner.usage(of: "alice").map(\.objects) == [3])
        try await S3Users(index: fixture.index).limit("alice", objects: 0, bytes: nil)
        fixture.clock.advance(seconds: 11)
        #expect(await put("e", 10) == 200)
    }

    /// The gateway gets an error although the object was stored, because the request's first attempt took effect.
    @Test func contentCommittedDespiteErrorIsKept() async throws {
        let fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
        let content = [UInt8](repeating: 1, count: 5000)
        let other = fixture.another()
        #expect(await fixture.ask("PUT", "/mails/a", content).status == 200)
        let location = try #require(try await other.store.contentLocation(of: "a", in: "mails"))
        fixture.store.contentTracker.abandon(location, after: S3Error(.preconditionFailed, "it is there"))
        await fixture.store.collector.finish()
        #expect(try await fixture.ask("GET", "/mails/a").bytes == content)
    }

    /// Content of several pieces is removed completely, even if an earlier removal was interrupted.
    @Test(arguments: 1...6) func largeOrphanIsRemovedCompletely(stop: Int) async throws {
        let fixture = try await Fixture()
        #expect(await fixture.ask("PUT", "/mails").status == 200)
        let size = 20 << 20
        let body = Pieces([UInt8](repeating: 1, count: size - 1), 1 << 20)
        // One byte is missing.
        let response = await fixture.ask("PUT", "/mails/a", [], ["content-length": "\(size)"], source: body)
        #expect(response.status == 400)
        fixture.data.begin(stopsBefore: stop)
        await fixture.store.collector.finish()
        fixture.data.begin()
        try await fixture.another().store.contentTracker.recover(7)
        #expect(fixture.data.objects.names.isEmpty)
    }
}
