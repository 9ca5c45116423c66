import Wire

/// A message between a front end and this back end ("vhost-user protocol"): a header of three words in the host's byte
/// order, then a payload, and attached files.
package struct FrontEndMessage: Sendable {
    package enum Request: UInt32, Sendable {
        case getFeatures = 1
        case setFeatures = 2
        case setOwner = 3
        case setMemory = 5
        case setRingSize = 8
        case setRingAddresses = 9
        case setRingBase = 10
        case getRingBase = 11
        case setKick = 12
        case setCall = 13
        case setError = 14
        case getProtocolFeatures = 15
        case setProtocolFeatures = 16
        case getQueueCount = 17
        case enableRing = 18
        case setBackEndChannel = 21
        case getConfiguration = 24
        case getInflight = 31
        case setInflight = 32
    }

    package static let headerBytes = 12
    /// The sender wants a reply even to a request that normally has none.
    static let needsReply: UInt32 = 1 << 3

    package var request: UInt32
    package var flags: UInt32 = 1
    package var payload: [UInt8] = []
    package var files: [CInt] = []

    package init(request: UInt32, flags: UInt32 = 1, payload: [UInt8] = [], files: [CInt] = []) {
        (self.request, self.flags, self.payload, self.files) = (request, flags, payload, files)
    }

    package init(_ request: Request, _ words: [UInt64] = [], files: [CInt] = []) {
        self.init(request: request.rawValue, payload: Self.bytes(words), files: files)
    }

    /// The reply to `request`.
    init(to request: FrontEndMessage, _ payload: [UInt8], files: [CInt] = []) {
        self.init(request: request.request, flags: 1 | 4, payload: payload, files: files)
    }

    /// The back end's unsolicited message that the configuration has changed.
    static let configurationChanged = FrontEndMessage(request: 2)

    package static func bytes(_ words: [UInt64]) -> [UInt8] { words.withUnsafeBytes { Array($0) } }

    /// The number at `offset`; 0 beyond the end.
    package func word(_ offset: Int = 0) -> UInt64 {
        guard offset + 8 <= payload.count else { return 0 }
        return payload.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self) }
    }

    func u32(_ offset: Int) -> UInt32 {
        guard offset + 4 <= payload.count else { return 0 }
        return payload.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: UInt32.self) }
    }

    package var header: [UInt8] {
        [request, flags, UInt32(payload.count)].withUnsafeBytes { Array($0) }
    }
}
