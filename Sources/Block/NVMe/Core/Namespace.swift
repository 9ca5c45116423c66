import NBD
import Wire

/// A controller's use of its export, from `joined` to `left`.
final class Namespace {
    struct Usage {
        var reads = 0, readBytes = 0, writes = 0, writtenBytes = 0
    }

    private enum State {
        case serving
        /// No more operations begin. The export does not know yet.
        case stopped(isClean: Bool)
        case draining
        case left
    }

    let export: any Export
    let path: (any ExportPath)?
    let connection: ConnectionID
    let uuid: Bytes
    let serial: String
    let features: ExportFeatures
    /// A block has 2 to the power of this many bytes.
    let blockShift: UInt64
    let preferredBlocks: Int
    let isThin: Bool
    /// The latest result of counting the data of a thin disk.
    var usedBytes: UInt64?
    private(set) var isReadOnly: Bool
    private(set) var usage = Usage()
    /// It only moves forward. Operations begin only while it is `serving`, and all have ended before `left`.
    private var state = State.serving
    /// Set from `join` until the state is `left`.
    private var client: ExportClient?
    /// As the last `updateAccess` has found it.
    private(set) var isInaccessible = false
    /// The operations at the export: one for each executing command of the I/O queues.
    private(set) var outstanding = 0
    private var isWriter = false

    init(_ admission: Admission, connection: ConnectionID) {
        (export, uuid, serial, self.connection) = (admission.export, admission.uuid, admission.serial, connection)
        path = admission.export as? any ExportPath
        isThin = admission.usedBytes != nil
        let description = admission.export.description
        (features, isReadOnly) = (description.features, description.isReadOnly)
        blockShift = UInt64(max(512, description.blockSizes.minimum).trailingZeroBitCount)
        preferredBlocks = Int(description.blockSizes.preferred >> blockShift)
    }

    /// A partial last block is left out.
    var blocks: UInt64 { export.size &>> blockShift }
    var usedBlocks: UInt64 { min(blocks, (usedBytes ?? .max) &>> blockShift) }
    var isServing: Bool { if case .serving = state { true } else { false } }

    func join(as client: ExportClient) {
        assert(self.client == nil, "a controller joins its export twice")
        self.client = client
        export.joined(by: client)
    }

    func refresh() { if isServing { isReadOnly = export.description.isReadOnly } }

    /// Returns true if `isInaccessible` has changed.
    func updateAccess() -> Bool {
        guard isServing, isInaccessible != (path?.state == .inaccessible) else { return false }
        isInaccessible.toggle()
        return true
    }

    /// The bytes of a range of blocks.
    func range(from first: UInt64, count: UInt64) throws(Status) -> (offset: UInt64, length: UInt64) {
        let blocks = blocks
        guard count <= blocks, first <= blocks - count else { throw .outOfRange }
        return (first &<< blockShift, count &<< blockShift)
    }

    func willBegin(_ opcode: IOOpcode, bytes: Int) {
        assert(isServing, "an operation begins after its path has stopped")
        outstanding += 1
        if opcode == .read { (usage.reads, usage.readBytes) = (usage.reads + 1, usage.readBytes + bytes) }
        if opcode == .write { (usage.writes, usage.writtenBytes) = (usage.writes + 1, usage.writtenBytes + bytes) }
        guard !isWriter, opcode.changesData else { return }
        isWriter = true
        export.writerJoined()
    }

    /// Returns true if `leave` has waited for this operation.
    func didComplete() -> Bool {
        assert(outstanding > 0, "more operations end than have begun")
        outstanding -= 1
        return outstanding == 0 && !isServing
    }

    func stop(isShutdown: Bool) { if isServing { state = .stopped(isClean: isShutdown && outstanding == 0) } }

    /// Tells the export of a stop. Returns true once, when the export can be closed.
    func leave() -> Bool {
        if case .stopped(let isClean) = state {
            state = .draining
            if !isClean { export.connectionLost(connection, hasAsked: isWriter || usage.reads > 0) }
            if isWriter { export.writerLeft() }
        }
        guard case .draining = state, outstanding == 0 else { return false }
        state = .left
        if let client = client.take() { export.left(by: client) }
        return true
    }

    func checkInvariants() {
        if case .left = state { assert(outstanding == 0 && client == nil, "the export was closed while in use") }
    }
}
