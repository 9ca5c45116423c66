import Authentication
import ClusterMap
import CommandSupport
import Glibc
import ImageMirroring
import RADOS
import RBD
import Reports
import Sites
import Wire

/// Creates the keys and tokens that other clusters get.
extension Cluster {
    private struct KeyReply: Report {
        var key: String
    }

    var administration: Administration { ClusterConnection(cluster: self).silent }

    private static func entities(of pool: PoolID) -> (peer: String, voter: String) {
        ("client.mirror-peer.\(pool)", "client.mirror-vote.\(pool)")
    }

    /// Creates the token of a pool. If the pool is not mirrored yet, this enables per-image mirroring.
    func createToken(of mirror: PoolMirror, named siteName: String?, _ options: ClientOptions) async throws -> SiteToken
    {
        try await mirror.enable(try await mirror.directory.mode() ?? .image, siteName: siteName)
        let (pool, name) = (mirror.store.poolID, mirror.store.pool.name.text)
        let commands: [MirrorRequest.Command] = [.voters, .setPeer, .setWitness]
        let monitor =
            (["profile rbd-mirror-peer"] + commands.map { "allow command '\($0.rawValue)' with poolid=\(pool)" })
        let quote = name.contains("'") ? "\"" : "'"
        // The data and the parents of images can be in any pool.
        let osd = "profile rbd-mirror-peer pool=\(quote)\(name)\(quote), allow r class-read object_prefix rbd_"
        let key = try await getOrCreateKey(
            Self.entities(of: pool).peer, ["mon": monitor.joined(separator: ", "), "osd": osd])
        return SiteToken(
            name: try await mirror.network.link()?.siteName ?? "",
            address: try await address(of: pool, key, reachedAt: try options.cluster.monitors),
            voteKey: try await self.getOrCreateKey(Self.entities(of: pool).voter, ["mon": "allow r"]))
    }

    /// The token of this cluster as a witness.
    func createWitnessToken(reachedAt monitors: [Endpoint]) async throws -> SiteToken {
        let commands: [MirrorRequest.Command] = [.enrol, .fenceAtWitness]
        let rights = (["allow r"] + commands.map { "allow command '\($0.rawValue)'" }).joined(separator: ", ")
        return SiteToken(
            name: "witness",
            address: try await address(
                of: nil, try await getOrCreateKey("client.mirror-witness", ["mon": rights]), reachedAt: monitors),
            voteKey: try await getOrCreateKey("client.mirror-vote", ["mon": "allow r"]))
    }

    /// Removes the keys of a pool's token.
    func removeTokenKeys(of pool: PoolID) async throws {
        let (peer, voter) = Self.entities(of: pool)
        for entity in [peer, voter] {
            do { _ = try await administration.sendChange("auth rm", ["entity": entity]) } catch {
                guard error.errno == ENOENT else { throw error }
            }
        }
    }

    private func address(of pool: PoolID?, _ key: Keyring.Entry, reachedAt monitors: [Endpoint]) async throws
        -> SiteAddress
    {
        let map = try await map()
        // A single monitor may listen on all addresses, and know none of them.
        let known = map.monitors.map(\.endpoint).filter { !["0.0.0.0", "::"].contains($0.host) }
        return SiteAddress(cluster: map.cluster, monitors: known.isEmpty ? monitors : known, pool: pool, key: key)
    }

    /// Returns an entity's key, and sets its capabilities. Existing capabilities may be outdated, because the pool may
    /// have been renamed.
    private func getOrCreateKey(_ entity: String, _ capabilities: [String: String]) async throws -> Keyring.Entry {
        let reply: KeyReply = try await administration.report("auth get-or-create-key", ["entity": entity])
        let arguments = Dictionary(uniqueKeysWithValues: capabilities.map { ("caps \($0.key)", $0.value) })
        _ = try await administration.sendChange("auth caps", arguments.merging(["entity": entity]) { $1 })
        guard let name = EntityName(entity), let secret = Secret(text: reply.key) else {
            throw CommandError(errno: EPROTO, "the monitors' key for \(entity) cannot be read")
        }
        return Keyring.Entry(name: name, secret: secret)
    }
}

extension SiteToken {
    /// Reads a token from a file, or from standard input.
    init(file path: String) throws(CommandError) {
        guard let token = SiteToken(text: try LocalFile.text(path, atMost: 1 << 20, what: "a token")) else {
            throw CommandError(
                errno: EINVAL,
                "\(path): this is not a token of Nacre: create one at the other cluster, and copy all of it")
        }
        self = token
    }

    /// The token of a witness, from a file or from the witness at an address.
    init(witness argument: String) async throws {
        guard argument != "-", !argument.contains("/"), access(argument, F_OK) != 0 else {
            self = try SiteToken(file: argument)
            return
        }
        let monitors = [try Endpoint(reading: argument, defaultPort: MonitorAddresses.port)]
        let connection: ClusterConnection
        do { connection = try await ClusterConnection.open(monitors: monitors, timeoutSeconds: 10) } catch {
            let reason =
                error.errno == EACCES
                ? "the witness at \(monitors[0]) requires a key"
                : "'\(argument)' is no file, and no witness answers there"
            throw CommandError(errno: error.errno, "\(reason): give the file from 'nacre rbd mirror witness token'")
        }
        do {
            self = try await connection.cluster.createWitnessToken(reachedAt: monitors)
            await connection.close()
        } catch {
            await connection.close()
            throw error
        }
    }
}
