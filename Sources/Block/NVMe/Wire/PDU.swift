/// The header of a protocol data unit from a host. Each PDU begins with these fields, little-endian:
///
/// | offset | size | field |
/// |---|---|---|
/// | 0 | 1 | type |
/// | 1 | 1 | flags |
/// | 2 | 1 | length of the header, without its digest |
/// | 3 | 1 | offset of the data |
/// | 4 | 4 | length of the PDU, with both digests |
enum PDU {
    case initialize(digests: PDUFlags)
    case command(NVMeCommand, dataBytes: Int)
    case data(DataHeader)
    case terminate

    struct DataHeader {
        let commandID, tag: UInt16
        let offset, count: Int
        let isLast: Bool
    }

    static let commonBytes = 8
    static let digestBytes = 4
}

enum PDUType: UInt8 {
    case initializeRequest = 0
    case initializeResponse = 1
    case hostTermination = 2
    case controllerTermination = 3
    case command = 4
    case response = 5
    case hostData = 6
    case controllerData = 7
    case readyToTransfer = 9

    var headerBytes: Int {
        switch self {
        case .initializeRequest, .initializeResponse: 128
        case .command: 72
        case .hostTermination, .controllerTermination, .response, .hostData, .controllerData, .readyToTransfer: 24
        }
    }
}

struct PDUFlags: OptionSet {
    let rawValue: UInt8
    static let headerDigest = PDUFlags(rawValue: 1 << 0)
    static let dataDigest = PDUFlags(rawValue: 1 << 1)
    static let last = PDUFlags(rawValue: 1 << 2)
    /// The command has succeeded, and no response follows.
    static let success = PDUFlags(rawValue: 1 << 3)

    var headerDigestBytes: Int { contains(.headerDigest) ? PDU.digestBytes : 0 }
    var dataDigestBytes: Int { contains(.dataDigest) ? PDU.digestBytes : 0 }
}

/// A violation of the transport protocol, which ends the connection.
enum TransportError: Error {
    case invalidField(offset: UInt32)
    case sequence
    case headerDigest(UInt32)
    case dataOutOfRange
    case tooMuchData
    case unsupportedField(offset: UInt32)

    /// The fields of the termination request, and a text for the log.
    var details: (status: UInt16, information: UInt32, text: String) {
        switch self {
        case .invalidField(let offset): (1, offset, "a PDU has an invalid field at byte \(offset)")
        case .sequence: (2, 0, "a PDU is out of sequence, or exceeds the size of its queue")
        case .headerDigest(let digest): (3, digest, "a PDU has a wrong header digest")
        case .dataOutOfRange: (4, 0, "a PDU has data that was not requested")
        case .tooMuchData: (5, 0, "a PDU has too much data")
        case .unsupportedField(let offset): (6, offset, "a PDU has an unsupported value at byte \(offset)")
        }
    }
}
