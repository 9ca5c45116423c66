import BackupFormat
import Conditions
import FoundationEssentials
import SecureTransport
import Testing
import Wire

/// A target may return any bytes. Set `NACRE_SEED` to repeat a run.
@Suite struct FuzzTests {
    private func world(key: BackupKey? = nil) async throws -> World {
        let world = try await World(seed: 1, key: key)
        for _ in 0..<3 { try await world.backUp() }
        return world
    }

    @Test(arguments: [false, true]) func damagedFileRestoresRightOrFails(isEncrypted: Bool) async throws {
        var random = Seeded("damaged files of a target")
        let original = try await world(key: isEncrypted ? .generate() : nil)
        var outcomes: Set<Bool> = []
        for _ in 0..<Seeded.rounds(15) * 10 {
            let world = original.copy(), name = random.pick(world.files.value.contents.keys.sorted())
            let damaged = Bytes(random.mutated(try #require(world.files.value.contents[name]).array))
            world.files.change { $0.contents[name] = damaged }
            for backup in (try? await world.target().catalog().backups) ?? [] {
                let restored = try? await world.restore(backup)
                try #require(restored == nil || restored == world.facts.value.contents[backup.head.name], "\(name)")
                outcomes.insert(restored != nil)
            }
        }
        #expect(outcomes == [false, true])
    }

    /// A checksum stops random damage before the parser, so these heads get a correct one.
    @Test func headWithAnyValuesIsReadOrRefused() async throws {
        var random = Seeded("heads of manifests")
        let original = try await world(), encoder = JSONEncoder()
        (encoder.keyEncodingStrategy, encoder.outputFormatting) = (.convertToSnakeCase, .sortedKeys)
        let head = try #require(try await original.target().catalog().backups.last).head
        let json = String(decoding: try encoder.encode(head), as: UTF8.self)
        let name = try #require(original.files.value.names(containing: "/manifests/").last)
        let manifest = try #require(original.files.value.contents[name])
        var counts: Set<Int> = []
        for _ in 0..<Seeded.rounds(15) * 20 {
            let world = original.copy(), changed = try replacingHead(of: manifest, with: Bytes(random.mutated(json)))
            world.files.change { $0.contents[name] = changed }
            let target = try world.target(), backups = try await target.catalog().backups
            counts.insert(backups.count)
            for backup in backups { try? await target.read(backup) { _, _ in } }
            _ = try? await target.verify(backups)
            _ = try? await world.prune()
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
