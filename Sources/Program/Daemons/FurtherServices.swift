import CommandSupport
import Glibc

/// The services other than block storage. Their code is in the `Further` folders. A block-only build compiles the
/// `DisksOnly` folders instead.
package enum FurtherServices {
    /// The error for a service that this build lacks.
    package static func missing(_ service: String) -> CommandError {
        CommandError(
            errno: ENOTSUP,
            "this build has disks only: for \(service), stop the cluster and run `tools/quickstart --all`")
    }
}
