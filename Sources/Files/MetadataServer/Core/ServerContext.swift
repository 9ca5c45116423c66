import FileFormat
import FileStore
import FileWire
import Reports
import Wire

/// The state that all components of one server share: the environment, the metadata, the scheduler and the file
/// system's settings.
final class ServerContext {
    unowned let environment: any ServerEnvironment
    let limits: ServerLimits
    let tree: FileTree
    let scheduler: Scheduler
    /// The newest record from the monitors. Nil on a standby.
    var fileSystem: FileSystemRecord?

    init(environment: any ServerEnvironment, limits: ServerLimits) {
        (self.environment, self.limits) = (environment, limits)
        tree = FileTree(RowStore(environment: environment, limits: limits.store))
        scheduler = Scheduler(tree)
    }
}

/// A component of the metadata server. The protocol's extension provides shortcuts to the members of `ServerContext`.
protocol ServerComponent: AnyObject {
    var context: ServerContext { get }
}

extension ServerComponent {
    var environment: any ServerEnvironment { context.environment }
    var limits: ServerLimits { context.limits }
    var tree: FileTree { context.tree }
    var store: RowStore { context.tree.store }
    var scheduler: Scheduler { context.scheduler }
    var fileSystem: FileSystemRecord? { context.fileSystem }
    var rank: Int { store.rank }
    var now: UInt64 { environment.nowMilliseconds }
    var dataPool: PoolID { PoolID(fileSystem?.dataPool ?? 0) }

    /// Queues an internal operation, which belongs to no client.
    func perform(_ body: @escaping (Operation) throws -> Void, then done: @escaping Completion = { _ in }) {
        scheduler.enqueue(Operation(body, then: done))
    }

    func after(milliseconds: UInt64, _ action: @escaping () -> Void) {
        scheduler.addTimer(due: now + milliseconds, action)
    }

    /// Loads an inode with everything that a message to a client needs.
    func view(of number: InodeNumber, at snapshot: Subvolume.Snapshot? = nil) throws -> InodeView {
        if let stub = stub(of: number) { return stub }
        var view = InodeView(
            number, try tree.existingInode(number, at: snapshot?.generation), in: try tree.subvolume(of: number),
            dataPool: dataPool)
        (view.snapshot, view.time) = (snapshot, snapshot?.created ?? environment.wallNanoseconds)
        if number == view.subvolume.root, snapshot == nil {
            view.usage = try tree.usage(of: view.subvolume.id)
            view.subvolume = tree.withEffectiveQuota(view.subvolume)
        }
        return view
    }

    /// A placeholder for the root of a subvolume on another rank. Nil for any other inode.
    func stub(of number: InodeNumber) -> InodeView? {
        guard number.index == 1, tree.subvolumeID(of: number) == nil else { return nil }
        return tree.assignments[number.range].map { InodeView(stubOf: $0, dataPool: dataPool) }
    }
}
