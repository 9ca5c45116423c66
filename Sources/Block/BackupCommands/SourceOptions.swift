import ArgumentParser
import Backups
import CommandSupport
import Glibc
import ImageCommands
import RBD
import Synchronization
import Wire

extension BackupError: ServiceError {}

/// The target that a command reads: either a name that the cluster knows, or a location with its credentials.
struct SourceOptions: ParsableArguments {
    @Argument(
        help: ArgumentHelp(
            "A target's name. Or s3://BUCKET/PREFIX or the path of a directory, which need no cluster.",
            valueName: "target"))
    var target: String
    @Option(help: ArgumentHelp("For s3://: the server.", valueName: "url")) var endpoint: String?
    @Option(help: "For s3://: the region. Default: us-east-1.") var region: String?
    @Option(help: ArgumentHelp("For s3://: a file with the access key and the secret key.", valueName: "file"))
    var credentials: String?
    @Option(help: ArgumentHelp("For s3://: the section or alias in that file.", valueName: "name")) var profile: String?
    @Option(help: ArgumentHelp("For s3://: the CAs that sign the server's certificate, as PEM.", valueName: "file"))
    var caFile: String?
    @Option(help: ArgumentHelp("For a location: a file with the key of its encrypted backups.", valueName: "file"))
    var keyFile: String?

    /// Opens the target. Connects to the cluster only if the target is given by name.
    func open(_ clientOptions: ClientOptions) async throws -> BackupTarget {
        let ofS3 = [("endpoint", endpoint), ("region", region), ("credentials", credentials), ("ca-file", caFile)]
        if credentials == nil { try rejectIfGiven([("profile", profile)], "it needs --credentials FILE") }
        guard target.contains("/") || target == "." || target == ".." else {
            try rejectIfGiven(
                ofS3 + [("key-file", keyFile)],
                "the cluster knows the settings of '\(target)': leave it out, or give a URL or a path such as ./\(target)"
            )
            var opened: BackupTarget?
            try await clientOptions.withCluster { opened = try await $0.openTarget(target) }
            guard let opened else { preconditionFailure("the connection has ended without an error") }
            return opened
        }
        if !target.contains("://") { try rejectIfGiven(ofS3, "'\(target)' is a directory: leave it out") }
        var settings = TargetSettings(name: target, location: target)
        let file = try credentials.map { try CredentialsFile(path: $0, profile: profile, for: target) }
        (settings.endpoint, settings.region) = (endpoint ?? file?.endpoint, region ?? file?.region)
        settings.credentials = file.map { S3Credentials(accessKey: $0.accessKey, secretKey: $0.secretKey) }
        settings.certificate = try caFile.map {
            try LocalFile.text($0, atMost: 1 << 20, what: "a file of certificates")
        }
        settings.key = try keyFile.map { try BackupKey(text: try BackupKeyFile.read($0)) }
        settings.isReadOnly = true
        return try await BackupTarget.open(settings)
    }

    /// Opens the target, and lists its backups. Error messages are prefixed with the requested image, group or pool.
    func openAndReadCatalog(for scope: BackupScope, _ clientOptions: ClientOptions) async throws -> (
        BackupTarget, BackupCatalog
    ) {
        do {
            let target = try await open(clientOptions)
            return (target, try await target.settledCatalog())
        } catch let error as BackupError {
            throw error.withContext(scope.subject)
        }
    }

    private func rejectIfGiven(_ options: [(String, String?)], _ reason: String) throws {
        guard let (name, _) = options.first(where: { $0.1 != nil }) else { return }
        throw CommandError(errno: EINVAL, "--\(name) has no effect, because \(reason)")
    }
}

/// The options that select among an image's backups.
struct BackupSelector: ParsableArguments {
    @Option(help: ArgumentHelp("The backup's name, as `nacre backup ls` shows it.", valueName: "name")) var at: Name?
    @Option(
        help: ArgumentHelp(
            "If several images had this name: the ID that `nacre backup ls` shows, or that of the cluster.",
            valueName: "id"))
    var imageId: String?

    /// The backups that match the options and the image, if one is given. Throws if a filter matches nothing.
    func matchingBackups(in catalog: BackupCatalog, image spec: String?) throws -> BackupCatalog {
        let image = try spec.map(Name.init(ofImage:))
        let found = catalog.matching(image: image, name: at, id: imageId)
        guard found.backups.isEmpty, found.damaged.isEmpty, image != nil || at != nil || imageId != nil else {
            return found
        }
        throw catalog.missing(image.map { "'\($0)'" } ?? "any image", name: at, id: imageId)
    }

    /// Says so if no backup was named, and an image has newer backups than the chosen one.
    func printNewerBackups(than chosen: [StoredBackup], in catalog: BackupCatalog) {
        for notice in chosen.compactMap(catalog.noticeOfNewerBackup) where at == nil { Notice.printMessage(notice) }
    }
}

/// The options that select a group or a pool instead of one image.
struct ScopeOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("Instead of an image: all images of this group, as [pool/]group.", valueName: "group-spec"))
    var group: String?
    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("Instead of an image: all images of this pool, or of pool/namespace.", valueName: "pool"))
    var pool: Name?

    func scope(image spec: String?) throws -> BackupScope {
        switch (spec, group, pool) {
        case (let spec?, nil, nil): return .image(try ImageSpec(spec: spec))
        case (nil, let group?, nil): return .group(try ImageSpec(withoutSnapshot: group))
        case (nil, nil, let pool?): return .pool(try PoolSpec(word: pool, option: nil))
        default: throw CommandError(errno: EINVAL, "name one thing: [pool/]image, --group [pool/]group or --pool POOL")
        }
    }
}

extension BackupScope {
    /// How error messages refer to a backup of this scope.
    var subject: String {
        switch self {
        case .image(let spec): "backup of '\(spec)'"
        case .group(let spec): "backup of group '\(spec)'"
        case .pool(let poolSpec): "backup of pool '\(poolSpec)'"
        }
    }
}

extension ClusterConnection {
    func openTarget(_ name: String) async throws -> BackupTarget {
        try await BackupTarget.open(try TargetSettings(try await silent.backupTarget(named: name)))
    }
}

extension ImageSpec {
    init(withoutSnapshot text: String) throws {
        try self.init(spec: text)
        guard snapshot != nil else { return }
        throw CommandError(errno: EINVAL, "'\(self)' names a snapshot: leave it out; --at names a backup")
    }
}

extension Name {
    /// Parses an image spec into the full name that manifests store.
    init(ofImage text: String) throws { self.init(try ImageSpec(withoutSnapshot: text).description) }
}

extension ProgressOptions {
    /// Like `runInterruptible`, with a result.
    func runWithResult<Output: Sendable>(
        of name: String, _ body: @escaping @Sendable (Progress?) async throws -> Output
    ) async throws -> Output {
        let output = Mutex<Output?>(nil)
        try await runInterruptible(name) { report in
            let result = try await body(report)
            output.withLock { $0 = result }
        }
        guard let result = output.withLock({ $0 }) else { preconditionFailure("\(name) has no result") }
        return result
    }
}

/// Throws the last of these failures, after printing the others.
func fail(with failures: [BackupError]) throws {
    for failure in failures.dropLast() { Notice.printMessage(failure.description) }
    if let last = failures.last { throw last }
}
