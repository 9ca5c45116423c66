import Authentication
import COpenSSL
import Glibc
import Wire

/// One end of a TLS connection, as a state machine without I/O. Bytes from the peer go into `receive`. Bytes for the
/// peer are in `takeOutput`; check it after every call.
///
/// Data from the peer is only valid once `isOpen` is true: then the peer has authenticated with the required key or
/// certificate. Not thread-safe. After an error, the output may contain a last message for the peer, and the session
/// does nothing more.
public final class TLSSession {
    /// Returns the pre-shared key for the peer with this label; nil if there is none.
    public typealias Admit = (Bytes) -> Secret?
    /// Returns the index of the protocol to use, of those that the peer offers; nil ends the connection.
    public typealias Choose = ([String]) -> Int?

    private enum State: Equatable {
        case handshake, open, ended
        /// The error is kept, so that later calls report it too.
        case failed(TLSError)
    }

    private let context: TLSContext
    private var session: OpaquePointer!
    private let admit: Admit?
    private let choose: Choose?
    private var state = State.handshake
    private var hasUnknownLabel = false
    /// Records sent under the current key.
    private var records = 0

    /// Both ends have authenticated as required.
    public var isOpen: Bool { state == .open }
    /// The peer has ended its stream.
    public var isEnded: Bool { state == .ended }

    /// The side that connects. It presents a credential, or the certificate of its context, and the protocols that it
    /// offers, best first. With `host`, it accepts only a certificate for that name or address.
    public init(
        initiator context: TLSContext, showing credential: Credential? = nil, protocols: [String] = [],
        expecting host: String? = nil
    ) throws(TLSError) {
        precondition(!context.isAcceptor, "an initiator's context")
        self.context = context
        (admit, choose) = (nil, nil)
        session = nacre_tls_new(context.pointer, nil, nil)
        guard session != nil else { throw .noMemory }
        if let credential { try offerCredential(credential) }
        let names = protocols.reduce(into: [UInt8]()) { $0 += [UInt8($1.utf8.count)] + Array($1.utf8) }
        guard names.isEmpty || nacre_tls_offer_protocols(session, names, names.count) == 1 else { throw .noMemory }
        if let host, nacre_tls_expect_host(session, host) != 1 {
            throw TLSError(.broken, "'\(host)' is not a valid host name for a certificate")
        }
        _ = try continueHandshake()
    }

    /// The side that accepts. Without `admit`, the peer authenticates with a certificate, if the context requires one.
    public init(acceptor context: TLSContext, admit: Admit? = nil, choose: Choose? = nil) throws(TLSError) {
        precondition(context.isAcceptor, "an acceptor's context")
        self.context = context
        self.admit = admit
        self.choose = choose
        session = nacre_tls_new(
            context.pointer, admit == nil ? Self.callbacksWithoutKeys : Self.callbacks,
            Unmanaged.passUnretained(self).toOpaque())
        guard session != nil else { throw .noMemory }
    }

    deinit { nacre_tls_free(session) }

    private func offerCredential(_ credential: Credential) throws(TLSError) {
        let label = credential.label.array, secret = credential.secret.bytes.array
        let limit = context.isLenient ? TLSLimits.nameBytes : TLSLimits.labelBytes
        guard !label.isEmpty, label.count <= limit else {
            throw TLSError(.broken, "a label of \(label.count) bytes: it must have 1 to \(limit)")
        }
        guard
            nacre_tls_offer_key(session, label, label.count, secret, secret.count, context.isLenient ? 1 : 0) == 1
        else { throw .noMemory }
    }

    // MARK: From the peer

    /// Takes all bytes from the peer, and passes the decrypted data to `arrived`: in order, in pieces that are only
    /// valid during the call.
    public func receive(_ bytes: UnsafeRawBufferPointer, _ arrived: (UnsafeRawBufferPointer) -> Void) throws(TLSError) {
        nacre_tls_lend(session, bytes.baseAddress?.assumingMemoryBound(to: UInt8.self), bytes.count)
        defer { nacre_tls_lend(session, nil, 0) }
        if state == .handshake {
            guard try continueHandshake() else { return }
        }
        let result = withUnsafeTemporaryAllocation(byteCount: TLSLimits.recordBytes, alignment: 16) { memory in
            Result { () throws(TLSError) in
                while case let count = try read(memory), count > 0 {
                    arrived(UnsafeRawBufferPointer(rebasing: memory[..<count]))
                }
            }
        }
        try result.get()
    }

    /// Call this only within `arrived`. Decrypts the next data directly into its destination, and returns its length; 0
    /// when nothing has arrived. `receive` reports an error when it continues.
    public func receive(into memory: UnsafeMutableRawBufferPointer) -> Int {
        var total = 0
        while total < memory.count,
            let count = try? read(UnsafeMutableRawBufferPointer(rebasing: memory[total...])), count > 0
        { total += count }
        return total
    }

    /// Like `receive`, but stops when both ends have authenticated. Returns the number of trailing bytes that are not
    /// part of the handshake. If both peers have agreed to continue without encryption, they can then discard the
    /// session.
    public func receiveHandshake(_ bytes: UnsafeRawBufferPointer) throws(TLSError) -> Int? {
        if case .failed(let error) = state { throw error }
        precondition(state == .handshake, "the handshake is done")
        nacre_tls_lend(session, bytes.baseAddress?.assumingMemoryBound(to: UInt8.self), bytes.count)
        defer { nacre_tls_lend(session, nil, 0) }
        return try continueHandshake() ? nacre_tls_unused(session) : nil
    }

    private func continueHandshake() throws(TLSError) -> Bool {
        switch Int(nacre_tls_handshake(session)) {
        case 1:
            state = .open
            return true
        case Int(nacre_tls_more): return false
        default: throw recordFailure()
        }
    }

    private func read(_ memory: UnsafeMutableRawBufferPointer) throws(TLSError) -> Int {
        if case .failed(let error) = state { throw error }
        guard state == .open, let base = memory.baseAddress else { return 0 }
        let count = nacre_tls_read(session, base.assumingMemoryBound(to: UInt8.self), memory.count)
        if count >= 0 { return count }
        if count == Int(nacre_tls_ended) {
            state = .ended
            return 0
        }
        throw recordFailure()
    }

    private func recordFailure() -> TLSError {
        let error = lastError()
        state = .failed(error)
        return error
    }

    private func lastError() -> TLSError {
        var text = [CChar](repeating: 0, count: 256)
        let alert = nacre_tls_why(session, &text, text.count)
        var line = TLSContext.decodeCString(text)
        // The revocation list has expired since it was read.
        if let file = context.revocations, line.contains("CRL") { line = "\(file): \(line)" }
        if hasUnknownLabel { return TLSError(.unproven, "the peer's key name is unknown") }
        return TLSError(alert: Int(alert), line)
    }

    // MARK: To the peer

    /// Encrypts pieces in order, in as few records as possible.
    public func send(_ pieces: UnsafeMutableBufferPointer<iovec>) {
        precondition(state != .handshake, "nothing is said before the peer has proven itself")
        guard state == .open else { return }
        let total = pieces.reduce(0) { $0 + $1.iov_len }
        let full = total / TLSLimits.recordBytes + 1
        guard renewKey(before: full) else { return }
        precondition(nacre_tls_make_room(session, total + full * TLSLimits.recordOverhead) == 1, "no memory")
        withUnsafeTemporaryAllocation(byteCount: TLSLimits.recordBytes, alignment: 16) { record in
            var filled = 0
            for piece in pieces {
                var rest = UnsafeRawBufferPointer(start: piece.iov_base, count: piece.iov_len)
                while !rest.isEmpty {
                    // Content for whole records is encrypted without copying it.
                    let whole = filled == 0 ? rest.count / record.count * record.count : 0
                    if whole > 0 {
                        write(UnsafeRawBufferPointer(rebasing: rest[..<whole]))
                        rest = UnsafeRawBufferPointer(rebasing: rest[whole...])
                        continue
                    }
                    let taken = min(record.count - filled, rest.count)
                    UnsafeMutableRawBufferPointer(rebasing: record[filled...])
                        .copyMemory(from: UnsafeRawBufferPointer(rebasing: rest[..<taken]))
                    filled += taken
                    rest = UnsafeRawBufferPointer(rebasing: rest[taken...])
                    guard filled == record.count else { continue }
                    write(UnsafeRawBufferPointer(record))
                    filled = 0
                }
            }
            if filled > 0 { write(UnsafeRawBufferPointer(rebasing: record[..<filled])) }
        }
    }

    /// Encrypts bytes.
    public func send(_ bytes: UnsafeRawBufferPointer) {
        withUnsafeTemporaryAllocation(of: iovec.self, capacity: 1) { pieces in
            pieces.initializeElement(
                at: 0,
                to: iovec(iov_base: UnsafeMutableRawPointer(mutating: bytes.baseAddress), iov_len: bytes.count))
            send(pieces)
        }
    }

    private func write(_ bytes: UnsafeRawBufferPointer) {
        guard let base = bytes.baseAddress else { return }
        let isWritten = nacre_tls_write(session, base.assumingMemoryBound(to: UInt8.self), bytes.count) == 1
        // The last received bytes may have broken the session.
        if !isWritten { _ = recordFailure() }
    }

    /// Renews the key when it reaches its record limit. Returns false if renewal fails, which the peer can cause; the
    /// session has then ended.
    private func renewKey(before count: Int) -> Bool {
        records += count
        guard records > context.recordsPerKey else { return true }
        records = count
        if nacre_tls_renew_key(session) == 1 { return true }
        _ = recordFailure()
        return false
    }

    /// Ends the stream, so that the peer can distinguish this from a broken connection; also works after the peer has
    /// ended its own.
    public func end() {
        guard state == .open || state == .ended else { return }
        nacre_tls_end(session)
    }

    /// Passes the output for the peer to `body`, if there is any, and forgets it.
    public func takeOutput(_ body: (UnsafeRawBufferPointer) -> Void) {
        var count = 0
        guard let output = nacre_tls_output(session, &count), count > 0 else { return }
        body(UnsafeRawBufferPointer(start: output, count: count))
        nacre_tls_sent(session, TLSLimits.keptBytes)
    }

    // MARK: What was negotiated

    /// The protocol that was selected; nil when the initiator offered none.
    public var agreedProtocol: String? {
        var count = 0
        guard let name = nacre_tls_protocol(session, &count), count > 0 else { return nil }
        return String(decoding: UnsafeBufferPointer(start: name, count: count), as: UTF8.self)
    }

    /// `TLS 1.3` or `TLS 1.2`.
    public var version: String { nacre_tls_version(session) == 0x304 ? "TLS 1.3" : "TLS 1.2" }

    /// The common name in the peer's certificate.
    public var peerName: String? {
        var name = [CChar](repeating: 0, count: 256)
        let count = nacre_tls_peer_name(session, &name, name.count)
        return count == 0 ? nil : String(decoding: name[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    // MARK: Callbacks of OpenSSL

    private static func makeCallbacks(withKeys: Bool) -> UnsafePointer<nacre_tls_questions> {
        let callbacks = UnsafeMutablePointer<nacre_tls_questions>.allocate(capacity: 1)
        callbacks.initialize(
            to: nacre_tls_questions(
                find_key: { owner, label, count, key in
                    TLSSession.fromOpaque(owner).findPresharedKey(
                        UnsafeRawBufferPointer(start: label, count: count), key)
                },
                choose_protocol: { owner, names, count in
                    TLSSession.fromOpaque(owner).chooseProtocol(UnsafeRawBufferPointer(start: names, count: count))
                }))
        if !withKeys { callbacks.pointee.find_key = nil }
        return UnsafePointer(callbacks)
    }

    nonisolated(unsafe) private static let callbacks = makeCallbacks(withKeys: true)
    nonisolated(unsafe) private static let callbacksWithoutKeys = makeCallbacks(withKeys: false)

    private static func fromOpaque(_ owner: UnsafeMutableRawPointer?) -> TLSSession {
        guard let owner else { preconditionFailure("a session without an owner") }
        return Unmanaged.fromOpaque(owner).takeUnretainedValue()
    }

    private func findPresharedKey(_ label: UnsafeRawBufferPointer, _ key: UnsafeMutablePointer<UInt8>?) -> Int {
        let known = label.count <= TLSLimits.labelBytes ? admit?(Bytes(copying: label)) : nil
        hasUnknownLabel = known == nil
        // An unknown name fails like a wrong key, so that a peer cannot find out which names exist.
        let secret = known?.bytes ?? .unguessable(32)
        secret.withUnsafeBytes { bytes in
            UnsafeMutableRawBufferPointer(start: key, count: bytes.count).copyMemory(from: bytes)
        }
        return secret.count
    }

    private func chooseProtocol(_ names: UnsafeRawBufferPointer) -> Int32 {
        guard let choose else { return 0 }
        var offered: [String] = [], at = 0
        while at < names.count {
            let end = at + 1 + Int(names[at])
            guard end <= names.count else { return -1 }
            offered.append(String(decoding: names[(at + 1)..<end], as: UTF8.self))
            at = end
        }
        return choose(offered).map { Int32($0) } ?? -1
    }
}
