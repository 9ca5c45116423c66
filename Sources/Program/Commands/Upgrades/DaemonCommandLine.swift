/// The command line of a process that serves the cluster.
package struct DaemonCommandLine: Hashable, Sendable {
    package var kind: HostService.Kind
    /// The command without its options, for messages.
    package var command: String
    /// The data directory; nil for gateways.
    package var directory: String?
    /// The name of a monitor.
    package var name: String?
    /// The only daemon of a `nacre up`; nil if it runs all.
    package var part: HostPart?

    /// True if the process has an NBD gateway.
    package var hasGateway: Bool { command == "nacre nbd" || kind == .host || part == .nbd }
    /// True if the reads and writes of disks need this process.
    package var servesDisks: Bool { kind != .gateway || hasGateway }

    /// Parses the words of a command line, with the program's path first. Nil for any other process.
    package init?(_ arguments: [String]) {
        guard arguments.count > 1, arguments[0].split(separator: "/").last?.hasPrefix("nacre") == true else {
            return nil
        }
        var options = arguments.dropFirst(2)
        let hasServe = ["s3", "backup", "mirror"].contains(arguments[1])
        if options.first == "run" || hasServe && options.first == "serve" {
            options.removeFirst()
        } else if hasServe {
            return nil
        }
        func value(of option: String) -> String? {
            if let index = options.firstIndex(of: option) {
                return options.dropFirst(index + 1 - options.startIndex).first
            }
            return options.first { $0.hasPrefix(option + "=") }.map { String($0.dropFirst(option.count + 1)) }
        }
        command = "nacre \(arguments[1])" + (hasServe ? " serve" : "")
        switch arguments[1] {
        case "nbd", "s3", "backup", "mirror": kind = .gateway
        case "up", "mon", "osd":
            guard let directory = value(of: "--data") ?? (arguments[1] == "up" ? HostUnits.directory : nil),
                options.allSatisfy({ !["--setup", "--prepare", "--start-services"].contains($0) })
            else { return nil }
            self.directory = directory
            kind = arguments[1] == "up" ? .host : arguments[1] == "mon" ? .monitor : .osd
            if kind == .monitor { name = value(of: "--name") ?? "a" }
            part = value(of: "--only").flatMap(HostPart.init)
            switch part {
            case .monitor: kind = .monitor
            case .osd: kind = .osd
            case .nbd, .s3, .service: kind = .gateway
            case nil: break
            }
        default: return nil
        }
        guard options.first?.hasPrefix("-") != false else { return nil }
    }
}
