import ClusterMap
import Glibc
import Protocol
import Simulation

/// A TCP connection as Linux has it. After `close`, its unsent data still goes out, until the peer sends any.
package final class TCPSocket: Dialer {
    package enum State {
        case connecting
        case open
        /// The peer has closed it. What has arrived can still be read.
        case ended
        case failed(errno: Int32)
    }

    private static let keepAliveMicroseconds: UInt64 = 5_000_000

    private let stack: NetworkStack
    let peer: Endpoint
    package private(set) var state: State
    /// Called when it may have become readable or writable, or has ended.
    package var onChange: () -> Void = {}
    private var pipes: (out: Pipe, back: Pipe)?
    private var input: [UInt8] = []
    private var inputStart = 0
    private var isClosed = false
    private var lastHeard: UInt64 = 0
    private var unansweredProbes = 0

    private var network: SimulatedNetwork { stack.network }

    package init(connectingTo endpoint: Endpoint, from stack: NetworkStack) {
        (self.stack, peer, state) = (stack, endpoint, .connecting)
        network.dial(self, of: stack, to: endpoint)
    }

    init(acceptedFrom endpoint: Endpoint, by stack: NetworkStack) {
        (self.stack, peer, state) = (stack, endpoint, .open)
    }

    /// See `Packet.flow`. Nil unless it is connected.
    package var flow: UInt16? { pipes?.out.packet.flow }

    // MARK: Reading and writing

    package var readableBytes: Int { input.count - inputStart }
    var writableBytes: Int { pipes.map { max(0, stack.host.socketBytes - $0.out.queuedBytes) } ?? 0 }

    /// Sends all bytes, even beyond `writableBytes`.
    package func send(_ bytes: [UInt8]) {
        guard let out = pipes?.out, !isClosed else { return }
        out.write(bytes)
        network.flush(out)
    }

    /// What has arrived, without taking it.
    package func withInput<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        input.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[inputStart...])) }
    }

    package func consume(_ count: Int) {
        inputStart += count
        if inputStart == input.count { (input, inputStart) = ([], 0) }
        if readableBytes < stack.host.socketBytes { pipes?.back.isPaused = false }
    }

    package func close() {
        guard !isClosed else { return }
        (isClosed, onChange, input, inputStart) = (true, {}, [], 0)
        guard let (out, back) = pipes.take() else { return }
        (back.isRejected, back.isPaused) = (true, false)
        network.end(out)
    }

    /// The machine has lost power. The peer learns of that only when it sends something.
    package func vanish() {
        if let out = pipes?.out { network.discard(out) }
        close()
    }

    // MARK: What the kernel tells

    var unacknowledgedBytes: Int {
        guard let out = pipes?.out else { return 0 }
        return network.transportState(of: out).millisecondsWithoutAcknowledgement == nil ? 0 : max(1, out.queuedBytes)
    }

    func enableKeepAlive() {
        network.events.after(Self.keepAliveMicroseconds) { [self] in
            guard let out = pipes?.out, case .open = state else { return }
            if !network.isAnswered(on: out) {
                unansweredProbes += 1
            } else {
                (lastHeard, unansweredProbes) = (network.events.now, 0)
            }
            enableKeepAlive()
        }
    }

    /// Linux's `tcp_info`, as far as Nacre reads it.
    var info: [UInt8] {
        var bytes = [UInt8](repeating: 0, count: 232)
        guard let out = pipes?.out else { return bytes }
        let transport = network.transportState(of: out)
        let silence = UInt32((network.events.now - lastHeard) / 1000)
        let unanswered = transport.millisecondsWithoutAcknowledgement
        bytes[3] = UInt8(clamping: unansweredProbes)
        bytes.withUnsafeMutableBytes { bytes in
            func set(_ offset: Int, _ value: UInt32) {
                bytes.storeBytes(of: value, toByteOffset: offset, as: UInt32.self)
            }
            set(24, unanswered == nil ? 0 : 1)  // tcpi_unacked
            set(52, silence)  // tcpi_last_data_recv
            set(56, unanswered ?? silence)  // tcpi_last_ack_recv
            set(68, transport.roundTripMicroseconds)  // tcpi_rtt
            set(100, transport.segmentsRetransmitted)  // tcpi_total_retrans
            set(156, transport.segmentsSent)  // tcpi_data_segs_out
            set(228, out.isPaused ? 0 : 65536)  // tcpi_snd_wnd
        }
        return bytes
    }

    // MARK: Dialer

    package var isDialing: Bool { if case .connecting = state { !isClosed } else { false } }

    package func connected() { change(to: .open) }
    package func refused() { change(to: .failed(errno: ECONNREFUSED)) }

    package func attach(out: Pipe, back: Pipe) { (pipes, lastHeard) = ((out, back), network.events.now) }

    package func received(_ bytes: UnsafeRawBufferPointer) {
        let old = input.count
        input.append(contentsOf: [UInt8](unsafeUninitializedCapacity: bytes.count) { $1 = bytes.count })
        input.withUnsafeMutableBytes { UnsafeMutableRawBufferPointer(rebasing: $0[old...]).copyMemory(from: bytes) }
        (lastHeard, unansweredProbes) = (network.events.now, 0)
        if readableBytes >= stack.host.socketBytes { pipes?.back.isPaused = true }
        onChange()
    }

    package func delivered() { onChange() }
    package func ended(isReset: Bool) { change(to: isReset ? .failed(errno: ECONNRESET) : .ended) }

    private func change(to new: State) {
        state = new
        onChange()
    }
}
