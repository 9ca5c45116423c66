/// An export as one NVMe controller uses it. A host may reach the same disk by several paths, and moves its requests
/// between them at any time. Confined to the export's event loop.
///
/// A controller is one client of the export, with one `ConnectionID` for all its queues. A request that fails with
/// `IOFailure.shutdown` is sent again, on another path if there is a better one. So it must have no later effect.
package protocol ExportPath: Export {
    /// The controller notices by itself when this becomes `inaccessible`, and when that ends.
    var state: PathState { get }

    /// Called once, before `joined`. The path must release `controller` in `left`.
    func attach(_ controller: any PathController)
}

/// How suitable a path is, with the numbers of NVMe's asymmetric namespace access (ANA).
package enum PathState: UInt8, Sendable {
    case optimized = 1
    /// The host uses this path if it has no optimized one.
    case nonOptimized = 2
    /// This server cannot serve the disk now, but another may.
    case inaccessible = 3

    /// The name in Linux's `ana_state`.
    package var name: String {
        switch self {
        case .optimized: "optimized"
        case .nonOptimized: "non-optimized"
        case .inaccessible: "inaccessible"
        }
    }
}

/// What a path can ask of its controller. No method calls the path before it returns.
package protocol PathController: AnyObject {
    /// Tells the host to read `ExportPath.state` again.
    func stateDidChange()
    /// Tells the host to read the export's size and description again.
    func sizeDidChange()
    /// Like `stateDidChange`. Calls `confirmed` when the host has answered an event that was sent after this call, which
    /// shows that it still used the controller then. This may never happen. A later call replaces the earlier one.
    func requestConfirmation(_ confirmed: @escaping () -> Void)
    /// Closes all connections without further replies. From now on, no request is awaited.
    func disconnect(because reason: String)
}
