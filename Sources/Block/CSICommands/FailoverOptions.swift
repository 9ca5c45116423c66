import ArgumentParser
import CommandSupport
import Glibc
import Protocol

package struct FailoverOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Move pods away from a node that Kubernetes has found unreachable for this long, such as 10s or 5m.",
            valueName: "time"))
    var failoverAfter: String?

    package init() {}

    /// Nil if pods stay.
    package var seconds: UInt64? {
        get throws(CommandError) {
            guard let failoverAfter else { return nil }
            guard let seconds = DaemonOption.seconds(failoverAfter) else {
                throw CommandError(
                    errno: EINVAL, "--failover-after is not a time up to a year: give one such as 10s or 5m")
            }
            return seconds
        }
    }
}
