import FoundationEssentials
import KernelMapping
import Wire

/// The forms in which a virtual machine can have an image as a disk: a device of this host, or NBD from a gateway.
package struct MachineDisk {
    /// The identity of the image, which does not depend on its name.
    let identity: String
    private let table: DeviceTable

    init(identity: String, _ table: DeviceTable) {
        self.identity = identity
        self.table = table
    }

    /// The file that QEMU has for a disk, without the layers above it that do not change the data. If there is such a
    /// layer, QEMU gives no file name, but `json:` with all layers and their options.
    package static func file(below text: String) -> String {
        guard text.hasPrefix("json:"),
            let top = try? JSONDecoder().decode(Layer.self, from: Data(text.utf8.dropFirst(5)))
        else { return text }
        return top.source ?? text
    }

    /// A layer of a disk, as QEMU writes it.
    private final class Layer: Decodable {
        enum CodingKeys: String, CodingKey {
            case driver, file, filename, export, offset, size
            case type = "server.type"
            case path = "server.path"
            case host = "server.host"
            case port = "server.port"
        }
        let driver: String
        let file: Layer?
        let filename, export, type, path, host, port: String?
        /// If set, the disk is only a part of the layer below.
        let offset, size: UInt64?

        /// The bottom layer, in the form in which QEMU names it when it is alone.
        var source: String? {
            switch driver {
            case "raw", "throttle", "copy-on-read": offset == nil && size == nil ? file?.source : nil
            case "host_device", "file": filename
            case "nbd":
                if let path, type == "unix" {
                    "nbd+unix:///\(export ?? "")?socket=\(path)"
                } else if let host, let port {
                    "nbd://\(host):\(port)/\(export ?? "")"
                } else {
                    nil
                }
            default: nil
            }
        }
    }

    /// Whether this file of a disk in QEMU is the image.
    func isMeant(by file: String) -> Bool {
        if let source = NetworkSource(file) {
            return DeviceMapper.identity(of: source.export, at: GatewayList(source.gateway)) == identity
        }
        return DeviceTable.number(ofPath: file).flatMap(table.device)?.backend.identity == identity
    }

    /// An export that QEMU uses, in QEMU's form: `nbd://HOST:PORT/EXPORT` or `nbd+unix:///EXPORT?socket=PATH`, without escapes.
    package struct NetworkSource: Hashable {
        package let gateway: GatewayAddress
        package let export: String

        package init?(_ text: String) {
            let address: String
            if text.hasPrefix("nbd+unix:///"), let mark = text.ranges(of: "?socket=").last {
                address = String(text[mark.upperBound...])
                export = String(text[..<mark.lowerBound].dropFirst("nbd+unix:///".count))
            } else if text.hasPrefix("nbd://") {
                let parts = text.dropFirst("nbd://".count).split(
                    atByte: "/", maxSplits: 1, omittingEmptySubsequences: false)
                address = parts[0]
                export = parts.count == 2 ? parts[1] : ""
            } else {
                return nil
            }
            guard let gateway = GatewayAddress(address) else { return nil }
            self.gateway = gateway
        }
    }
}
