import Authentication
import ClusterMap
import Messenger
import Protocol
import Testing
import Wire

/// The credential of one end, and the peers that it admits.
struct TestKeys: Sendable, CustomTestStringConvertible {
    var shown: Credential?
    var known: [Bytes: Admission] = [:]
    var admitsUnauthenticated = false
    var encryption = Encryption.betweenHosts

    var testDescription: String { "\(encryption), \(known.count) known" }

    /// Authenticates as `client.admin`, or another name.
    static func showing(_ name: String = "client.admin", _ byte: UInt8 = 1) -> TestKeys {
        TestKeys(shown: Credential(label: Bytes(name), secret: Secret(Bytes(repeating: byte, count: 32))!))
    }

    /// Admits one name.
    static func knowing(_ name: String = "client.admin", _ byte: UInt8 = 1) -> TestKeys {
        let peer = AuthenticatedPeer(entity: name, capabilities: Capabilities([.osd: "allow *"]))
        return TestKeys(known: [Bytes(name): Admission(secret: Secret(Bytes(repeating: byte, count: 32))!, peer: peer)])
    }

    /// For either end.
    static var good: TestKeys {
        var keys = knowing()
        keys.shown = showing().shown
        return keys
    }

    func encrypting(_ encryption: Encryption) -> TestKeys {
        var keys = self
        keys.encryption = encryption
        return keys
    }
}

final class FixedAuthenticator: Authenticator {
    private let keys: TestKeys

    init(_ keys: TestKeys) { self.keys = keys }

    func credential(for service: Service) -> Credential? { keys.shown }
    func admission(for label: Bytes) -> Admission? { keys.known[label] }
    var admitsUnauthenticated: Bool { keys.admitsUnauthenticated }
}
