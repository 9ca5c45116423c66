import Foundation

/// The file of a map from a real Ceph cluster.
func fixturePath(_ name: String) -> String {
    let tests = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
    return tests.appending(path: "Fixtures/\(name).osdmap").path
}
