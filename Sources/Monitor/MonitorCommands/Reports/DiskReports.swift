import ClusterMap
import Wire

/// The disk of an OSD, in the answer to `disk ls`. Fields that are not known are absent.
package struct DiskLine: Codable, Hashable, Sendable {
    package var host: String
    package var osd: Int32
    /// `up`, `out`, `down`, `set-aside` as slow, `failing` if the drive predicts its failure, or `failed`.
    package var state: String
    /// The block device, or the directory if its file system has none.
    package var device: String?
    package var deviceClass: String?
    package var bytes: UInt64?
    package var bytesUsed: UInt64?
    package var encrypted: Bool?
    package var model: String?
    package var serial: String?
    package var smartPassed: Bool?
    package var wearPercent: UInt64?
    package var mediaErrors: UInt64?
    /// Damaged copies that were replaced from other OSDs.
    package var repairs: UInt64
}

extension [DiskLine] {
    var table: String {
        let titles: [(String, Alignment)] = [
            ("HOST", .left), ("OSD", .right), ("DEVICE", .left), ("STATE", .left), ("CLASS", .left), ("SIZE", .right),
            ("USED", .right), ("ENCRYPTED", .left), ("MODEL", .left), ("SERIAL", .left), ("WEAR", .right),
            ("ERRORS", .right),
        ]
        return TextFormat.table(titles, map { $0.cells.map { Text.short($0 ?? "-") } })
    }
}

extension DiskLine {
    fileprivate var cells: [String?] {
        [
            host, "\(osd)", device, state, deviceClass, bytes.map(TextFormat.bytes), bytesUsed.map(TextFormat.bytes),
            encrypted.map { $0 ? "yes" : "no" }, model, serial, wearPercent.map { "\($0) %" },
            mediaErrors.map { "\($0)" },
        ]
    }
}

/// The file of `disk key export`: a line for each disk with its id, its key and its origin.
package enum DiskKeyFile {
    package static func text(_ keys: [DiskKey]) -> String {
        keys.map { "\($0.id) \($0.key ?? "") \($0.origin)\n" }.joined()
    }

    /// Reads the text or the JSON of an export; nil for anything else.
    package static func keys(in text: String) -> [DiskKey]? {
        let lines = text.split(whereSeparator: \.isNewline).map { $0.split(whereSeparator: \.isWhitespace) }
            .filter { $0.first?.hasPrefix("#") == false }
        let listed = lines.map { words in
            DiskKey(
                id: String(words[0]), key: words.dropFirst().first.map(String.init),
                origin: words.dropFirst(2).joined(separator: " "))
        }
        let keys = (try? [DiskKey](json: Bytes(text))) ?? listed
        let areValid = keys.allSatisfy {
            UniqueID($0.id) != nil && $0.key?.utf8.count == 64 && $0.key?.allSatisfy(\.isHexDigit) == true
        }
        return areValid ? keys : nil
    }
}
