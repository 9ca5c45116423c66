import ClientTestSupport
import Protocol
import RBD
import Testing
import Wire

/// The list of attachments.
@Suite struct AttachmentTests {
    private let bench = ImageBench()
    private var images: Images { bench.images }

    private func errno(_ body: () async throws -> Void) async -> Int32? {
        await #expect(throws: RBDError.self) { try await body() }?.errno
    }

    @Test func numbersAreNeverReused() async throws {
        try await images.create("x", size: ByteCount(1 << 20))
        for number in UInt64(1)...2 {
            for _ in 0..<2 { #expect(try await images.addAttachment(for: "node", to: "x").number == number) }
            for _ in 0..<2 { try await images.removeAttachment(number, of: "x") }
            #expect(try await images.attachments(of: "x").areRequired)
            try await images.requireAttachments(false, of: "x")
            #expect(try await images.info("x").header.features & ImageFeature.attached == 0)
        }
        #expect(await errno { try await images.removeAttachment(3, of: "x") } == Errno.noEntry)
    }

    @Test func imageWithExclusiveLockHasOneWriter() async throws {
        try await images.create("x", size: ByteCount(1 << 20))
        _ = try await images.addAttachment(for: "a", to: "x")
        _ = try await images.addAttachment(for: "b", isReadOnly: true, to: "x")
        #expect(await errno { _ = try await images.addAttachment(for: "c", to: "x") } == Errno.busy)
        #expect(await errno { _ = try await images.addAttachment(for: "b", to: "x") } == Errno.exists)
        #expect(await errno { try await images.requireAttachments(false, of: "x") } == Errno.busy)
        try await images.setFeatures([.exclusiveLock], false, of: "x")
        _ = try await images.addAttachment(for: "c", to: "x")
        #expect(await errno { try await images.setFeatures([.exclusiveLock], true, of: "x") } == Errno.busy)
    }

    @Test func attachmentsNeedTheirLevel() async throws {
        let images = Images(pool: MemoryPool(level: FormatLevel(rawValue: 10)))
        try await images.create("x", size: ByteCount(1 << 20))
        #expect(await errno { _ = try await images.addAttachment(for: "a", to: "x") } == Errno.notSupported)
    }

    @Test func cloneHasNoAttachments() async throws {
        try await images.create("x", size: ByteCount(1 << 20))
        _ = try await images.addAttachment(for: "a", to: "x")
        try await images.createSnapshot("s", of: "x")
        try await images.clone("s", of: "x", to: "y", in: images)
        #expect(try await !images.attachments(of: "y").areRequired)
    }
}
