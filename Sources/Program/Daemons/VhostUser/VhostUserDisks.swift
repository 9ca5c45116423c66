import CommandSupport
import Glibc
import ImageCommands
import Logging
import NBD
import Tasks
import VirtioBlock
import RADOS
import Wire

/// Keeps a server for each stored disk. Each change is checked and stored without a suspension in between, so
/// concurrent requests take effect one after another. Only a request to unmap removes a record.
actor VhostUserDisks {
    typealias Listen = @Sendable (_ path: String, VhostUserDisk) throws -> VirtioBlockServer

    private let store: VhostUserStore
    private let lookup: VhostUserLookup
    private let listen: Listen
    private let logger: Logger
    /// If set, every request fails with this error: the records cannot be read, or the gateway is stopping.
    private var table: Result<VhostUserTable, CommandError>
    /// By the paths of the sockets. A server without a record is completing its last requests.
    private var servers: [String: Result<VirtioBlockServer, any Error>] = [:]

    /// Listens for the stored disks. This does not need the cluster.
    init(_ store: VhostUserStore, _ lookup: VhostUserLookup, _ logger: Logger, listen: @escaping Listen) {
        (self.store, self.lookup, self.logger, self.listen) = (store, lookup, logger, listen)
        let table = Result { () throws(CommandError) in try store.load() }
        self.table = table
        if case .failure(let error) = table { logger.error("no vhost-user disk is served: \(error)") }
        for disk in (try? table.get().disks) ?? [] {
            let path = store.paths.socket(hash: disk.socketHash)
            let server = Result { try listen(path, disk) }
            if case .failure(let error) = server { logger.error("'\(disk.spec)' is not served: \(error)") }
            servers[path] = server
        }
    }

    func execute(_ action: VhostUserRequest.Action) async throws -> [VhostUserStatus] {
        let disks = try table.get().disks
        switch action {
        case .map(let spec, let options, let cookie, let cluster):
            return [try map(try await lookup.disk(spec, options, cookie: cookie, cluster: cluster))]
        case .unmap(let path, let isForced):
            try await unmap(path, isForced: isForced)
            return []
        case .list(let resolvesNames):
            let statuses = disks.map { status(of: $0) }
            return resolvesNames ? await lookup.resolveNames(statuses) : statuses
        }
    }

    /// Repeating this changes nothing, except that a socket that has failed is tried again.
    private func map(_ requested: VhostUserDisk) throws -> VhostUserStatus {
        let old = try table.get()
        var new = old
        let disk = try new.add(requested)
        let (path, isNew) = (path(of: disk), new.disks.count > old.disks.count)
        guard !isNew || servers[path] == nil else {
            throw CommandError(errno: EAGAIN, "\(path) is being unmapped: try again")
        }
        if server(at: path) == nil {
            // A waiting machine connects at once, so the record comes first.
            try save(new)
            let server = Result { try listen(path, disk) }
            servers[path] = server
            if case .failure = server, isNew {
                try save(old)
                servers[path] = nil
            }
            _ = try server.get()
            logger.notice("'\(requested.spec)' is mapped to \(path)")
        }
        var status = status(of: disk)
        status.spec = requested.spec
        return status
    }

    private func unmap(_ path: String, isForced: Bool) async throws {
        let poller = Poller(every: .milliseconds(20), timeout: .seconds(VhostUserLimits.exitSeconds))
        while !isForced, let client = server(at: path)?.pauseIfIdle() {
            guard await poller.next() else {
                throw CommandError(
                    errno: EBUSY, "\(path) is in use by \(client): stop the machine, detach the disk, or add -o force")
            }
        }
        let server = server(at: path)
        do { try removeRecord(of: path) } catch {
            server?.resume()
            throw error
        }
        let isDrained = await server?.stop(within: RunningDaemon.shutdownTimeout) ?? true
        servers[path] = nil
        logger.notice("\(path) is unmapped")
        guard isDrained else {
            throw CommandError(
                errno: ETIMEDOUT, "\(path) is unmapped, but its last writes may still be applied: see `nacre health`")
        }
    }

    private func removeRecord(of socket: String) throws(CommandError) {
        var new = try table.get()
        guard let disk = new.disks.first(where: { path(of: $0) == socket }) else {
            throw .notMappedToVhostUser("'\(TypedText.shown(socket))'")
        }
        new.remove(disk)
        try save(new)
    }

    /// Refuses further requests, and returns the servers, which the caller must stop. The records stay.
    func close() -> [VirtioBlockServer] {
        table = .failure(CommandError(errno: EAGAIN, "the gateway is stopping: try again"))
        return servers.values.compactMap { try? $0.get() }
    }

    private func save(_ new: VhostUserTable) throws(CommandError) {
        try store.save(new)
        table = .success(new)
    }

    private func path(of disk: VhostUserDisk) -> String { store.paths.socket(hash: disk.socketHash) }

    private func server(at path: String) -> VirtioBlockServer? { try? servers[path]?.get() }

    private func status(of disk: VhostUserDisk) -> VhostUserStatus {
        let serial = String(decoding: DiskProperties.serial(of: disk.serial), as: UTF8.self)
        var status = VhostUserStatus(disk, path: path(of: disk), serial: serial)
        if let client = server(at: status.path)?.client { (status.state, status.client) = (.connected, client) }
        if case .failure(let error) = servers[status.path] { (status.state, status.error) = (.failed, "\(error)") }
        return status
    }
}
