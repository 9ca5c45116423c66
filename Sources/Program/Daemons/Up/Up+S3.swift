import CommandSupport
import Commands
import Glibc
import Logging
import Tasks
import Wire

extension Up {
    /// The time between two attempts to serve S3.
    private static let s3Period: Duration = .seconds(5)

    /// Starts the S3 gateway. A failure is logged and retried, and does not affect the other daemons of this host.
    func startS3(
        _ s3: S3Configuration, _ clusterContext: ClusterContext, _ serving: @escaping @Sendable (RunningDaemon) -> Void
    ) async {
        guard let first = await tryS3(s3, clusterContext, serving) else { return }
        Task {
            var failure = first
            while true {
                DaemonLog.logger("up").error("cannot serve S3 yet, retrying: \(failure.description)")
                var next = failure
                while next.description == failure.description {
                    guard await Poller(every: Self.s3Period).next() else { return }
                    guard let again = await tryS3(s3, clusterContext, serving, isRefused: next.errno == EACCES) else {
                        return
                    }
                    next = again
                }
                failure = next
            }
        }
    }

    /// Tries once to start the S3 gateway. Returns the error, or nil on success.
    func tryS3(
        _ s3: S3Configuration, _ clusterContext: ClusterContext, _ serving: @Sendable (RunningDaemon) -> Void,
        isRefused: Bool = false
    ) async -> CommandError? {
        do throws(CommandError) {
            let key = try await serverKey(clusterContext, isRefused: isRefused)
            try await prepareS3(clusterContext)
            serving(try await .s3(s3, monitors: clusterContext.monitors, key: key))
            return nil
        } catch {
            return error
        }
    }

    /// Creates the S3 pools, and grants this host's key access to them. That key cannot do either itself.
    private func prepareS3(_ clusterContext: ClusterContext) async throws(CommandError) {
        let administrator = Membership.key(in: directory)
        guard administrator.entry != nil else { return }
        do throws(CommandError) {
            let connection = try await ClusterConnection.open(
                monitors: clusterContext.monitors, key: administrator, timeoutSeconds: 10)
            let result: Result<Void, CommandError>
            do throws(CommandError) {
                try await FurtherServices.createS3Pools(in: connection.cluster)
                let silent = Output(format: .json, isPretty: false) { _ in }
                try await Administration(monitor: connection, output: silent)
                    .setCapabilities(Self.serverEntity, serverCapabilities)
                result = .success(())
            } catch {
                result = .failure(error)
            }
            await connection.close()
            try result.get()
        } catch {
            // This host's administrator key may be outdated, but another host may have prepared the pools.
            guard error.errno == EACCES else { throw error }
        }
    }
}
