import Commands
import Dispatch
import Glibc
import Logging
import NBD
import Synchronization
import Wire

/// The source of the connections of a gateway's previous run.
package protocol ConnectionSource: Sendable {
    /// Fetches the connections. Only the first call can succeed.
    func takeConnections(_ logger: Logger) async -> HandedState?
}

/// The previous run of this gateway, if it has left connections with a `ConnectionKeeper`.
package final class Predecessor: ConnectionSource {
    /// After an exec, this variable has the link's descriptor and the keeper's process id.
    static let variable = "NACRE_HANDOVER"

    private let link: Mutex<HandoverLink?>

    /// Nil if there is none. Must be called at startup, before other programs can inherit the link.
    package init?() {
        var found = ServiceManager.storedLink
        let numbers = getenv(Self.variable).map { String(cString: $0).split(separator: ",").compactMap { CInt($0) } }
        unsetenv(Self.variable)
        if let numbers, numbers.count == 2, numbers[1] > 0, fcntl(numbers[0], F_SETFD, FD_CLOEXEC) == 0 {
            found = HandoverLink(descriptor: numbers[0])
            DispatchQueue.global().async { waitpid(numbers[1], nil, 0) }
        }
        guard let found else { return nil }
        link = Mutex(found)
    }

    package func takeConnections(_ logger: Logger) async -> HandedState? {
        guard let link = link.withLock({ $0.take() }) else { return nil }
        defer { link.close() }
        let parcel = await runBlocking { () -> HandoverLink.Parcel? in
            guard link.send(.request), let parcel = link.receiveParcel() else { return nil }
            // This returns when the keeper has closed its copies, which would keep the listeners' addresses in use.
            _ = link.receive(.end)
            return parcel
        }
        guard let parcel else {
            logger.warning("the connections of the previous gateway were closed before this one could serve")
            return nil
        }
        do {
            let state = try HandedState(decoding: parcel.bytes.joined, descriptors: parcel.descriptors)
            logger.notice("connections taken from the previous gateway: \(state.sockets.count)")
            return state
        } catch {
            logger.error("the connections of the previous gateway are closed: \(error)")
            parcel.closeDescriptors()
            return nil
        }
    }
}
