import ArgumentParser
import ClusterMap
import CommandSupport
import Daemons
import S3Rules
import Wire

/// The options of an S3 gateway.
struct S3Options: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            Accept requests in which the name of the bucket is part of the host name, before this name; repeat it for \
            more.
            """, valueName: "name"))
    var domain: [String] = []
    @Option(
        help: ArgumentHelp(
            "Use HTTPS, with server-cert.pem and server-key.pem of this directory. After SIGHUP, they are read again.",
            valueName: "dir"))
    var tlsCertificates: String?

    @Option(help: ArgumentHelp(S3Options.proxyHelp, valueName: "address")) var trustedProxy: [String] = []
    @Option(help: ArgumentHelp(S3Options.keysHelp, valueName: "file")) var masterKeys: String?
    @Option(help: ArgumentHelp(S3Options.logHelp, valueName: "file")) var accessLog: String?

    static let proxyHelp =
        "Believe X-Forwarded-For and X-Forwarded-Proto in S3 requests from this address or network; repeat it for more."
    static let keysHelp = "Encrypt objects on request, with the keys in this file. After SIGHUP, it is read again."
    static let logHelp = "Append a line for each S3 or Swift request to this file. After SIGHUP, it is opened again."

    func configuration(_ listen: String, _ waiting: PollingOptions) throws(CommandError) -> S3Configuration {
        var configuration = try S3Configuration(listen, waiting)
        configuration.domains = domain
        configuration.certificates = tlsCertificates
        (configuration.masterKeys, configuration.accessLog) = (masterKeys, accessLog)
        try configuration.trust(proxies: trustedProxy)
        return configuration
    }
}

extension S3Configuration {
    /// A gateway that listens on the address in `listen`.
    init(_ listen: String, _ waiting: PollingOptions) throws(CommandError) {
        self.init(listen: try Endpoint(reading: listen, defaultPort: S3Port.standard))
        polling = waiting.polling
    }
}
