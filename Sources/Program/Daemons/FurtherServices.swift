import CommandSupport
import Glibc

/// The services beyond disks. Their code is in the folders `Further`. A build for disks only has the folders `DisksOnly`
/// instead.
package enum FurtherServices {
    /// The error for a service that this build lacks.
    package static func missing(_ service: String) -> CommandError {
        CommandError(
            errno: ENOTSUP,
            "this build has disks only: for \(service), stop the cluster and run `tools/quickstart --all`")
    }
}
