import ClientTestSupport
import ImageMirroring
import RBD
import Sites
import Testing
import Wire

/// What becomes of the copy of a removed image.
@Suite struct MirrorTrashTests {
    private let sites = TwoSites(seed: 1)

    /// Runs the services of both sites for a minute.
    private func serve() async {
        let processes = (0..<2).map { sites.process("service", at: $0) }
        for process in processes {
            let worker = PoolWorker(process, name: "service") { #expect(!$0.contains("stays in the trash")) }
            process.task = sites.time.begin { await worker.run() }
        }
        await sites.time.pause(60_000)
        for process in processes { process.kill() }
    }

    /// The names in the trash of the second site: at first, after six days, and after eight.
    private func story() async throws -> [[Name]] {
        for world in sites.worlds { world.level = .newest }
        let mirrors = (0..<2).map { PoolMirror(sites.process("operator", at: $0)) }, copies = Images(mirrors[1].store)
        for site in 0..<2 { try await mirrors[site].enable(.image, siteName: TwoSites.token(site).name) }
        try await mirrors[1].pair(with: TwoSites.token(0), as: TwoSites.token(1))
        let names: [Name] = ["expires", "kept"]
        for name in names {
            try await Images(mirrors[0].store).create(name, size: ByteCount(8192))
            try await mirrors[0].enable(name)
        }
        await serve()
        for name in names { try await mirrors[0].disable(name, isForced: false) }
        await serve()
        let kept = try #require(try await copies.trash().first { $0.entry.name == "kept" })
        // Release 0.11 has stored this form.
        let note = try await ImageMetadata(copies.store).annotation("copy_expires", ofID: kept.id, "kept")
        #expect(note == Bytes("\(kept.entry.keptUntil.seconds)"))
        try await copies.restore(kept.id)
        try await copies.moveToTrash("kept", keptUntil: copies.store.now())
        var found: [[Name]] = []
        for days in [0, 6, 2] {
            await sites.time.pause(days * 86_400_000)
            await serve()
            found.append(try await copies.trash().map(\.entry.name).sorted())
        }
        return found
    }

    @Test func discardedCopyExpiresUnlessUserTrashedIt() {
        nonisolated(unsafe) var found: [[Name]]?
        sites.time.begin {
            do { found = try await story() } catch { Issue.record(error) }
        }
        _ = sites.time.run(atMost: 9 * 86_400_000) { found != nil }
        #expect(found == [["expires", "kept"], ["expires", "kept"], ["kept"]])
    }
}
