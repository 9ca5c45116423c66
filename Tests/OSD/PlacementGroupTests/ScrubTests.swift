import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

@Suite struct ScrubTests {
    // MARK: Detection

    @Test func scrubOfIntactPGFindsNothing() {
        let script = Script()
        script.fill()
        script.administer(.scrub)
        script.administer(.deepScrub)
        #expect(script.inconsistent.isEmpty && script.isClean)
        #expect(script.cluster.branches[.scrubbedClean, default: 0] == 2)
        let scrub = script.report?.scrub
        #expect(scrub?.lastDeep.version == script.primary.info.lastUpdate)
    }

    @Test(arguments: [
        (MemoryStore.Rot.omap, ["omap_digest_mismatch_info"]), (.attribute, ["attr_digest_mismatch_info"]),
        (.info, ["info_corrupted"]), (.missing, ["missing"]),
    ]) func shallowScrubFindsBadMetadata(_ rot: MemoryStore.Rot, _ expected: [String]) {
        for osd: Int32 in [0, 2] {
            let script = Script()
            script.fill()
            let object = script.objects[2]
            script.host(osd).store.rot(object, rot)
            script.administer(.scrub)
            let found = script.inconsistent
            #expect(found.map(\.object) == [object] && found.first?.good != OSDID(osd), "\(found)")
            #expect(found.first.map { script.errors(of: osd, in: $0) } == expected)
            #expect(found.first.map { script.errors(of: 1, in: $0) } == [])
            #expect(script.primary.statistics.state.contains(.inconsistent))
        }
    }

    @Test func onlyDeepScrubFindsBadDataAndShallowScrubKeepsFinding() {
        let script = Script()
        script.fill()
        script.host(1).store.rot(script.objects[1], .data)
        script.administer(.scrub)
        #expect(script.inconsistent.isEmpty)
        script.administer(.deepScrub)
        let found = script.inconsistent
        #expect(found.map(\.object) == [script.objects[1]])
        #expect(found.first.map { script.errors(of: 1, in: $0) } == ["read_error"])
        script.administer(.scrub)
        #expect(script.inconsistent == found, "a shallow scrub says nothing of data")
        // Rewriting heals the object, and the next scrub confirms it.
        script.write("new", on: script.objects[1])
        script.drain()
        script.administer(.scrub)
        #expect(script.inconsistent.isEmpty && script.read(1, script.objects[1]) == "new")
    }

    @Test func leftoverOfRemovedObjectIsFound() {
        let script = Script()
        script.fill()
        let object = script.objects[3]
        script.send(script.request([.remove], on: object))
        script.drain()
        script.host(1).store.rot(object, .extra)
        script.administer(.scrub)
        #expect(script.inconsistent.first.map { script.errors(of: 1, in: $0) } == ["unexpected"])
        script.administer(.repair)
        #expect(script.inconsistent.isEmpty && script.read(1, object) == nil && script.isClean)
    }

    @Test func findingsSurviveRestartsAndNewPrimary() {
        let script = Script()
        script.fill()
        script.host(2).store.rot(script.objects[0], .missing)
        script.administer(.scrub)
        let found = script.inconsistent
        #expect(found.count == 1)
        for osd: Int32 in [0, 1, 2] { script.kill(osd) }
        for osd: Int32 in [0, 1, 2] { script.start(osd) }
        script.drain()
        #expect(script.isClean == false && script.inconsistent == found, script.summary)
        script.kill(0)
        script.drain()
        #expect(script.placement.primary == OSDID(1) && script.inconsistent == found)
    }

    // MARK: Concurrent clients

    @Test func onlyWritesToScrubWindowWait() {
        let script = Script()
        script.fill()
        let (first, last) = (script.objects.min()!, script.objects.max()!)
        script.send(script.request([.administer(.scrub)]))
        script.drain { script.member(0).isComparing }
        func here(_ object: ObjectID) -> String {
            String(decoding: script.host(0).store.current.objects[object]?.data ?? [], as: UTF8.self)
        }
        let inside = script.write("inside", on: first)
        #expect(here(first) == "data of \(first.name)", "a write to the window waits")
        let outside = script.write("outside", on: last)
        #expect(here(last) == "outside", "a write beside it does not")
        let second = script.objects.sorted()[1]
        let read = script.send(script.request([.read(offset: 0, length: 4)], on: second))
        #expect(script.host(0).reads.count == 1, "nor does a read")
        script.drain()
        for number in [inside, outside, read] { #expect(script.replies[number]?.outcome == .done(errno: 0)) }
        #expect(script.replies[read]?.outputs == [Bytes("data")])
        #expect(script.cluster.branches[.waitedForScrub, default: 0] > 0 && script.inconsistent.isEmpty)
        script.expectEqual()
    }

    /// An object and its clones may be much larger than one scrub read. A write waits for only some of them.
    @Test func writeDoesNotWaitForAllClonesToBeRead() {
        let setup = PGSnapshotTests.Setup(), script = setup.script
        for _ in 0..<5 {
            #expect(setup.run([.write(offset: 3 << 20, data: Bytes("x"))])?.outcome == .done(errno: 0))
            _ = setup.makeSnapshot()
        }
        #expect(setup.versions().count == 5)
        script.send(script.request([.administer(.deepScrub)]))
        script.drain { script.member(0).isComparing }
        let write = script.write("new")
        var versions: Set<ObjectID> = []
        script.drain {
            guard script.replies[write] == nil else { return true }
            for read in script.host(0).reads { versions.insert(read.0) }
            return false
        }
        #expect(script.replies[write]?.outcome == .done(errno: 0) && versions.count == 2, "\(versions)")
        script.drain()
        #expect(script.cluster.branches[.scrubbedClean] == 1 && script.inconsistent.isEmpty, script.summary)
    }

    @Test func writeBlockedByScrubProceedsInNextInterval() {
        let script = Script(osds: 4)
        script.fill()
        let first = script.objects.min()!
        script.drain()
        script.send(script.request([.administer(.scrub)]))
        script.drain { script.member(0).isComparing }
        script.held = [[2, 0]]
        let write = script.write("inside", on: first)
        script.drain()
        #expect(script.replies[write] == nil)
        script.kill(2)
        script.drain()
        // The old interval's requests are dropped. The client resends, as it does in every new interval.
        script.send(script.request([.writeFull(data: Bytes("inside"))], on: first, number: write))
        script.held = []
        script.drain()
        #expect(script.replies[write]?.outcome == .done(errno: 0) && script.read(0, first) == "inside")
        #expect(script.cluster.branches[.scrubPreempted, default: 0] > 0)
        script.start(2)
        script.drain()
        script.tick()
        #expect(script.cluster.branches[.scrubResumed, default: 0] > 0 && script.isClean)
        #expect(script.cluster.branches[.scrubbedClean, default: 0] > 0)
    }

    @Test func scrubSurvivesSessionReset() {
        let script = Script()
        script.fill()
        for step in 0..<8 {
            script.send(script.request([.administer(.deepScrub)]))
            var count = 0
            script.drain {
                count += 1
                return count > step
            }
            script.reset(0, 2)
            script.drain()
            script.tick()
            #expect(script.inconsistent.isEmpty && script.isClean)
        }
        #expect(script.cluster.branches[.scrubbedClean, default: 0] >= 8)
    }

    /// Otherwise no scrub would run until the date that the wrong clock showed.
    @Test func scrubStampedInFutureIsDueAgain() {
        let script = Script()
        script.fill()
        script.cluster.clockError = 10 * 365 * 24 * 3600
        script.administer(.deepScrub)
        let before = script.cluster.branches[.scrubbedClean, default: 0]
        script.cluster.clockError = 0
        for _ in 0..<5 { script.tick() }
        let scrubs = script.cluster.branches[.scrubbedClean, default: 0] - before
        #expect(scrubs == script.cluster.pgs.count, "each group once")
    }

    @Test func pgsAreScrubbedOnScheduleAndNotAllAtOnce() {
        let script = Script()
        script.fill()
        script.tick()
        let begun = script.report?.scrub.last.seconds
        var times: [UInt64] = []
        for hour in 1...(24 * 12) {
            script.tick(seconds: 3600)
            if script.cluster.branches[.scrubbedClean, default: 0] > times.count { times.append(UInt64(hour)) }
        }
        #expect(begun == 1_700_000_000)
        #expect(times.first.map { (24...36).contains($0) } == true, "\(times)")
        #expect(Set(times).count > 8, "two groups, each every day to every day and a half: \(times)")
        let scrub = script.report?.scrub
        #expect((scrub?.lastDeep.seconds ?? 0) > 1_700_000_000 + 7 * 24 * 3600)
    }
}
