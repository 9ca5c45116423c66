import ClusterMap
import CommandSupport
import Glibc
import S3Rules
import Wire

/// The address and options of an S3 gateway.
package struct S3Configuration: Sendable {
    /// The listen address.
    package var listen: Endpoint
    /// The domains for virtual-hosted-style requests, in which the bucket name precedes the domain.
    package var domains: [String] = []
    /// A directory with the server's certificate, as for NBD; nil for plain HTTP.
    package var certificates: String?
    /// The proxies that are trusted to forward information about their clients.
    private(set) var proxies: [IPNetwork] = []
    /// The files with the master keys, and for the access log.
    package var masterKeys: String?
    package var accessLog: String?
    /// How its event loop waits.
    package var polling = BusyPolling.standard

    package init(listen: Endpoint) { self.listen = listen }

    package mutating func trust(proxies texts: [String]) throws(CommandError) {
        proxies = try texts.flatMap { $0.split(separator: ",") }.map { text throws(CommandError) in
            guard let network = IPNetwork(String(text)) else {
                throw CommandError(
                    errno: EINVAL, "the trusted proxy '\(text)' is not an IP address, or a network like 10.0.0.0/24")
            }
            return network
        }
    }
}
