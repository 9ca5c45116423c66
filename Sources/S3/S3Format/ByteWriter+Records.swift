import Wire

extension ByteWriter {
    /// Writes a record in version 1, unless it needs the fields of version 2. Gateways that know only version 1 refuse
    /// such a record, because they would do harm by ignoring those fields.
    mutating func writeRecord(
        isExtended: Bool, _ fields: (inout ByteWriter) -> Void, extension more: (inout ByteWriter) -> Void
    ) {
        versioned(isExtended ? 2 : 1, compatible: isExtended ? 2 : 1) { writer in
            fields(&writer)
            if isExtended { more(&writer) }
        }
    }
}
