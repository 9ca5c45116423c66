import BackupFormat
import Conditions
import FoundationEssentials
import SecureTransport
import Testing
import Wire

/// A target may return any bytes. Set `NACRE_SEED` to repeat a run.
@Suite struct FuzzTests {
    private func fixture(key: BackupKey? = nil) async throws -> BackupFixture {
        let fixture = try await BackupFixture(seed: 1, key: key)
        for _ in 0..<3 { try await fixture.backUp() }
        return fixture
    }

    @Test(arguments: [false, true]) func damagedFileRestoresCorrectlyOrFails(isEncrypted: Bool) async throws {
        var random = Seeded("damaged files of a target")
        let original = try await fixture(key: isEncrypted ? .generate() : nil)
        var outcomes: Set<Bool> = []
        for _ in 0..<Seeded.rounds(15) * 10 {
            let fixture = original.copy(), name = random.pick(fixture.files.value.contents.keys.sorted())
            let damaged = Bytes(random.mutated(try #require(fixture.files.value.contents[name]).array))
            fixture.files.change { $0.contents[name] = damaged }
            for backup in (try? await fixture.target().catalog().backups) ?? [] {
                let restored = try? await fixture.restore(backup)
                try #require(restored == nil || restored == fixture.facts.value.contents[backup.head.name], "\(name)")
                outcomes.insert(restored != nil)
            }
        }
        #expect(outcomes == [false, true])
    }

    /// The fuzzed heads get valid checksums, so that they reach the parser.
    @Test func fuzzedHeadIsDecodedOrRejected() async throws {
        var random = Seeded("heads of manifests")
        let original = try await fixture(), encoder = JSONEncoder()
        (encoder.keyEncodingStrategy, encoder.outputFormatting) = (.convertToSnakeCase, .sortedKeys)
        let head = try #require(try await original.target().catalog().backups.last).head
        let json = String(decoding: try encoder.encode(head), as: UTF8.self)
        let name = try #require(original.files.value.names(containing: "/manifests/").last)
        let manifest = try #require(original.files.value.contents[name])
        var counts: Set<Int> = []
        for _ in 0..<Seeded.rounds(15) * 20 {
            let fixture = original.copy(), changed = try replacingHead(of: manifest, with: Bytes(random.mutated(json)))
            fixture.files.change { $0.contents[name] = changed }
            let target = try fixture.target(), backups = try await target.catalog().backups
            counts.insert(backups.count)
            for backup in backups { try? await target.read(backup) { _, _ in } }
            _ = try? await target.verify(backups)
            _ = try? await fixture.prune()
        }
        #expect(counts == [2, 3])
    }

    private func replacingHead(of manifest: Bytes, with json: Bytes) throws -> Bytes {
        // A zstd frame with one block that is not compressed.
        let packed = Bytes.encoding {
            $0.writeRaw(Bytes([0x28, 0xb5, 0x2f, 0xfd, 0xa0]))
            $0.writeU32(UInt32(json.count))
            $0.writeU16(UInt16(json.count << 3 | 1))
            $0.writeU8(0)
            $0.writeRaw(json)
        }
        var reader = ByteReader(manifest)
        let prefix = try reader.readRaw(16)
        _ = try reader.readRaw(Int(try reader.readU32()) + 32)
        let front = Bytes.encoding {
            $0.writeRaw(prefix)
            $0.writeBytes(packed)
        }
        return Bytes(front.array + front.sha256.array + (try reader.readRaw(reader.remaining)).array)
    }
}
