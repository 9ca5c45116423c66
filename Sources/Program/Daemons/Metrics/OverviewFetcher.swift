import Authentication
import ClusterMap
import CommandSupport
import Protocol
import RADOS
import Reports
import Tasks
import Viewers
import Wire

/// Fetches the data of the status page with each viewer's key, if keys are required.
struct OverviewFetcher: Sendable {
    private let viewers = ViewerPool(limit: 4, logger: DaemonLog.logger("page"))

    func overview(as key: Keyring.Entry?, from monitors: [Endpoint]) async -> MetricsResponse {
        do throws(CommandError) {
            let reply = try await viewers.viewer(as: key, at: monitors).send(["overview"], [:], .empty)
            if reply.errno == 0 { return MetricsResponse(reply.output, type: "application/json") }
            return MetricsResponse(CommandError(errno: reply.errno, reply.message))
        } catch {
            // The cluster may need a key by now.
            await viewers.disconnect(key)
            return MetricsResponse(error)
        }
    }

    /// Lists all images with the viewer's rights.
    func images(as key: Keyring.Entry?, from monitors: [Endpoint]) async -> MetricsResponse {
        do {
            let viewer = try await viewers.viewer(as: key, at: monitors)
            let pools = try await viewer.cluster.pools().filter { $0.application != "s3" }.map(\.name)
            let readings = await pools.concurrentMap(width: .max) { pool in
                await viewer.read("pool '\(pool)'", timeout: .seconds(10)) {
                    await ImageListing(of: pool, in: viewer.cluster)
                }
            }
            var images = ImageListing()
            for (pool, reading) in zip(pools, readings) {
                if let listing = reading.value { images.append(listing) }
                if reading.unknown != nil {
                    images.append(ImageListing(problems: ["pool '\(pool)' has not answered yet"]))
                }
            }
            return MetricsResponse(images.json(), type: "application/json")
        } catch {
            return MetricsResponse(CommandError(error))
        }
    }
}

extension MetricsResponse {
    /// If access was denied, the browser prompts for a name and a key.
    fileprivate init(_ error: CommandError) {
        guard [Errno.notPermitted, Errno.accessDenied].contains(error.errno) else {
            self.init(.serviceUnavailable, error.description)
            return
        }
        self.init(
            .unauthorized, "the cluster needs a key with mon 'allow r': its name is the user, and the key the password")
        headers = [("WWW-Authenticate", "Basic realm=\"nacre\", charset=\"UTF-8\"")]
    }
}
