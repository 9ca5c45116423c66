import CommandSupport
import Commands
import Glibc
import Logging
import Tasks

/// The encrypted disks of `nacre up`.
extension Up {
    /// Marks new disks for encryption. Refuses directories, and known disks that are not encrypted.
    func markForEncryption(_ new: [OSDDisks.Disk], _ known: OSDDisks) throws(CommandError) -> [OSDDisks.Disk] {
        try EncryptedDisk.requireCryptsetup()
        for path in disks {
            guard let name = LocalFile.resolvedPath(path).flatMap(known.name(ofDisk:)),
                known.disks[name]?.kind.isEncrypted == false
            else { continue }
            throw CommandError(
                errno: EEXIST, "the disk \(path) is in use without encryption: replace it to encrypt its data")
        }
        return try new.map { disk throws(CommandError) in
            guard let id = disk.kind.id else { throw OSDDisks.cannotEncryptError(disk.path) }
            return OSDDisks.Disk(path: disk.path, kind: .encrypted(id))
        }
    }

    /// Applies the cluster's setting to the new disks, and has their keys committed. If that fails, the disks are
    /// forgotten again.
    func encryptNewDisks(_ plan: inout Plan, _ clusterContext: ClusterContext) async throws(CommandError) {
        guard !plan.newDisks.isEmpty, encrypts != false else { return }
        if encrypts == nil {
            guard (try? await Self.withAdministration(clusterContext) { await $0.encryptsNewDisks }) == true else {
                return
            }
        }
        do throws(CommandError) {
            try EncryptedDisk.requireCryptsetup()
            for name in Set(plan.newDisks.map { plan.disks.sharedDisk(of: $0) ?? $0 }) {
                guard let disk = plan.disks.disks[name] else { continue }
                guard let id = disk.kind.id else { throw OSDDisks.cannotEncryptError(disk.path) }
                try await clusterContext.diskKeys.createKey(of: id, for: disk.path)
                try plan.disks.markForEncryption(name)
                printMessage(DiskKeys.notice(for: disk.path))
            }
        } catch {
            for name in plan.newDisks { try plan.disks.forget(name) }
            try Membership.change(in: directory) { [plan] in $0.osds = plan.osds - plan.newDisks.count }
            throw error
        }
    }

    /// Mounts the disk of an OSD. An encrypted one waits until the monitors have a quorum.
    func attach(_ name: String, _ plan: Plan, _ clusterContext: ClusterContext) async throws(CommandError) {
        func log(_ error: CommandError) {
            DaemonLog.logger("up").warning("\(directory)/\(name) waits for the key of its disk: \(error.description)")
        }
        try await Poller(every: .seconds(1)).retry(on: ETIMEDOUT, EAGAIN, log: log) {
            try await plan.disks.attach(name, keys: clusterContext.diskKeys)
        }
    }
}

extension ClusterContext {
    var diskKeys: DiskKeys { .monitors(monitors, key) }
}
