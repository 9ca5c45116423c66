import ArgumentParser
import ClusterMap
import CommandSupport
import Glibc
import MonitorModel
import Reports
import SecureTransport

/// `nacre dashboard …`.
package struct DashboardCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "dashboard", abstract: "Manage the web page from which a team runs the cluster.",
        subcommands: [
            Enable.self, Disable.self, Status.self, ShowCertificate.self, Renew.self, UserCommand.self,
            TokenCommand.self,
        ])

    package init() {}

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "enable", abstract: "Serve the dashboard over HTTPS on every monitor's host.",
            discussion: """
                The cluster must require keys. Options that are left out keep their values. A generated certificate is \
                renewed if it expires within 30 days, or lacks a monitor's address.
                """)

        enum Scope: String, CaseIterable, ExpressibleByArgument { case monitor, all }

        private static let standardPort: UInt16 = 8443

        @Option(help: "The TCP port. Default: \(standardPort).")
        var port: Int?
        @Option(
            help: ArgumentHelp("Listen at the monitor's address (default), or at all of its host.", valueName: "scope"))
        var listen: Scope?
        @Option(
            help: ArgumentHelp(
                "Believe X-Forwarded-For from this address or network. May be repeated; `none` clears the list.",
                valueName: "address"))
        var trustedProxy: [String] = []
        @OptionGroup var certificateOptions: CertificateOptions
        @OptionGroup var clientOptions: ClientOptions

        private var proxies: [String] { trustedProxy.flatMap { $0.split(separator: ",") }.map(String.init) }

        func validate() throws {
            if proxies != ["none"], let wrong = proxies.first(where: { IPNetwork($0) == nil }) {
                throw ValidationError(
                    "the trusted proxy '\(wrong)' is not an IP address, or a network like 10.0.0.0/24")
            }
            guard let port, !(1...65535).contains(port) else { return }
            throw ValidationError("--port is \(port): give a number from 1 to 65535")
        }

        func run() async throws {
            let given = try certificateOptions.read()
            try await clientOptions.withDashboard { dashboard in
                let former = try await dashboard.status().settings, names = try await dashboard.serverNames()
                var settings = DashboardSettings(
                    port: port.map { UInt16($0) } ?? former?.port ?? Self.standardPort,
                    listensEverywhere: listen.map { $0 == .all } ?? former?.listensEverywhere ?? false,
                    certificate: try given ?? certificateOptions.renew(former?.certificate, for: names))
                settings.trustedProxies = proxies.isEmpty ? former?.trustedProxies : proxies == ["none"] ? nil : proxies
                clientOptions.output.show(try await dashboard.enable(settings, replacing: former), plain: \.text)
            }
        }
    }

    struct Renew: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "renew", abstract: "Replace the certificate, and change nothing else.",
            discussion: """
                A disabled dashboard stays disabled. Without options, a generated certificate is renewed if it expires \
                within 30 days, or lacks a monitor's address.
                """)
        @OptionGroup var certificateOptions: CertificateOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let given = try certificateOptions.read()
            try await clientOptions.withDashboard { dashboard in
                guard let stored = try await dashboard.status().settings?.certificate else {
                    throw CommandError(errno: ENOENT, "there is no certificate yet: run `nacre dashboard enable`")
                }
                let names = try await dashboard.serverNames()
                let certificate = try given ?? certificateOptions.renew(stored, for: names)
                if certificate.chain != stored.chain {
                    try await dashboard.administration.send("dashboard renew", [:], input: certificate.json())
                } else if given == nil, Certificate(pem: stored.chain)?.isGenerated != true {
                    throw CommandError(
                        errno: EINVAL, "the certificate is your own: give the new one with --certificate")
                } else {
                    Notice.printMessage("the certificate stays as it is")
                }
                clientOptions.output.show(try await dashboard.report(waiting: true), plain: \.text)
            }
        }
    }

    struct Disable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "disable", abstract: "Stop the dashboard, with its sessions and jobs. Users and settings stay."
        )
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.withDashboard { dashboard in
                let message = try await dashboard.administration.sendChange("dashboard disable")
                for server in try await dashboard.report(waiting: true).servers where server.answers {
                    Notice.printMessage("\(server.url) answers until its monitor reaches the others")
                }
                clientOptions.output.printMessage(message)
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "status", abstract: "Show the dashboard's addresses, and whether they answer.")
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.withDashboard { clientOptions.output.show(try await $0.report(), plain: \.text) }
        }
    }

    struct ShowCertificate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "certificate", abstract: "Print the certificate, for clients that should trust it.")
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.withDashboard { dashboard in
                guard let chain = try await dashboard.status().settings?.certificate.chain else {
                    throw CommandError(errno: ENOENT, "there is no certificate yet: run `nacre dashboard enable`")
                }
                clientOptions.output.show(SingleValueReport(chain), plain: \.value)
            }
        }
    }
}
