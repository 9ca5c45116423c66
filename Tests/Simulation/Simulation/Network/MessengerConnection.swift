import ClusterMap
import Messenger
import SecureTransport

/// One connection of a simulated messenger. With keys, it begins with the real handshake, and is encrypted.
final class MessengerConnection: Dialer {
    private enum Mode {
        case handshake(AuthHandshake)
        case plain
        case encrypted(TLSSession)
    }

    let id: ConnectionID
    private let messenger: SimulatedMessenger
    private var mode: Mode
    private(set) var out: Pipe?
    private(set) var back: Pipe?

    init(_ id: ConnectionID, of messenger: SimulatedMessenger, after handshake: AuthHandshake? = nil) {
        (self.id, self.messenger) = (id, messenger)
        mode = handshake.map { .handshake($0) } ?? .plain
    }

    private var core: MessengerCore<SimulatedMessenger> { messenger.core }
    private var network: SimulatedNetwork { messenger.network }

    func write(_ frame: OutgoingFrame) {
        let bytes = [UInt8](unsafeUninitializedCapacity: frame.byteCount) { buffer, count in
            frame.encode(into: UnsafeMutableRawBufferPointer(buffer))
            count = frame.byteCount
        }
        guard case .encrypted(let session) = mode else { return out?.write(bytes) ?? () }
        bytes.withUnsafeBytes { session.send($0) }
        session.takeOutput { out?.write(Array($0)) }
    }

    func close() {
        if let out { network.end(out) }
        if let back { network.close(back) }
        (out, back) = (nil, nil)
    }

    private func sendOutput(of handshake: AuthHandshake) {
        guard let out else { return }
        handshake.takeOutput { out.write(Array($0)) }
        network.flush(out)
    }

    private func fail(_ why: Interruption) {
        messenger.close(id)
        core.disconnected(id, why: why)
    }

    // MARK: Dialer

    /// Another request of the same connection may have succeeded.
    var isDialing: Bool { core.isDialing(id) && messenger.connections[id] == nil }

    func connected() {
        do throws(Interruption) {
            let isLocal = network.address(messenger.entity) == "127.0.0.1"
            guard let handshake = try core.makeHandshake(ofDialed: id, isLocal: isLocal, isSameHost: false) else {
                return core.dialed(id)
            }
            mode = .handshake(handshake)
            sendOutput(of: handshake)
        } catch { fail(error) }
    }

    func refused() { core.disconnected(id, why: .connectionRefused) }

    // MARK: StreamEnd

    func attach(out: Pipe, back: Pipe) {
        (self.out, self.back) = (out, back)
        messenger.connections[id] = self
    }

    func received(_ bytes: UnsafeRawBufferPointer) {
        switch mode {
        case .plain: core.receive(bytes, on: id)
        case .encrypted(let session):
            do throws(TLSError) {
                try session.receive(bytes) { if out != nil { core.receive($0, on: id) } }
            } catch { fail(.violation("\(error)")) }
        case .handshake(let handshake):
            let outcome = handshake.receive(bytes)
            sendOutput(of: handshake)
            switch outcome {
            case .pending: break
            case .failed(let why): fail(why)
            case .done(let peer, let session, let unread):
                mode = session.map { .encrypted($0) } ?? .plain
                if core.isDialing(id) { core.dialed(id, isProven: true) }
                if let peer { core.peerAuthenticated(id, peer) }
                if unread > 0 { received(UnsafeRawBufferPointer(rebasing: bytes.suffix(unread))) }
            }
        }
    }

    func delivered() {}

    func ended(isReset: Bool) { core.disconnected(id, why: .closedByPeer) }
}
