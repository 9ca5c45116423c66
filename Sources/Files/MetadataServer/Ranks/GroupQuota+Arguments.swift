import FileFormat
import Protocol
import Reports
import Wire

/// Encodes group quotas as the arguments of a call between ranks. Rank 0 sends all quotas in one call, and the monitors
/// limit the size and number of a call's arguments.
extension GroupQuota {
    private static let argumentPrefix = "quotas"

    /// An upper bound on the size of this quota in JSON, assuming one entry in `usage`.
    private var encodedSize: Int { GroupQuota(group: group, bytes: .max).json().count + 32 }

    static func fitInOneCall(_ quotas: [GroupQuota]) -> Bool {
        quotas.reduce(0) { $0 + $1.encodedSize } <= MonitorLimits.words * MonitorLimits.word / 2
    }

    static func arguments(for quotas: [GroupQuota]) -> [String: String] {
        var (chunks, size) = ([[GroupQuota]()], 0)
        for quota in quotas {
            if size + quota.encodedSize > MonitorLimits.word { (chunks, size) = (chunks + [[]], 0) }
            chunks[chunks.count - 1].append(quota)
            size += quota.encodedSize
        }
        return Dictionary(
            uniqueKeysWithValues: chunks.enumerated().map { ("\(argumentPrefix)\($0)", String($1.json())) })
    }

    /// Nil if the call carries no list of quotas.
    static func decodeQuotas(in arguments: [String: String]) throws -> [GroupQuota]? {
        let chunks = arguments.filter { $0.key.hasPrefix(argumentPrefix) }.values
        return chunks.isEmpty ? nil : try chunks.flatMap { try [GroupQuota](json: Bytes($0)) }
    }
}
