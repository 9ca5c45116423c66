/// A gateway's or service's report on its pending requests, errors and background jobs. The daemon sends it to the
/// monitors every few seconds, as the input file of `daemon report`. The leader keeps the latest report in memory.
package struct DaemonReport: Report, Hashable, Sendable {
    package static let words = ["daemon", "report"]
    package static let period: Duration = .seconds(5)
    package static let imageWaitSeconds: UInt64 = 10
    package static let waitingImageLimit = 256

    /// A request that has no answer yet.
    package struct Wait: Codable, Hashable, Sendable {
        package var seconds: UInt64
        /// The placement group and the OSD, for a request that was sent to the cluster.
        package var pgid: String?
        package var osd: Int32?
        /// Why the daemon has no connection to that OSD.
        package var connectionError: String?
        /// The image and what it waits for, for a request that is still in a gateway.
        package var reason: String?

        package init(seconds: UInt64, pgid: String, osd: Int32?, connectionError: String?) {
            (self.seconds, self.pgid, self.osd, self.connectionError) = (seconds, pgid, osd, connectionError)
        }

        package init(seconds: UInt64, reason: String) { (self.seconds, self.reason) = (seconds, reason) }
    }

    /// A background job.
    package struct Job: Codable, Hashable, Sendable {
        package var name: String
        /// For how long the current run has lasted; nil between runs.
        package var runningSeconds: UInt64?
        /// The error of the last run, and for how long all runs have failed.
        package var failure: String?
        package var failingSeconds: UInt64?

        package init(name: String, runningSeconds: UInt64?, failure: String?, failingSeconds: UInt64?) {
            (self.name, self.runningSeconds) = (name, runningSeconds)
            (self.failure, self.failingSeconds) = (failure, failingSeconds)
        }
    }

    /// An NVMe controller.
    package struct Path: Codable, Hashable, Sendable {
        package static let limit = 4096

        /// The namespace, as in `NVMeDisk`, and its host.
        package var uuid: String
        package var host: String
        package var image: String
        /// `optimized`, `non-optimized` or `inaccessible`.
        package var state: String

        package init(uuid: String, host: String, image: String, state: String) {
            (self.uuid, self.host, self.image, self.state) = (uuid, host, image, state)
        }
    }

    /// `nbd`, `s3`, `mds`, `backup` or `mirror`.
    package var kind: String
    package var name: String
    /// The oldest request.
    package var wait: Wait?
    /// The images that have a request which has waited for `imageWaitSeconds`.
    package var waitingImages: [String]?
    /// Request errors of the last few seconds that were caused by the cluster.
    package var failures: [String] = []
    package var jobs: [Job] = []
    /// Why an S3 gateway cannot serve correctly, and the rules of buckets that it has found invalid.
    package var faults: [String]?
    package var invalidRules: [String]?
    /// A line for each NVMe path that keeps taking its image back, and for each rollback that no command continues.
    package var competingPaths: [String]?
    package var interruptedRollbacks: [String]?
    package var paths: [Path]?
    /// True for the last report of a daemon that shuts down.
    package var isLeaving: Bool?

    package init(kind: String, name: String) { (self.kind, self.name) = (kind, name) }
}
