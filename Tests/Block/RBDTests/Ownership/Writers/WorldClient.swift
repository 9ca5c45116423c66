import NBDGateway
import RBD
import Wire

/// A client of gateways, which writes one block again and again. It repeats a write whose connection has ended.
final class WorldClient: @unchecked Sendable {
    enum Kind {
        /// Several connections, and no timeout.
        case plain(connections: Int)
        /// One numbered connection at a time. After a timeout, it continues at its next gateway.
        case device
    }

    let id: UInt64
    let machine: String
    var gateways: [WorldGateway]
    var attachment: UInt64?
    /// True if its machine answers nothing.
    var isSilent = false
    private(set) var connections: [WorldConnection] = []
    private let kind: Kind
    private unowned let story: WriterStory
    private var nextGateway = 0
    private var sequence: UInt64 = 0
    private var world: ImageWorld { story.world }

    static let timeout = 5000

    init(_ kind: Kind, on machine: String, at gateways: [WorldGateway], in story: WriterStory) {
        (self.kind, self.machine, self.gateways, self.story) = (kind, machine, gateways, story)
        id = story.world.nextNumber()
    }

    /// Connects unless it is connected.
    func connect() async {
        let wanted = if case .plain(let count) = kind { count } else { 1 }
        connections.removeAll { !$0.isOpen }
        while connections.count < wanted {
            var options = ExportName.Options()
            options.attachment = attachment
            if case .device = kind { options.connection = DeviceConnection(device: id, number: world.nextNumber()) }
            if let connection = await gateways[nextGateway % gateways.count].connect(self, options) {
                connections.append(connection)
            } else {
                nextGateway += 1
                await world.time.pause(500)
            }
        }
    }

    /// Gives up its connections, and continues at the next gateway.
    func failOver() {
        for connection in connections { connection.close(isClean: false) }
        nextGateway += 1
    }

    func disconnect() { for connection in connections { connection.close(isClean: true) } }

    /// True if the write has succeeded.
    @discardableResult
    func write() async -> Bool {
        sequence += 1
        let data = Bytes.encoding { [id, sequence] in
            $0.writeU64(id)
            $0.writeU64(sequence)
        }
        story.willWrite(self)
        while true {
            await connect()
            let timeout: Int? = if case .device = kind { Self.timeout } else { nil }
            let outcome = await connections[world.draw(connections.count)].write(data, timeout: timeout)
            world.note("write \(sequence) of \(id): \(outcome.map { "\($0)" } ?? "no answer")")
            if case .failed(let errno)? = outcome { story.refused(self, errno) }
            if let outcome { return outcome == .done }
            failOver()
        }
    }
}
