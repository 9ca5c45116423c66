import Protocol
import RADOS
import Storage
import Wire

/// Facts that all gateways share, stored in the omap of the object `registry` in the index pool. Nothing is recorded
/// until the cluster supports `ClusterFeature.s3Registry`.
package struct S3Registry: Sendable {
    package enum Key: Sendable {
        /// The decimal ID of the default data pool. It identifies the pool after a rename.
        case dataPool
        /// The check value of a master key.
        case masterKey(UInt32)
        /// Present once a gateway has encrypted with a master key.
        case usedMasterKey(UInt32)
        /// Present once every master key in use has a check value.
        case hasAllMasterKeys
        /// Present for a user who was removed.
        case formerUser(Name)

        fileprivate var bytes: Bytes {
            switch self {
            case .dataPool: Bytes("data-pool")
            case .masterKey(let number): Bytes("\(masterKeyPrefix)\(number)")
            case .usedMasterKey(let number): Bytes("used-master-key.\(number)")
            case .hasAllMasterKeys: Bytes("all-master-keys")
            case .formerUser(let name): Bytes("former-user.\(name)")
            }
        }
    }

    private static let object = ObjectName("registry")
    private static let masterKeyPrefix = "master-key."
    private let index: any ObjectPool

    package init(index: any ObjectPool) { self.index = index }

    package var isAvailable: Bool { get async { await index.level.supports(.s3Registry) } }

    package func value(_ key: Key) async throws(S3Error) -> Bytes? {
        try await rows(.getOmap(keys: [key.bytes])).first?.value
    }

    /// The check value of each master key, by key number.
    package func masterKeys() async throws(S3Error) -> [UInt32: Bytes] {
        var values: [UInt32: Bytes] = [:]
        let step = ObjectOperation.listOmap(
            after: .empty, prefix: Bytes(Self.masterKeyPrefix), limit: UInt32(OperationLimits.listing))
        for row in try await rows(step) {
            if let number = UInt32(String(row.key).dropFirst(Self.masterKeyPrefix.count)) { values[number] = row.value }
        }
        return values
    }

    /// Stores a value if the key still has the value `old`. Returns the value that is stored afterwards.
    @discardableResult
    package func record(_ key: Key, _ value: Bytes = Bytes("1"), replacing old: Bytes? = nil) async throws(S3Error)
        -> Bytes?
    {
        guard await isAvailable else { return value }
        let steps: [ObjectOperation] = [
            .tryWhenFull, .create(exclusive: false), .compareOmap(key: key.bytes, expected: old),
            .setOmap(entries: [KeyValue(key.bytes, value)]),
        ]
        return try await perform(steps, unless: Errno.canceled) != nil ? value : try await self.value(key)
    }

    package func remove(_ keys: [Key]) async throws(S3Error) {
        _ = try await perform([.assertExists, .removeOmap(keys: keys.map(\.bytes))], unless: Errno.noEntry)
    }

    private func rows(_ step: ObjectOperation) async throws(S3Error) -> [KeyValue] {
        guard let output = try await perform([step], unless: Errno.noEntry) else { return [] }
        do { return try Omap.decodeRows(in: output[0]) } catch { throw S3Error(error, "reading the registry") }
    }

    private func perform(_ steps: [ObjectOperation], unless errno: Int32) async throws(S3Error) -> [Bytes]? {
        do throws(RADOSError) { return try await index.perform(steps, on: Self.object) } catch {
            if error.isAnswer, error.errno == errno { return nil }
            throw S3Error(error, "using the registry")
        }
    }
}
