import Authentication
import Conditions
import Foundation
import SecureTransport
import Wire

/// Two TLS sessions connected in memory. Bytes arrive in pieces of random size, and can be inspected and modified in
/// transit.
final class Pair {
    let initiator: TLSSession
    let acceptor: TLSSession
    /// The plaintext that each end has received.
    private(set) var atAcceptor: [UInt8] = [], atInitiator: [UInt8] = []
    /// All ciphertext sent to each end.
    private(set) var toAcceptor: [UInt8] = [], toInitiator: [UInt8] = []
    /// The first error at each end.
    private(set) var acceptorError: TLSError?, initiatorError: TLSError?
    /// Modifies bytes on their way to the acceptor. The number is their offset in the stream.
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

    /// Delivers bytes until neither end has any output.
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
            // A separate allocation, so that a read beyond the piece is detected.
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
    /// A secret that repeats one byte.
    static func of(_ byte: UInt8, count: Int = 32) -> Secret { Secret(Bytes(repeating: byte, count: count))! }
}
