import Glibc
import Wire

/// An open target. Several tasks may use it at once, and share its rate limit.
package final class BackupTarget: Sendable {
    /// The clock, the random numbers and the sizes, which tests can replace.
    package struct Environment: Sendable {
        /// Seconds since 1970.
        package var now: @Sendable () -> UInt64 = { UInt64(time(nil)) }
        package var random: @Sendable () -> UInt64 = { UInt64.random(in: 0...UInt64.max) }
        package var pause: @Sendable (Duration) async throws -> Void = { try await Task.sleep(for: $0) }
        package var width = BackupLimits.width
        package var blockBytes = BackupLimits.blockBytes
        package var fanOut = BackupLimits.fanOut

        package init() {}
    }

    package let name: String
    /// The target's display name for messages.
    package let label: String
    package let environment: Environment
    let store: any BackupStore
    let codec: BackupCodec
    let protection: Protection
    let rateLimit: RateLimit
    private let isReadOnly: Bool

    package init(
        _ settings: TargetSettings, store: any BackupStore, protection: Protection,
        environment: Environment = Environment()
    ) throws {
        (name, label, isReadOnly) = (settings.name, settings.label, settings.isReadOnly)
        (self.store, self.protection, self.environment) = (store, protection, environment)
        codec = try BackupCodec(key: settings.key)
        rateLimit = RateLimit(bytesPerSecond: settings.bytesPerSecond)
    }

    package static func open(_ settings: TargetSettings) async throws -> BackupTarget {
        let (store, protection) = try await settings.openStore(create: false)
        return try BackupTarget(settings, store: store, protection: protection)
    }

    /// Checks a target that is being added, and writes its marker. Writes nothing if the target is read-only.
    /// `beforeWriting` is called after the checks that only read, because the marker binds the target to its key.
    package static func probe(_ settings: TargetSettings, beforeWriting: (Protection) -> Void = { _ in })
        async throws -> Protection
    {
        let (store, protection) = try await settings.openStore(create: !settings.isReadOnly)
        try await BackupTarget(settings, store: store, protection: protection).probe { beforeWriting(protection) }
        return protection
    }

    package func probe(beforeWriting: () -> Void = {}) async throws {
        let found = try await store.read(Marker.name, first: BackupLimits.controlFileBytes)
        if isReadOnly {
            // The marker may be damaged after its lock has expired. Accept the target if its backups are readable.
            if let found, (try? Marker.check(found, codec, of: label)) != nil { return }
            guard try await catalog().backups.isEmpty, let found else { return }
            return try Marker.check(found, codec, of: label)
        }
        if let found {
            try Marker.check(found, codec, of: label)
        } else if try await !listChains().isEmpty {
            // Checks the key.
            _ = try await catalog()
        }
        beforeWriting()
        // Test If-None-Match by writing the same marker twice. Versioned buckets need no test, because the oldest
        // version of a commit wins. radosgw ignores the condition in such buckets.
        let marker = found ?? Marker.encoded(for: codec)
        let isWritten = try await store.createExclusively(Marker.name, with: marker)
        if isWritten, !protection.isVersioned, try await store.createExclusively(Marker.name, with: marker) {
            if found == nil { _ = try? await store.remove(Marker.name) }
            throw BackupError(
                errno: EOPNOTSUPP,
                "\(label) ignores If-None-Match, so two workers could damage a backup: enable the bucket's "
                    + "versioning, upgrade its server, or choose another")
        }
        try await requireWritable()
    }

    /// Throws unless this cluster may change the target, its share is mounted, and the key is right.
    package func requireWritable() async throws {
        guard !isReadOnly else {
            throw BackupError(
                errno: EROFS, "\(label) is read-only: `nacre backup target set TARGET --no-read-only` changes that")
        }
        try Marker.check(try await readMarker(), codec, of: label)
    }

    func readMarker() async throws -> Bytes {
        guard let bytes = try await store.read(Marker.name, first: BackupLimits.controlFileBytes) else {
            throw BackupError(
                errno: ENOENT, "\(label) lacks the file '\(Marker.name)': mount its share, or check its location",
                kind: .unavailable)
        }
        return bytes
    }

    /// All chains at the target.
    func listChains() async throws -> [ChainName] { try await store.list("").compactMap(ChainName.init).sorted() }

    subscript(chain: ChainName) -> Chain { Chain(name: chain, target: self) }
}
