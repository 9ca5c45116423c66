import NBD

/// A submission queue entry: 64 bytes, little-endian.
struct NVMeCommand {
    let opcode: UInt8
    private let flags: UInt8
    let id: UInt16
    let namespace: UInt32
    /// The data's offset in the capsule, its length, and the type of this SGL descriptor.
    let dataOffset: UInt64
    let dataBytes: Int
    private let descriptor: UInt8
    /// The command dwords, whose meaning depends on the opcode.
    let dword10, dword11, dword12, dword13: UInt32

    static let fabricsOpcode: UInt8 = 0x7f
    /// The id of the only namespace, and the id that means all of them.
    static let soleNamespace: UInt32 = 1
    static let allNamespaces = UInt32.max

    init(_ bytes: UnsafeRawBufferPointer) {
        (opcode, flags, id, namespace) = (bytes[0], bytes[1], bytes.integer(at: 2), bytes.integer(at: 4))
        (dataOffset, dataBytes, descriptor) = (bytes.integer(at: 24), Int(bytes.integer(at: 32) as UInt32), bytes[39])
        (dword10, dword11) = (bytes.integer(at: 40), bytes.integer(at: 44))
        (dword12, dword13) = (bytes.integer(at: 48), bytes.integer(at: 52))
    }

    /// A fabrics command has its type in place of a namespace.
    var fabricsType: FabricsType? {
        opcode == Self.fabricsOpcode ? FabricsType(rawValue: UInt8(truncatingIfNeeded: namespace)) : nil
    }

    var sendsData: Bool { (opcode == Self.fabricsOpcode ? UInt8(truncatingIfNeeded: namespace) : opcode) & 1 != 0 }
    var hasDataInCapsule: Bool { descriptor == 0x01 }

    /// Checks what all commands have in common. The capsule has `capsuleBytes` of data.
    func refusal(capsuleBytes: Int) -> Status? {
        // The command must use an SGL, and must not be fused.
        guard flags == 0x40 || (flags == 0 && opcode == Self.fabricsOpcode) else { return .invalidField }
        guard dataBytes <= NVMeLimits.transferBytes else { return .invalidField }
        guard dataBytes > 0 else { return capsuleBytes == 0 ? nil : .invalidDataLength }
        guard hasDataInCapsule else { return descriptor == 0x5a && capsuleBytes == 0 ? nil : .invalidDescriptor }
        guard sendsData else { return .invalidField }
        guard dataOffset <= capsuleBytes else { return .invalidDataOffset }
        return dataBytes <= capsuleBytes - Int(dataOffset) ? nil : .invalidDataLength
    }
}

enum FabricsType: UInt8 {
    case setProperty = 0x00
    case connect = 0x01
    case getProperty = 0x04
}

enum AdminOpcode: UInt8, CaseIterable {
    case getLogPage = 0x02
    case identify = 0x06
    case abort = 0x08
    case setFeatures = 0x09
    case getFeatures = 0x0a
    case eventRequest = 0x0c
    case keepAlive = 0x18
}

enum IOOpcode: UInt8, CaseIterable {
    case flush = 0x00
    case write = 0x01
    case read = 0x02
    case writeZeroes = 0x08
    case datasetManagement = 0x09

    var changesData: Bool { self != .flush && self != .read }

    func isSupported(with features: ExportFeatures) -> Bool {
        switch self {
        case .flush, .write, .read: true
        case .writeZeroes: features.contains(.writeZeroes)
        case .datasetManagement: features.contains(.trim)
        }
    }
}

/// The status of a completion: its code in the low byte, its type above, and 0x4000 for "do not retry".
enum Status: UInt16, Error {
    case success = 0
    case invalidOpcode = 0x4001
    case invalidField = 0x4002
    case internalError = 0x4006
    case invalidNamespace = 0x400b
    case sequenceError = 0x400c
    case invalidDataLength = 0x400f
    case invalidDescriptor = 0x4011
    case invalidDataOffset = 0x4016
    case writeProtected = 0x4020
    case outOfRange = 0x4080
    case capacityExceeded = 0x4081
    case tooManyEventRequests = 0x4105
    case invalidLogPage = 0x4109
    case notSaveable = 0x410d
    case incompatibleFormat = 0x4180
    case invalidParameter = 0x4182
    case invalidHost = 0x4184

    case temporaryError = 0x0006
    case damagedInTransit = 0x0022
    case controllerBusy = 0x0181
    /// An invalid parameter of Connect. The host may succeed with a new controller.
    case unknownController = 0x0182
    /// An invalid host. It keeps its disk, because the server may only have been started with the wrong options.
    case needsEncryption = 0x0184
    case pathInaccessible = 0x0302
    case pathInTransition = 0x0303

    init(_ failure: IOFailure) {
        switch failure {
        case .notPermitted: self = .writeProtected
        case .inputOutput: self = .internalError
        case .outOfMemory: self = .temporaryError
        case .invalid, .overflow, .notSupported: self = .invalidField
        case .noSpace: self = .capacityExceeded
        case .shutdown: self = .pathInTransition
        }
    }
}

extension UnsafeRawBufferPointer {
    func integer<Value: FixedWidthInteger & BitwiseCopyable>(at offset: Int) -> Value {
        Value(littleEndian: loadUnaligned(fromByteOffset: offset, as: Value.self))
    }

    /// Removes and returns the first bytes, at most `limit`.
    mutating func take(_ limit: Int) -> UnsafeRawBufferPointer {
        let taken = Swift.min(limit, count)
        defer { self = UnsafeRawBufferPointer(rebasing: self[taken...]) }
        return UnsafeRawBufferPointer(rebasing: self[..<taken])
    }
}
