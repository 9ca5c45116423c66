import Authentication
import Conditions
import Foundation
import SecureTransport
import Wire

/// Two ends in memory. What one has for the other arrives in pieces of sizes by chance, and can be looked at and changed on the way.
final class Pair {
    let initiator: TLSSession
    let acceptor: TLSSession
    /// What each has heard.
    private(set) var atAcceptor: [UInt8] = [], atInitiator: [UInt8] = []
    /// What was sent in all, encrypted.
    private(set) var toAcceptor: [UInt8] = [], toInitiator: [UInt8] = []
    /// The first error of each.
    private(set) var acceptorError: TLSError?, initiatorError: TLSError?
    /// Changes what goes to the acceptor; the number is where in the stream it begins.
    var tamper: (inout [UInt8], Int) -> Void = { _, _ in }
    private var generator: Seeded
    private let largest: Int

    init(_ initiator: TLSSession, _ acceptor: TLSSession, _ generator: Seeded = Seeded(seed: 1), largest: Int = 70_000)
    {
        self.initiator = initiator
        self.acceptor = acceptor
        self.generator = generator
        self.largest = largest
    }

    /// Lets all that was said arrive, until both are silent.
    func settle() {
        while true {
            var out: [UInt8] = [], back: [UInt8] = []
            initiator.takeOutput { out += $0 }
            acceptor.takeOutput { back += $0 }
            guard !out.isEmpty || !back.isEmpty else { return }
            tamper(&out, toAcceptor.count)
            toAcceptor += out
            toInitiator += back
            deliver(out) { piece in
                guard acceptorError == nil else { return }
                do throws(TLSError) { try acceptor.receive(piece) { atAcceptor += $0 } } catch { acceptorError = error }
            }
            deliver(back) { piece in
                guard initiatorError == nil else { return }
                do throws(TLSError) { try initiator.receive(piece) { atInitiator += $0 } } catch {
                    initiatorError = error
                }
            }
        }
    }

    private func deliver(_ bytes: [UInt8], _ take: (UnsafeRawBufferPointer) -> Void) {
        var start = 0
        while start < bytes.count {
            let count = min(bytes.count - start, Int.random(in: 1...largest, using: &generator))
            // Memory of its own, so that whoever looks beyond its piece is found.
            Array(bytes[start..<(start + count)]).withUnsafeBytes(take)
            start += count
        }
    }
}

extension TLSSession {
    func send(_ bytes: [UInt8]) { bytes.withUnsafeBytes { send($0) } }
    func send(_ text: String) { send(Array(text.utf8)) }

    func receive(_ bytes: [UInt8], _ arrived: (UnsafeRawBufferPointer) -> Void) throws(TLSError) {
        try Bytes(bytes).withUnsafeBytes { bytes throws(TLSError) in try receive(bytes, arrived) }
    }
}

extension Secret {
    /// A secret made of one byte.
    static func of(_ byte: UInt8, count: Int = 32) -> Secret { Secret(Bytes(repeating: byte, count: count))! }
}
