import NIOCore

/// Encoding of the server's side of the negotiation.
extension ByteBuffer {
    /// Magic, the option answered, type, length, payload ("Option haggling").
    mutating func writeOptionReply(
        _ type: OptionReply, to option: UInt32, _ payload: (inout ByteBuffer) -> Void = { _ in }
    ) {
        writeMultipleIntegers(Magic.optionReply, option, type.rawValue)
        let lengthOffset = writerIndex
        writeInteger(0 as UInt32)
        payload(&self)
        setInteger(UInt32(writerIndex - lengthOffset - 4), at: lengthOffset)
    }

    /// An error with a text for the user, cut to a length that clients can handle.
    mutating func writeOptionError(_ type: OptionReply, to option: UInt32, _ text: String) {
        writeOptionReply(type, to: option) { $0.writeString(text.truncated(toBytes: Limits.errorTextBytes)) }
    }

    /// The information replies to INFO and GO, and their acknowledgement. Size and block sizes are always sent, name
    /// and description only if requested; unknown types are ignored.
    mutating func writeInformation(
        _ export: ExportDescription, _ format: NegotiatedOptions.ReplyFormat, to option: UInt32, asked: Set<UInt16>
    ) {
        writeOptionReply(.info, to: option) {
            $0.writeMultipleIntegers(
                InfoType.export, format.reportedSize(of: export.size),
                TransmissionFlags(for: export, format).rawValue)
        }
        if asked.contains(InfoType.name) {
            writeOptionReply(.info, to: option) {
                $0.writeInteger(InfoType.name)
                $0.writeString(export.name.truncated(toBytes: Limits.stringBytes))
            }
        }
        if asked.contains(InfoType.description) {
            writeOptionReply(.info, to: option) {
                $0.writeInteger(InfoType.description)
                $0.writeString(export.summary.truncated(toBytes: Limits.stringBytes))
            }
        }
        writeOptionReply(.info, to: option) {
            $0.writeMultipleIntegers(
                InfoType.blockSize, export.blockSizes.minimum, export.blockSizes.preferred, UInt32(Limits.payloadBytes))
        }
        writeOptionReply(.ack, to: option)
    }

    /// The reply to NBD_OPT_EXPORT_NAME, the only one without a header.
    mutating func writeOldStyleExport(
        _ export: ExportDescription, _ format: NegotiatedOptions.ReplyFormat, zeroes: Bool
    ) {
        writeMultipleIntegers(format.reportedSize(of: export.size), TransmissionFlags(for: export, format).rawValue)
        if zeroes { writeRepeatingByte(0, count: 124) }
    }

    /// NBD_REP_SERVER for each name that clients can handle, then the acknowledgement.
    mutating func writeList(_ names: [String]) {
        for name in names where name.utf8.count <= Limits.listedNameBytes {
            writeOptionReply(.server, to: OptionCode.list) {
                $0.writeInteger(UInt32(name.utf8.count))
                $0.writeString(name)
            }
        }
        writeOptionReply(.ack, to: OptionCode.list)
    }

    /// NBD_REP_META_CONTEXT for each context with its number, then the acknowledgement.
    mutating func writeContexts(_ contexts: [ExportContext], to option: UInt32) {
        for (number, context) in contexts.enumerated() {
            writeOptionReply(.metaContext, to: option) {
                $0.writeInteger(option == OptionCode.setMetaContext ? UInt32(number) : 0)
                $0.writeString(context.name)
            }
        }
        writeOptionReply(.ack, to: option)
    }
}

extension OptionReply {
    /// The reply type for `failure`.
    init(_ failure: OpenFailure.Kind) {
        switch failure {
        case .notFound: self = .unknown
        case .refused: self = .policy
        case .needsEncryption: self = .encryptionRequired
        case .invalid: self = .invalid
        // The protocol has no other way to say "try again later".
        case .shutdown, .unavailable: self = .shutdown
        }
    }
}

extension String {
    /// As many whole characters as fit into `limit` bytes of UTF-8.
    func truncated(toBytes limit: Int) -> String {
        guard utf8.count > limit else { return self }
        var end = utf8.index(utf8.startIndex, offsetBy: limit)
        while end > startIndex, end.samePosition(in: unicodeScalars) == nil { end = utf8.index(before: end) }
        return String(self[..<end])
    }
}
