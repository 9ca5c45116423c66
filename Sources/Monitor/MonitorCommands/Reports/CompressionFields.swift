import Storage

/// A part of a report that has a `CompressionUsage` in flat fields, as Ceph's `df` does. Monitors of earlier releases do
/// not send them.
package protocol CompressionFields {
    var compressUnderBytes: UInt64? { get set }
    var compressBytesUsed: UInt64? { get set }
    var compressPendingBytes: UInt64? { get set }
}

extension CompressionFields {
    package var compression: CompressionUsage {
        get {
            CompressionUsage(
                plainBytes: compressUnderBytes ?? 0, storedBytes: compressBytesUsed ?? 0,
                pendingBytes: compressPendingBytes ?? 0)
        }
        set {
            (compressUnderBytes, compressBytesUsed) = (newValue.plainBytes, newValue.storedBytes)
            compressPendingBytes = newValue.pendingBytes
        }
    }

    /// A table shows the compression columns only if this is true for some row.
    var hasCompression: Bool { compression != CompressionUsage() }
}

extension SpaceReport.Pool.Stats: CompressionFields {}
extension OSDUsage.Node: CompressionFields {}
extension OSDUsage.Summary: CompressionFields {}
