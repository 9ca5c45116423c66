import ClusterMap
import Messenger
import Protocol

/// What has connections on the simulated network.
package protocol NetworkNode: AnyObject {
    /// Faults and addresses are by this name.
    var entity: Entity { get }
    /// False once nothing reaches it any more.
    var isAlive: Bool { get }
}

/// One end of a connection.
package protocol StreamEnd: AnyObject {
    /// The pipes exist. Nothing may be sent yet.
    func attach(out: Pipe, back: Pipe)
    func received(_ bytes: UnsafeRawBufferPointer)
    /// The peer has taken some of the bytes that were sent.
    func delivered()
    /// Nothing arrives any more.
    func ended(isReset: Bool)
}

package protocol Listener: NetworkNode {
    /// Nil refuses the connection.
    func accept(from address: Endpoint) -> (any StreamEnd)?
}

/// The end that opens a connection.
package protocol Dialer: StreamEnd {
    /// False once it no longer wants the connection.
    var isDialing: Bool { get }
    func connected()
    func refused()
}

/// What a firewall or a broken link sees of a segment.
package struct Packet {
    package var from: Entity
    package var to: Entity
    /// The port of the connection's listener.
    package var port: UInt16
    /// The port of its other end, which no other connection has. It is 0 while there is no connection.
    package var flow: UInt16 = 0
    package var isToListener: Bool
    package var bytes = 0

    package enum Verdict {
        case pass
        case drop
        /// An ICMP error refuses new connections. Established ones ignore it.
        case reject
        /// A TCP reset ends any connection.
        case reset
    }

    package init(from: Entity, to: Entity, port: UInt16, isToListener: Bool = true, bytes: Int = 0) {
        (self.from, self.to, self.port, self.isToListener, self.bytes) = (from, to, port, isToListener, bytes)
    }

    /// Its acknowledgement.
    package var reply: Packet {
        var reply = Packet(from: to, to: from, port: port, isToListener: !isToListener)
        reply.flow = flow
        return reply
    }
}

/// One direction of a connection.
package final class Pipe {
    let from: any NetworkNode
    let to: any NetworkNode
    let sender: any StreamEnd
    let receiver: any StreamEnd
    /// A segment without data.
    package let packet: Packet
    weak var reverse: Pipe?
    /// Flushed, but not yet delivered.
    var chunks: [[UInt8]] = []
    var unflushed: [UInt8] = []
    var isOpen = true
    /// The sender has closed it: the end arrives after the bytes.
    var isEnding = false
    /// The receiver's window is closed.
    package var isPaused = false
    /// The receiver has closed or lost its socket, so data is answered with a reset.
    package var isRejected = false
    /// Broken: all data sent on it is lost.
    var isCut = false
    var lastArrival: UInt64 = 0
    /// Chunks, or the end, that have an event for their arrival.
    var scheduledItems = 0
    /// Those that get an event when the receiver reads again.
    var heldItems = 0
    /// What the sender's TCP knows. A chunk counts as one segment.
    var transport = TransportState()
    var lastAcknowledgement: UInt64 = 0
    /// Data was sent while one of the two directions was blocked.
    var lacksAcknowledgement = false
    /// When blocked data is sent again, and the pause before that.
    var retransmission: (time: UInt64, pause: UInt64)?

    init(
        from: any NetworkNode, _ sender: any StreamEnd, to: any NetworkNode, _ receiver: any StreamEnd, _ packet: Packet
    ) {
        (self.from, self.sender, self.to, self.receiver, self.packet) = (from, sender, to, receiver, packet)
    }

    /// Appends bytes, which `SimulatedNetwork.flush` sends.
    package func write(_ bytes: [UInt8]) {
        guard isOpen else { return }
        if unflushed.isEmpty { unflushed = bytes } else { unflushed += bytes }
    }

    /// The bytes that have not arrived.
    package var queuedBytes: Int { chunks.reduce(0) { $0 + $1.count } }

    /// The next segment.
    var firstPacket: Packet {
        var first = packet
        first.bytes = chunks.first?.count ?? 0
        return first
    }
}
