import KeyValueStore
import ObjectStore

extension StoreDirectory {
    /// Checks everything in the store: each finding goes to `report`, and the completed fraction to `progress`. Replays
    /// the journal, and writes nothing else. `readingData` also reads and verifies the data. Throws when the store
    /// cannot be opened at all, for example because its journal is damaged.
    package func check(
        readingData: Bool, progress: (Double) -> Void = { _ in }, report: @escaping (StoreFinding) -> Void
    ) throws(StoreError) -> StoreContents {
        let device = try openDevice(StoreOptions())
        // Checked first, because opening the metadata store writes to it.
        _ = try DiskStore.identity(of: device)
        var check = try StoreCheck(
            device: device, keys: try openMetadataStore(StoreOptions(), for: device), report: report)
        try check.run(readingData: readingData, progress: progress)
        return check.contents
    }
}
