import Glibc
import RADOS
import RBD
import Reports

extension TargetSettings {
    /// The settings of a target that the monitors keep.
    package init(_ record: BackupTargetRecord) throws {
        self.init(name: record.name, location: record.location)
        (endpoint, region, certificate) = (record.endpoint, record.region, record.caCertificate)
        if let access = record.accessKey, let secret = record.secretKey {
            credentials = S3Credentials(accessKey: access, secretKey: secret)
        }
        key = try record.encryptionKey.map(BackupKey.init(text:))
        (isReadOnly, bytesPerSecond) = (record.isReadOnly, record.rateLimit ?? 0)
        protection = Protection(isVersioned: record.isVersioned, retentionSeconds: record.retentionSeconds)
    }
}

extension BackupError {
    /// An error of the target or of the cluster.
    init(_ error: any Error) {
        switch error {
        case let error as BackupError: self = error
        case let error as RBDError: self.init(errno: error.errno, error.description)
        case let error as RADOSError: self.init(errno: error.errno, error.description)
        case is CancellationError: self.init(errno: EINTR, "interrupted")
        default: self.init(errno: EIO, "\(error)")
        }
    }
}
