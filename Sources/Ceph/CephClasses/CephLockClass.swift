import CephWire
import ObjectClass
import Protocol
import Wire

/// The object class `ceph.lock`: the locks of the class `lock`, in Ceph's encoding.
///
/// The lock that decides who writes to an image is not stored as a lock; see `ImageLock`. It has the same name as the
/// advisory locks of `rbd lock add`, and each kind excludes the other.
enum CephLockClass {
    private static let name = "ceph.lock"

    static func register(in classes: inout ObjectClasses) {
        classes.register(name, "lock", changes: true) { context, input throws(ClassFailure) in
            let request = try decodeRequest(input)
            if let lock = try ImageLock(request.name, of: context) {
                let isOwnership = request.tag == ImageLock.tag
                let other = isOwnership ? try readStoredState(request.name, context) : try lock.state
                guard other.holders.isEmpty else { throw .errno(Errno.busy) }
                if isOwnership { return try lock.acquire(request) }
            }
            return try run("lock", request.encoded, on: context)
        }
        classes.register(name, "unlock", changes: true) { context, input throws(ClassFailure) in
            let (name, cookie) = try decodeArguments(input) { r throws(WireError) in
                (try ObjectLock.name(&r), try ObjectLock.name(&r))
            }
            if let lock = try ImageLock(name, of: context), try lock.isOwnedByCaller(cookie) {
                return try lock.unlock()
            }
            return try run("unlock", encodeNames([name, cookie]), on: context)
        }
        classes.register(name, "set_cookie", changes: true) { context, input throws(ClassFailure) in
            let (held, new) = try decodeArguments(input) { r throws(WireError) in
                (try readClaim(&r), try ObjectLock.name(&r))
            }
            if let lock = try ImageLock(held.name, of: context), try lock.isOwnedByCaller(held.cookie) {
                return try lock.changeCookie(to: new)
            }
            var state = try readStoredState(held.name, context)
            guard let index = held.holderIndex(in: state, of: context.client),
                !state.holders.contains(where: { $0.client == context.client && $0.cookie == new })
            else { throw .errno(Errno.busy) }
            state.holders[index].cookie = new
            return try context.perform(.setAttribute(name: ObjectLock.attribute(of: held.name), value: state.encoded))
        }
        classes.register(name, "break_lock", changes: true) { context, input throws(ClassFailure) in
            let (name, holder, cookie) = try decodeArguments(input) { r throws(WireError) in
                (try ObjectLock.name(&r), try CephEntity(from: &r), try ObjectLock.name(&r))
            }
            let state = try readStoredState(name, context)
            guard let found = state.holders.first(where: { $0.entity == holder && $0.cookie == cookie }) else {
                guard let lock = try ImageLock(name, of: context) else { throw .errno(Errno.noEntry) }
                return try lock.breakLock(from: holder, cookie)
            }
            let broken = Bytes.encoding { w in
                w.writeName(name)
                w.writeU64(found.client)
                w.writeName(cookie)
            }
            return try run("break_lock", broken, on: context)
        }
        registerReadMethods(in: &classes)
    }

    private static func registerReadMethods(in classes: inout ObjectClasses) {
        classes.register(name, "get_info", changes: false) { context, input throws(ClassFailure) in
            let name = try decodeArguments(input) { r throws(WireError) in try ObjectLock.name(&r) }
            try context.perform(.assertExists)
            return encode(try reportedState(name, context))
        }
        classes.register(name, "list_locks", changes: false) { context, _ throws(ClassFailure) in
            try context.perform(.assertExists)
            let output = try run("list_locks", .empty, on: context)
            var names = try decodeStored(output) { r throws(WireError) in
                try r.readArray(atMost: OperationLimits.attributes) { r throws(WireError) in try ObjectLock.name(&r) }
            }
            if let lock = try ImageLock(ImageLock.name, of: context), !names.contains(ImageLock.name) {
                if try !lock.state.holders.isEmpty { names.append(ImageLock.name) }
            }
            return .encoding { w in w.versioned(1) { w in w.writeArray(names) { $0.writeName($1) } } }
        }
        classes.register(name, "assert_locked", changes: false) { context, input throws(ClassFailure) in
            let held = try decodeArguments(input) { r throws(WireError) in try readClaim(&r) }
            guard held.holderIndex(in: try reportedState(held.name, context), of: context.client) != nil else {
                throw .errno(Errno.busy)
            }
            return .empty
        }
    }

    /// The lock state shown to clients. An exclusive lock has one holder, so the image's writer hides the stored lock.
    /// A command that changes the image does not.
    private static func reportedState(_ name: Name, _ context: any ObjectContext) throws(ClassFailure)
        -> ObjectLock.State
    {
        let stored = try readStoredState(name, context)
        guard let lock = try ImageLock(name, of: context) else { return stored }
        let state = try lock.state
        return try lock.hasWriter || stored.holders.isEmpty && !state.holders.isEmpty ? state : stored
    }

    // MARK: Encoding

    /// A caller's claim to hold a lock.
    private struct LockClaim {
        let name: Name
        let kind: UInt8
        let cookie: Name
        let tag: Name

        /// The caller's index among the holders; nil if it does not hold the lock as claimed.
        func holderIndex(in state: ObjectLock.State, of client: UInt64) -> Int? {
            guard state.kind?.rawValue == kind, state.tag == tag else { return nil }
            return state.holders.firstIndex { $0.client == client && $0.cookie == cookie }
        }
    }

    private static func readClaim(_ r: inout ByteReader) throws(WireError) -> LockClaim {
        LockClaim(
            name: try ObjectLock.name(&r), kind: try r.readU8(), cookie: try ObjectLock.name(&r),
            tag: try ObjectLock.name(&r))
    }

    private static func decodeArguments<Value>(
        _ input: Bytes, _ body: (inout ByteReader) throws(WireError) -> Value
    ) throws(ClassFailure) -> Value {
        try decodeInput(input) { r throws(WireError) in
            try r.versioned("lock", supported: 1) { r, _ throws(WireError) in try body(&r) }
        }
    }

    private static func decodeRequest(_ input: Bytes) throws(ClassFailure) -> ObjectLock.Request {
        try decodeArguments(input) { r throws(WireError) in
            let name = try ObjectLock.name(&r)
            guard let kind = ObjectLock.Kind(rawValue: try r.readU8()) else { throw WireError("unknown kind of lock") }
            var request = ObjectLock.Request(name, kind, cookie: try ObjectLock.name(&r))
            request.tag = try ObjectLock.name(&r)
            request.description = try ObjectLock.text(&r)
            request.duration = try r.readCephTime()
            let flags = try r.readU8()
            (request.mayRenew, request.mustRenew) = (flags & 1 != 0, flags & 2 != 0)
            return request
        }
    }

    private static func encodeNames(_ names: [Name]) -> Bytes {
        .encoding { w in for name in names { w.writeName(name) } }
    }

    /// Runs a method of Nacre's own `lock` class.
    private static func run(
        _ method: String, _ input: Bytes, on context: any ObjectContext
    ) throws(ClassFailure) -> Bytes {
        let isChange = ObjectClasses.standard.mayChange(ObjectLock.className, method)
        return try ObjectClasses.standard.run(
            ClassCall(ObjectLock.className, method, input: input, changes: isChange), on: context)
    }

    private static func readStoredState(_ name: Name, _ context: any ObjectContext) throws(ClassFailure)
        -> ObjectLock.State
    {
        let output = try run("get_info", .encoding { $0.writeName(name) }, on: context)
        do throws(WireError) { return try ObjectLock.State(decoding: output) } catch { throw .errno(Errno.inputOutput) }
    }

    /// A lock without holders is reported as nonexistent.
    private static func encode(_ state: ObjectLock.State) -> Bytes {
        .encoding { w in
            w.versioned(1) { w in
                w.writeArray(state.holders) { w, holder in
                    w.versioned(1) { w in
                        holder.entity.encode(into: &w)
                        w.writeName(holder.cookie)
                    }
                    w.versioned(1) { w in
                        w.writeCephTime(holder.expires)
                        holder.address.encode(into: &w)
                        w.writeString(holder.description)
                    }
                }
                w.writeU8(state.kind?.rawValue ?? 0)
                w.writeName(state.tag)
            }
        }
    }
}

extension ObjectLock.Holder {
    /// The holder's identity for Ceph's clients. For a Nacre client, the number and the address are synthesized.
    var entity: CephEntity {
        CephEntity(.client, Int64(bitPattern: CephInstance.client(named: name)?.number ?? client))
    }
    var address: CephAddress {
        CephInstance.client(named: name)?.address ?? CephInstance.address(ofNativeClient: client)
    }
}
