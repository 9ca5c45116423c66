import Reports
import Wire

/// One daemon of a directory of `nacre up`, which can run as a process of its own.
package enum HostPart: Hashable, Sendable {
    case monitor
    case osd(OSDID)
    case nbd
    case s3
    case service(ServiceReport.Service)

    /// The services that every host runs once the cluster has work for them.
    package static let services = ServiceReport.Service.allCases.map(service)

    /// Parses the value of `--only`.
    package init?(_ text: String) {
        switch text {
        case "mon": self = .monitor
        case "nbd": self = .nbd
        case "s3": self = .s3
        case "backup": self = .service(.backup)
        case "mirror": self = .service(.mirror)
        case "mds": self = .service(.mds)
        default:
            guard text.hasPrefix("osd."), let number = Int32(text.dropFirst(4)), number >= 0 else { return nil }
            self = .osd(OSDID(number))
        }
    }

    /// The value of `--only`.
    package var name: String {
        switch self {
        case .monitor: "mon"
        case .osd(let id): "\(id)"
        case .nbd: "nbd"
        case .s3: "s3"
        case .service(let service): service.rawValue
        }
    }

    /// The name of its systemd service.
    package var unit: String {
        switch self {
        case .monitor: "nacre-mon.service"
        case .osd(let id): "nacre-osd@\(id.rawValue).service"
        case .nbd: "nacre-nbd.service"
        case .s3: "nacre-up-s3.service"
        case .service(let service): "nacre-\(service.rawValue).service"
        }
    }
}
