import Commands
import Glibc
import Logging
import Wire

extension Up {
    /// The time between two attempts to serve S3.
    private static let s3Period: Duration = .seconds(5)

    /// Serves S3. Where that is not possible, this is logged and tried again: everything else on this host goes on without it.
    func startS3(
        _ s3: S3Configuration, _ home: Home, _ serving: @escaping @Sendable (RunningDaemon) -> Void
    ) async {
        guard let first = await tryS3(s3, home, serving) else { return }
        Task {
            var failure = first
            while true {
                DaemonLog.logger("up").error("S3 is not served, which is tried again: \(failure.description)")
                var next = failure
                while next.description == failure.description {
                    do { try await Task.sleep(for: Self.s3Period) } catch { return }
                    guard let again = await tryS3(s3, home, serving, isRefused: next.errno == EACCES) else { return }
                    next = again
                }
                failure = next
            }
        }
    }

    /// Why S3 cannot be served; nil once it is.
    private func tryS3(
        _ s3: S3Configuration, _ home: Home, _ serving: @Sendable (RunningDaemon) -> Void, isRefused: Bool = false
    ) async -> CommandError? {
        do throws(CommandError) {
            let key = try await serverKey(home, isRefused: isRefused)
            try await prepareS3(home)
            serving(try await .s3(s3, monitors: home.monitors, key: key))
            return nil
        } catch {
            return error
        }
    }

    /// Makes the pools of S3, and lets the key of this host use them. That key may do neither itself.
    private func prepareS3(_ home: Home) async throws(CommandError) {
        let administrator = Membership.key(in: directory)
        guard administrator.entry != nil else { return }
        do throws(CommandError) {
            let connection = try await ClusterConnection.open(
                monitors: home.monitors, key: administrator, timeoutSeconds: 10)
            let result: Result<Void, CommandError>
            do throws(CommandError) {
                _ = try await S3Administration.pools(of: connection.cluster)
                let silent = Output(format: .json, isPretty: false) { _ in }
                try await Administration(monitor: connection, output: silent)
                    .allow(Self.serverEntity, serverCapabilities)
                result = .success(())
            } catch {
                result = .failure(error)
            }
            await connection.close()
            try result.get()
        } catch {
            // Where this host's key of the administrator is an old one, another host may have done it.
            guard error.errno == EACCES else { throw error }
        }
    }
}
