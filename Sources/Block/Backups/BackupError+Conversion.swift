import Glibc
import RADOS
import RBD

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
