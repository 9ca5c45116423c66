import CommandSupport
import Foundation
import Testing

/// How a command selects its cluster.
@Suite final class MonitorAddressesTests {
    private let directory = FileManager.default.temporaryDirectory.appending(path: "nacre-conf-\(UUID().uuidString)")

    init() throws { try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: false) }

    deinit { try? FileManager.default.removeItem(at: directory) }

    private func write(_ text: String, to name: String) throws -> String {
        let path = directory.appending(path: name).path
        try text.write(toFile: path, atomically: false, encoding: .utf8)
        return path
    }

    private func chosen(
        given: String? = nil, file: String? = nil, cluster: String? = nil
    ) throws -> String {
        try MonitorAddresses.resolve(
            ClusterArguments(monitors: given, file: file, cluster: cluster), in: directory.path
        ).map(\.description).joined(separator: " ")
    }

    @Test func optionsApplyInOrderOfPrecedence() throws {
        let conf = try write(
            "# of the lab\nfsid = 1\n[global]\n  mon host = 127.0.0.1:7001, [::1]:7002 ; two\n[client.other]\nmon_host = x:1\n",
            to: "lab.conf")
        #expect(try chosen() == "127.0.0.1:6789")
        #expect(try chosen(file: conf) == "127.0.0.1:7001 [::1]:7002")
        #expect(try chosen(cluster: "lab") == "127.0.0.1:7001 [::1]:7002")
        // An explicit file is used regardless of the cluster name.
        for name in ["lab", "ceph", "rook-ceph"] {
            #expect(try chosen(file: conf, cluster: name) == "127.0.0.1:7001 [::1]:7002")
        }
        // "ceph" is the name of any unnamed cluster.
        #expect(try chosen(cluster: "ceph") == "127.0.0.1:6789" && chosen(given: "a", cluster: "ceph") == "a:6789")
        #expect(try chosen(given: "a;b:1 c,d", file: conf) == "a:6789 b:1 c:6789 d:6789")
    }

    @Test(arguments: [
        ("v2:10.0.0.1:7000", "10.0.0.1:7000"), ("v2:10.0.0.1:3300", "10.0.0.1:3300 10.0.0.1:6789"),
        (
            "[v2:10.0.0.1:3300/0,v1:10.0.0.1:6789/0] [v2:10.0.0.2:3300, v1:10.0.0.2:6790]/0",
            "10.0.0.1:6789 10.0.0.2:6790"
        ),
        ("[v2:[::1]:3300/0,v1:[::1]:6789/0],[::2]:1", "[::1]:6789 [::2]:1"), ("10.0.0.1:6789/0", "10.0.0.1:6789"),
        ("v2:7000", "v2:7000"),
    ])
    func cephAddressFormatsAreAccepted(text: String, expected: String) throws {
        #expect(try chosen(given: text) == expected)
    }

    @Test func legacyMonitorSectionsAreRead() throws {
        let old = try write("[mon.b]\nmon addr = b:2\n[mon.a]\nmon addr = a:1\n", to: "old.conf")
        #expect(try chosen(file: old) == "a:1 b:2")
    }

    /// The host's own cluster has a default file.
    @Test func defaultFileIsUsedWithoutOptions() throws {
        _ = try write("mon_host = 10.0.0.1\n", to: "nacre.conf")
        #expect(try chosen() == "10.0.0.1:6789")
        #expect(try chosen(cluster: "nacre") == "10.0.0.1:6789")
        #expect(try chosen(cluster: "ceph") == "10.0.0.1:6789")
        #expect(try chosen(given: "a") == "a:6789")
        let other = try write("mon_host = b\n", to: "other.conf")
        #expect(try chosen(file: other) == "b:6789" && chosen(cluster: "other") == "b:6789")
        _ = try write("rbd_default_pool = vms\n", to: "nacre.conf")
        #expect(try chosen() == "127.0.0.1:6789")
    }

    /// Otherwise, the command would go to the wrong cluster.
    @Test func unknownClusterIsRejected() throws {
        let empty = try write("[osd]\nmon_host = 127.0.0.1\n", to: "empty.conf")
        let strange = try write("mon_host = v3:127.0.0.1:3300/0\n", to: "strange.conf")
        func refusal(_ body: () throws -> String) -> CommandError? { #expect(throws: CommandError.self) { try body() } }
        let unknown = refusal { try chosen(given: "127.0.0.1", cluster: "backup") }
        #expect(unknown?.errno == 2 && unknown?.description.contains("backup.conf") == true)
        let missing = refusal { try chosen(given: "127.0.0.1", file: directory.appending(path: "no.conf").path) }
        #expect(missing?.errno == 2 && missing?.description.contains("no.conf") == true)
        #expect(refusal { try chosen(cluster: "../lab") }?.errno == 2)
        #expect(refusal { try chosen(file: empty, cluster: "lab") }?.errno == 22)
        #expect(refusal { try chosen(file: empty) }?.description.contains("mon_host") == true)
        #expect(refusal { try chosen(file: strange) }?.description.contains("strange.conf") == true)
        #expect(try chosen(given: "::1") == "[::1]:6789")
        #expect(refusal { try chosen(given: "::1::2") }?.description.contains("[::1]:6789") == true)
        #expect(refusal { try chosen(given: "") }?.errno == 22)
    }
}
