import Authentication
import CSupport
import ClusterMap
import RBD
import Reports
import Wire

/// The shell commands with which a Linux host connects to its disks. They can be run more than once.
struct HostSetup: ReadableReport {
    struct Disk: Codable {
        var image: String
        var attachment: UInt64
        var readOnly: Bool
        var subsystem: String
        var uuid: String
        var device: String
    }

    var host: String
    /// The TLS key, in NVMe's interchange format.
    var key: String?
    var gateways: [String]
    var disks: [Disk]
    /// The commands that load the driver and the key.
    var prepare = ["modprobe nvme-tcp"]
    var connect: [String]
    /// The commands that make the host connect at each boot.
    var persist: [String]

    private static let discovery = "nqn.2014-08.org.nvmexpress.discovery"
    private static let (keyFile, discoveryFile) = ("/etc/nvme/tls-keys", "/etc/nvme/discovery.conf")

    init(host: String, key: Bytes?, gateways: [Endpoint], disks attached: [AttachedDisk]) {
        (self.host, self.key, self.gateways) = (host, key.map(Self.interchangeFormat), gateways.map(\.description))
        disks = attached.map {
            Disk(
                image: "\($0.spec)", attachment: $0.attachment.number, readOnly: $0.attachment.isReadOnly,
                subsystem: $0.record.subsystem, uuid: $0.record.uuid,
                device: "/dev/disk/by-id/nvme-uuid.\($0.record.uuid)")
        }.sorted { $0.image < $1.image }
        let targets = gateways.map { "--transport=tcp --traddr=\($0.host) --trsvcid=\($0.port)" }
        // By default, Linux tries to reconnect every ten seconds, and gives up after ten minutes.
        let options = "--ctrl-loss-tmo=-1 --reconnect-delay=2" + (key == nil ? "" : " --tls")
        connect = disks.flatMap { disk in
            targets.map { "nvme connect \($0) --nqn=\(disk.subsystem) --hostnqn=\(host) \(options)" }
        }
        // nvme-cli ignores --hostnqn in this file. udev loads the stored keys when the driver is loaded.
        let file = Self.discoveryFile
        persist =
            targets.map { "sed -i '/^\($0) /d' \(file); echo '\($0) \(options)' >>\(file)" } + [
                "grep -qxF \(host) /etc/nvme/hostnqn || echo 'to connect at boot, put this NQN into /etc/nvme/hostnqn' >&2",
                "echo nvme-tcp >/etc/modules-load.d/nvme-tcp.conf", "systemctl enable nvmf-autoconnect",
            ]
        if let key = self.key { prepare += ["systemctl enable --now tlshd", installation(of: key)] }
    }

    /// The host derives a key for each subsystem. The kernel takes any key that it finds, so older ones must go.
    private func installation(of key: String) -> String {
        """
        for nqn in \(([Self.discovery] + disks.map(\.subsystem)).joined(separator: " ")); do
          name="NVMe1R01 \(host) $nqn "
          grep -F "$name" /proc/keys | while read -r id _; do keyctl unlink "0x$id" %:.nvme; done
          (umask 077; touch \(Self.keyFile)); sed -i "/^$name/d" \(Self.keyFile)
          nvme check-tls-key --insert --identity=1 --hostnqn=\(host) --subsysnqn=$nqn --keyfile=\(Self.keyFile) --keydata=\(key)
        done
        """
    }

    private static func interchangeFormat(_ key: Bytes) -> String {
        let checksum = key.withUnsafeBytes { nacre_crc32(0, $0.baseAddress, $0.count) }
        return "NVMeTLSkey-1:01:\(Base64.encode(Bytes(key.array + Bytes.encoding { $0.writeU32(checksum) }.array))):"
    }

    var text: String {
        let names = disks.map {
            "# \(Text.clean($0.image)) (attachment \($0.attachment)\($0.readOnly ? ", read-only" : "")): \($0.device)"
        }
        let title = "# Run this as root on the host." + (key == nil ? "" : " It contains the host's secret key.")
        return [names, [title], prepare, connect, ["# To connect at each boot:"], persist].joined().map { $0 + "\n" }
            .joined()
    }
}
