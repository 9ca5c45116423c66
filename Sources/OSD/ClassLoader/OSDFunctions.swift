import CObjectClass
import ObjectClass
import Protocol
import Storage
import Wire

extension nacre_osd {
    /// The function table passed to methods. Each function enforces the same limits as a step of a client request.
    static var functions: nacre_osd {
        var table = nacre_osd()
        table.abi = UInt32(NACRE_CLASS_ABI)
        table.output = { handle, data in
            LibraryCall.runReturningStatus(handle) { call throws(ClassFailure) in try call.append(output: data) }
        }
        table.now = { handle, time in
            LibraryCall.runReturningStatus(handle) { time?.pointee = $0.object.wallNanoseconds }
        }
        table.addReadFunctions()
        table.addWriteFunctions()
        return table
    }

    private mutating func addReadFunctions() {
        stat = { handle, size, modified in
            LibraryCall.runReturningStatus(handle) { call throws(ClassFailure) in
                let output = try call.object.perform(.stat)
                guard let status = try? ObjectStatus(decoding: output) else { throw .errno(Errno.inputOutput) }
                size?.pointee = status.size
                modified?.pointee = status.modified
            }
        }
        read = { handle, offset, length, data in
            LibraryCall.runReturningStatus(handle) { call throws(ClassFailure) in
                guard length <= OperationLimits.readSize else { throw .errno(Errno.tooLarge) }
                try checkRange(offset, UInt64(length))
                let bytes = try call.object.perform(.read(offset: offset, length: length))
                data?.pointee = call.retainForCall(bytes)
            }
        }
        get_xattr = { handle, name, value in
            LibraryCall.runReturningStatus(handle) { call throws(ClassFailure) in
                let bytes = try call.object.perform(.getAttribute(name: attributeName(name)))
                value?.pointee = call.retainForCall(bytes)
            }
        }
        get_omap = { handle, key, value in
            LibraryCall.runReturningStatus(handle) { call throws(ClassFailure) in
                let entry = try call.entry(.getOmap(keys: [omapKey(key)]))
                value?.pointee = call.retainForCall(entry.value)
            }
        }
        next_omap = { handle, after, key, value in
            LibraryCall.runReturningStatus(handle) { call throws(ClassFailure) in
                let entry = try call.entry(after: omapKey(after))
                key?.pointee = call.retainForCall(entry.key)
                value?.pointee = call.retainForCall(entry.value)
            }
        }
    }

    private mutating func addWriteFunctions() {
        create = { handle, exclusive in applyWriteOperation(handle) { .create(exclusive: exclusive != 0) } }
        remove = { handle in applyWriteOperation(handle) { .remove } }
        write = { handle, offset, data in
            applyWriteOperation(handle) { () throws(ClassFailure) in
                let bytes = try data.copy(atMost: OperationLimits.metadataSize)
                try checkRange(offset, UInt64(bytes.count))
                return .write(offset: offset, data: bytes)
            }
        }
        truncate = { handle, size in
            applyWriteOperation(handle) { () throws(ClassFailure) in
                try checkRange(size, 0)
                return .truncate(size: size)
            }
        }
        set_xattr = { handle, name, value in
            applyWriteOperation(handle) { () throws(ClassFailure) in
                try .setAttribute(name: attributeName(name), value: value.copy(atMost: StorageLimits.attributeValue))
            }
        }
        remove_xattr = { handle, name in
            applyWriteOperation(handle) { () throws(ClassFailure) in try .removeAttribute(name: attributeName(name)) }
        }
        set_omap = { handle, key, value in
            applyWriteOperation(handle) { () throws(ClassFailure) in
                try .setOmap(entries: [KeyValue(omapKey(key), value.copy(atMost: StorageLimits.omapValue))])
            }
        }
        remove_omap = { handle, key in
            applyWriteOperation(handle) { () throws(ClassFailure) in try .removeOmap(keys: [omapKey(key)]) }
        }
    }
}

private func applyWriteOperation(_ handle: OpaquePointer?, _ step: () throws(ClassFailure) -> ObjectOperation) -> Int32
{
    LibraryCall.runReturningStatus(handle) { call throws(ClassFailure) in try call.applyWriteStep(step) }
}

private func checkRange(_ offset: UInt64, _ length: UInt64) throws(ClassFailure) {
    do { try StorageLimits.check(offset: offset, length: length) } catch { throw .errno(Errno.tooLarge) }
}

private func omapKey(_ key: nacre_bytes) throws(ClassFailure) -> Bytes { try key.copy(atMost: StorageLimits.omapKey) }

private func attributeName(_ name: UnsafePointer<CChar>?) throws(ClassFailure) -> Name {
    guard let text = name.flatMap({ String(validatingCString: $0) }) else { throw .errno(Errno.invalid) }
    guard text.utf8.count <= StorageLimits.attributeName else { throw .errno(Errno.nameTooLong) }
    return Name(text)
}
