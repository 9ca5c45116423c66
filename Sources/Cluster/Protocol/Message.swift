import Wire

/// Every message between daemons and clients, whatever carries it.
public enum Message: Sendable {
    case operation(OperationRequest)
    case operationReply(OperationReply)
    case group(PGMessage)
    indirect case monitor(MonitorMessage)
    case heartbeat(Heartbeat)
    indirect case watchEvent(WatchEvent)

    private enum Kind: UInt8 {
        case operation = 1, operationReply, pg, monitor, heartbeat, watchEvent, replicaRead
    }

    /// The message as bytes: a kind, then its encoding.
    public var encoded: Payload {
        var writer = ByteWriter(ofPayload: capacityHint)
        switch self {
        case .operation(let request):
            writer.writeU8((request.isForReplica ? Kind.replicaRead : .operation).rawValue)
            request.encode(into: &writer)
        case .operationReply(let reply):
            writer.writeU8(Kind.operationReply.rawValue)
            reply.encode(into: &writer)
        case .group(let message):
            writer.writeU8(Kind.pg.rawValue)
            message.encode(into: &writer)
        case .monitor(let message):
            writer.writeU8(Kind.monitor.rawValue)
            message.encode(into: &writer)
        case .heartbeat(let heartbeat):
            writer.writeU8(Kind.heartbeat.rawValue)
            heartbeat.encode(into: &writer)
        case .watchEvent(let event):
            writer.writeU8(Kind.watchEvent.rawValue)
            event.encode(into: &writer)
        }
        return writer.finishPayload()
    }

    /// Encodes a reply whose only output consists of these pieces, without joining them first.
    package static func encoded(_ reply: OperationReply, output pieces: [Bytes]) -> Payload {
        let length = pieces.reduce(0) { $0 + $1.count }
        let runs = pieces.map(\.count).filter { $0 >= Payload.shortestRun }.prefix(Payload.mostRuns)
        var writer = ByteWriter(ofPayload: 128 + length - runs.reduce(0, +))
        writer.writeU8(Kind.operationReply.rawValue)
        reply.encode(into: &writer) { writer in
            writer.writeU32(1)
            writer.writeU32(UInt32(length))
            for piece in pieces { writer.writeRaw(piece) }
        }
        return writer.finishPayload()
    }

    /// Decodes the output of `encoded`. Throws on malformed input, including trailing bytes.
    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        let raw = try reader.readU8()
        guard let kind = Kind(rawValue: raw) else { throw WireError("unknown kind of message \(raw)") }
        switch kind {
        case .operation, .replicaRead:
            var request = try OperationRequest(from: &reader)
            request.isForReplica = kind == .replicaRead
            self = .operation(request)
        case .operationReply: self = .operationReply(try OperationReply(from: &reader))
        case .pg: self = .group(try PGMessage(from: &reader))
        case .monitor: self = .monitor(try MonitorMessage(from: &reader))
        case .heartbeat: self = .heartbeat(try Heartbeat(from: &reader))
        case .watchEvent: self = .watchEvent(try WatchEvent(from: &reader))
        }
        try reader.expectEnd()
    }

    /// A capacity that holds the headers and the copied data, so that encoding a write allocates once.
    private var capacityHint: Int {
        func copiedByteCount(_ data: Bytes) -> Int { data.count < Payload.shortestRun ? data.count : 0 }
        return switch self {
        case .operation(let request):
            request.steps.reduce(256) { sum, step in
                switch step {
                case .write(_, let data), .writeFull(let data), .append(let data), .compareExtent(_, let data):
                    sum + copiedByteCount(data)
                default: sum
                }
            }
        case .operationReply(let reply): reply.outputs.reduce(64) { $0 + copiedByteCount($1) + 8 }
        case .group(let message):
            switch message.body {
            case .replicate(_, let operations, _): operations.dataSize(inRunsBelow: Payload.shortestRun) + 768
            case .replicateTogether(_, let operations, _):
                operations.dataSize(inRunsBelow: Payload.shortestRun) + 2048
            case .flatWrite(let write): copiedByteCount(write.change.data) + 512
            case .push(let part):
                part.pieces.reduce(512) { sum, piece in
                    if case .data(_, let data) = piece { sum + copiedByteCount(data) + 16 } else { sum + 16 }
                }
            case .shards(.reply(_, .data(let data))): copiedByteCount(data) + 64
            default: 256
            }
        case .monitor: 256
        case .heartbeat: 32
        case .watchEvent: 512
        }
    }
}

/// The limits of any message.
public enum MessageLimits {
    /// The maximum size in bytes of an encoded message: the largest payload and what surrounds it.
    public static let encodedSize = payload + (1 << 20)
    /// The maximum size in bytes of the largest part of a message: a cluster map or a whole object.
    public static let payload = 64 << 20
}
