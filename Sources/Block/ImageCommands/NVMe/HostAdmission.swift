import Authentication
import ClusterMap
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// Gives an NVMe host access to images, and takes it away.
///
/// Access needs both an attachment in the image's header and an `NVMeDisk` at the monitors. The header changes first. So
/// an interrupted command grants nothing, and can be repeated.
struct HostAdmission: Sendable {
    private let host: String
    private let cluster: Cluster
    private let clusterID: UniqueID
    private var monitors: Administration { ClusterConnection(cluster: cluster).silent }

    /// Attachments also end with their snapshots and pools. Their records are removed at multiples of this many.
    private static let sweepInterval = NVMeHost.maxDisks / 32
    /// Each path takes one of the watches of the image's header. Commands and other clients need the rest.
    private static let maxPaths = 128

    init(of host: String, in cluster: Cluster) async throws {
        if let refusal = NVMeHost.refusal(ofName: host) { throw CommandError(errno: EINVAL, refusal) }
        let map = try await cluster.map()
        if let refusal = map.level.refusal(of: .attachments, subject: "an NVMe host") {
            throw CommandError(errno: EOPNOTSUPP, refusal)
        }
        (self.host, self.cluster, clusterID) = (host, cluster, map.cluster)
    }

    /// Attaches an image or a snapshot. Nothing changes if the host could not connect afterwards.
    func admit(to spec: ImageSpec, isReadOnly: Bool, options: ImageAttachment.Options) async throws -> AttachmentRow {
        let named = try await cluster.images(in: spec.place)
        let (images, info) = try await named.leading(to: spec.image)
        try await monitors.send(NVMeRequest.admit, ["host": host], input: .empty)
        let known = try await record(), access = try await access(of: known)
        try requireWatches(of: info, for: spec, gateways: access.gateways.count)
        if known.disks.count.isMultiple(of: Self.sweepInterval) { try await makeRoom(among: known.disks) }
        let attachment =
            if let snapshot = spec.snapshot {
                try await AttachmentRegistry(named.store).addAttachment(
                    for: Name(host), toSnapshot: snapshot, options: options, of: spec.image)
            } else {
                try await AttachmentRegistry(named.store).addAttachment(
                    for: Name(host), isReadOnly: isReadOnly, options: options, to: spec.image)
            }
        let record = try await NVMeDisk(attachment, of: info, in: images, cluster)
        do {
            guard let disk = try await AttachedDisk.find(record, of: host, in: cluster) else {
                throw CommandError(errno: EAGAIN, "'\(spec)' has changed meanwhile")
            }
            try await monitors.send(NVMeRequest.admit, ["host": host], input: record.json())
            var row = AttachmentRow(attachment, in: disk.info.header)
            row.nvme = HostSetup(
                host: host, cluster: clusterID, key: access.key, gateways: access.gateways, disks: [disk])
            return row
        } catch {
            let error = CommandError(error)
            throw CommandError(
                errno: error.errno, "attachment \(attachment.number) is not usable yet, so repeat this: \(error)")
        }
    }

    /// Removes the records of attachments that have ended.
    func forget(_ disks: [NVMeDisk]) async throws {
        guard !disks.isEmpty else { return }
        try await monitors.send(NVMeRequest.forget, ["host": host], input: disks.json())
    }

    /// Removes all records of attachments that have ended, and returns their number.
    func prune() async throws -> Int {
        let ended = try await existingRecord().disks.concurrentMap {
            try await AttachedDisk.find($0, of: host, in: cluster) == nil ? $0 : nil
        }.compactMap(\.self)
        try await forget(ended)
        return ended.count
    }

    private func existingRecord() async throws -> NVMeHost {
        let known = try await record()
        guard known != NVMeHost(nqn: host) else {
            throw CommandError(errno: ENOENT, "\(host) has no disk and no key: see `nacre nvme ls`")
        }
        return known
    }

    /// What the host has to do to use all its disks.
    func setup() async throws -> HostSetup {
        let known = try await existingRecord(), access = try await access(of: known)
        let disks = try await known.disks.concurrentMap { try await AttachedDisk.find($0, of: host, in: cluster) }
        return HostSetup(
            host: host, cluster: clusterID, key: access.key, gateways: access.gateways, disks: disks.compactMap(\.self))
    }

    private func record() async throws -> NVMeHost { try await monitors.report(NVMeRequest.host, ["host": host]) }

    private func requireWatches(of info: ImageInfo, for spec: ImageSpec, gateways: Int) throws(CommandError) {
        let others = info.header.listedAttachments.count {
            $0.isNVMe && ($0.holder != Name(host) || info.header.attachableSnapshot($0.snapshot)?.name != spec.snapshot)
        }
        guard (others + 1) * gateways > Self.maxPaths else { return }
        throw CommandError(
            errno: EDQUOT,
            "'\(spec)' would have \(others + 1) attachments at \(gateways) addresses, and an image with its snapshots "
                + "can have \(Self.maxPaths) paths: attach a clone instead")
    }

    private func makeRoom(among disks: [NVMeDisk]) async throws {
        let pruned = (try? await prune()) ?? 0
        guard disks.count - pruned < NVMeHost.maxDisks else {
            throw CommandError(errno: EDQUOT, "\(host) has \(disks.count) disks, which is the limit: remove some")
        }
    }

    /// The host's newest key, and the gateways that accept the host.
    private func access(of known: NVMeHost) async throws -> (key: Bytes?, gateways: [Endpoint]) {
        let keys: [String] = known.numKeys == 0 ? [] : try await monitors.report(NVMeRequest.keys, ["host": host])
        let all: [NVMeGateway] = try await monitors.report(NVMeRequest.gateways)
        guard all.contains(where: { !$0.isSilent }) else {
            throw CommandError(errno: ENXIO, "no gateway serves NVMe: start one with --nvme-listen ADDRESS")
        }
        // A loopback address is of no use to other hosts, and the gateway's own host reaches the other addresses too.
        let remote = all.filter { Endpoint($0.address)?.isLoopback == false }
        let wanted = remote.contains { !$0.isSilent } ? remote : all
        let usable = wanted.endpoints(hasKey: !keys.isEmpty)
        guard !usable.isEmpty else {
            throw CommandError(
                errno: ENOKEY,
                "the gateways need TLS, and the host has no key: run `nacre nvme key create \(host)`, or start them with --allow-remote"
            )
        }
        for gateway in wanted where !usable.contains(where: { "\($0)" == gateway.address }) {
            Notice.printMessage(
                "the gateway at \(Text.short(gateway.address)) is left out: it \(gateway.isSilent ? "is silent" : "needs TLS")"
            )
        }
        return (keys.first.flatMap(Base64.decode), usable)
    }
}

extension [NVMeGateway] {
    /// The distinct addresses at which a host can connect now, in order.
    package func endpoints(hasKey: Bool) -> [Endpoint] {
        Set(filter { !$0.isSilent && (hasKey || !$0.requiresTls) }.map(\.address)).sorted()
            .compactMap { Endpoint($0) }.filter(\.isNumeric)
    }
}

extension [Endpoint] {
    /// The gateway for a disk: one on the disk's own host, or else any, so that disks spread evenly. A gateway that comes
    /// or goes moves only its own share. Nil if there is no choice.
    package func preferred(for disk: NVMeDisk, byHostAt address: String?) -> Endpoint? {
        guard count > 1 else { return nil }
        func rank(_ gateway: Endpoint) -> (Int, UInt32) {
            // A checksum is linear, so the ranks of two disks would be related without the multiplication.
            let sum = Checksum.crc32c(Bytes("\(disk.uuid) \(gateway)"))
            return (gateway.host == address ? 1 : 0, (sum ^ sum >> 16) &* 0x9e37_79b1)
        }
        return self.max { rank($0) < rank($1) }
    }
}

extension Endpoint {
    /// True for an address of IPv4 or IPv6 without a zone.
    package var isNumeric: Bool {
        var address = in6_addr()
        return !host.utf8.contains(0) && inet_pton(host.contains(":") ? AF_INET6 : AF_INET, host, &address) == 1
    }
}
