/// A directory with a single export, which clients get under any name.
public final class SoleExport<Disk: Export>: ExportDirectory {
    private let disk: Disk

    /// The directory with `disk`, whose description must not change, except for its size.
    public init(_ disk: Disk) { self.disk = disk }

    public func open(_ name: String) async throws(OpenFailure) -> Disk { disk }
    public func describe(_ name: String) async throws(OpenFailure) -> ExportDescription { disk.description }
    public func list() async throws(OpenFailure) -> [String] { [disk.description.name] }
    public func close(_ export: Disk) async {}
}
