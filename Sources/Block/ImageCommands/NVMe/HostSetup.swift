import Authentication
import CSupport
import ClusterMap
import RBD
import Reports
import Wire

/// The shell commands with which a Linux host connects to its disks. They can be run more than once.
struct HostSetup: ReadableReport {
    struct Disk: Codable {
        var image: Name
        var attachment: UInt64
        var readOnly: Bool
        var subsystem: String
        var uuid: String
        var device: String
        /// The only host id that is admitted.
        var hostId: String?
    }

    var host: String
    /// The TLS key, in NVMe's interchange format.
    var key: String?
    var gateways: [String]
    var disks: [Disk]
    /// The commands that load the driver and the key.
    var prepareCommands = ["modprobe nvme-tcp"]
    var connectCommands: [String]
    /// The commands that make the host connect at each boot, and add missing paths later.
    var persistCommands: [String]
    /// The commands that fail unless all is connected. Those that connect also fail for paths that exist already.
    var checkCommands: [String]

    private static let connected = "cat /sys/class/nvme/*/subsysnqn 2>/dev/null"
    private static let scriptDirectory = "/etc/nvme/nacre"
    private static let discovery = "nqn.2014-08.org.nvmexpress.discovery"
    private static let (keyFile, discoveryFile) = ("/etc/nvme/tls-keys", "/etc/nvme/discovery.conf")

    init(host: String, cluster: UniqueID, key: Bytes?, gateways: [Endpoint], disks attached: [AttachedDisk]) {
        (self.host, self.key, self.gateways) = (host, key.map(Self.interchangeFormat), gateways.map(\.description))
        disks = attached.map {
            Disk(
                image: Name("\($0.spec)"), attachment: $0.attachment.number, readOnly: $0.attachment.isReadOnly,
                subsystem: $0.record.subsystem, uuid: $0.record.uuid,
                device: "/dev/disk/by-id/nvme-uuid.\($0.record.uuid)", hostId: $0.attachment.options.hostID?.description
            )
        }.sorted { $0.image < $1.image }
        let targets = gateways.map { "--transport=tcp --traddr=\($0.host) --trsvcid=\($0.port)" }
        // By default, Linux tries to reconnect every ten seconds, and gives up after ten minutes.
        let options = "--ctrl-loss-tmo=-1 --reconnect-delay=2" + (key == nil ? "" : " --tls")
        connectCommands = disks.flatMap { disk in
            targets.map {
                "nvme connect \($0) --nqn=\(disk.subsystem) --hostnqn=\(host)\(disk.hostId.map { " --hostid=\($0)" } ?? "") \(options)"
            }
        }
        // The key for discovery has one name for all clusters, so it may be another cluster's after a reboot.
        let scripts =
            key == nil
            ? []
            : disks.enumerated().map { [connectCommands] index, disk in
                Self.script(for: disk, Array(connectCommands[index * targets.count..<(index + 1) * targets.count]))
            }
        persistCommands =
            scripts + Self.persistence(of: targets.map { "\($0) \(options)" }, host: host, cluster: cluster)
        checkCommands = disks.map {
            "[ $(\(Self.connected) | grep -cxF \($0.subsystem)) -ge \(targets.count) ] || "
                + Self.failure("\($0.subsystem) lacks paths: see dmesg and the logs of the gateways")
        }
        prepareCommands += Set(disks.compactMap(\.hostId)).sorted().map(Self.check(ofHostID:))
        if let key = self.key {
            prepareCommands += [
                "command -v keyctl >/dev/null && systemctl enable --now tlshd || "
                    + Self.failure("TLS needs the packages ktls-utils and keyutils"),
                installation(of: key),
            ]
            // Existing connections do not show that a new key works.
            checkCommands.append(
                targets.map { "nvme discover \($0) --hostnqn=\(host) --tls >/dev/null || " }.joined()
                    + Self.failure("no gateway accepts the key: see journalctl -u tlshd"))
        }
        prepareCommands += disks.map(Self.disconnectionOfEarlierAttachments)
    }

    /// Stores the commands with which the service connects a disk by its own key.
    private static func script(for disk: Disk, _ commands: [String]) -> String {
        let start = "mkdir -p \(scriptDirectory); cat >\(scriptDirectory)/\(disk.uuid) <<'END'"
        let check = "[ $(\(connected) | grep -cxF \(disk.subsystem)) -ge \(commands.count) ] && exit"
        return ([start, check] + commands + ["END"]).joined(separator: "\n")
    }

    private static func failure(_ message: String) -> String { "{ echo '\(message)' >&2; exit 1; }" }

    /// The service takes the id from this file. So a copy of the machine that gets a new one there stays out.
    private static func check(ofHostID id: String) -> String {
        "grep -qisF \(id) /etc/nvme/hostid || "
            + failure("the disks are bound to the host id \(id), which is not in /etc/nvme/hostid")
    }

    /// Linux ignores a namespace while another subsystem has its UUID.
    private static func disconnectionOfEarlierAttachments(of disk: Disk) -> String {
        """
        for old in $(\(connected) | grep -F \(disk.uuid) | grep -vxF \(disk.subsystem)); do
          nvme disconnect --nqn=$old; nvme disconnect --nqn=\(disk.subsystem)
        done
        """
    }

    /// The service of nvme-cli tries only once, but a host may boot before the gateways. nvme-cli ignores `--hostnqn`
    /// in its file. udev loads the stored keys when the driver is loaded.
    private static func persistence(of gateways: [String], host: String, cluster: UniqueID) -> [String] {
        let (begin, end) = ("# Nacre \(cluster)", "# End of Nacre")
        return [
            "mkdir -p \(scriptDirectory); touch \(discoveryFile); sed -i '/^\(begin)/,/^\(end)/d' \(discoveryFile)",
            (["cat >>\(discoveryFile) <<END", begin] + gateways + [end, "END"]).joined(separator: "\n"),
            // After a discovery event, nvme-cli connects new disks by itself, with Linux's timeouts.
            """
            cat >\(scriptDirectory)/timeouts <<'END'
            for path in /sys/class/nvme/*; do
              grep -qsx 'Nacre *' $path/model && grep -qsx 600 $path/ctrl_loss_tmo || continue
              echo 2 >$path/reconnect_delay; echo -1 >$path/ctrl_loss_tmo
            done
            END
            """,
            """
            cat >/etc/systemd/system/nvme-nacre.service <<END
            [Unit]
            Description=Connect missing NVMe disks and paths
            Wants=network-online.target
            After=network-online.target tlshd.service
            [Service]
            ExecStartPre=modprobe nvme-tcp
            ExecStartPre=-udevadm settle --timeout=10
            ExecStartPre=-find \(scriptDirectory) -type f -exec sh {} ";"
            ExecStart=nvme connect-all --hostnqn=\(host)
            Restart=always
            RestartSec=30
            [Install]
            WantedBy=multi-user.target
            END
            """,
            // Between two runs of the service, systemd 252 would wait for the next one.
            "systemctl enable --now --no-block nvme-nacre",
        ]
    }

    /// The host derives a key for each subsystem. The kernel takes any key that it finds, so older ones must go.
    /// They go last, because a path that reconnects without any key may be given up.
    private func installation(of key: String) -> String {
        """
        for nqn in \(([Self.discovery] + disks.map(\.subsystem)).joined(separator: " ")); do
          name="NVMe1R01 \(host) $nqn "
          (umask 077; touch \(Self.keyFile)); sed -i "/^$name/d" \(Self.keyFile)
          new=$(nvme check-tls-key --insert --identity=1 --hostnqn=\(host) --subsysnqn=$nqn --keyfile=\(Self.keyFile) --keydata=\(key))
          grep -F "$name" /proc/keys | grep -v "^${new##* }" | while read -r id _; do keyctl unlink "0x$id" %:.nvme || true; done
        done
        """
    }

    private static func interchangeFormat(_ key: Bytes) -> String {
        let checksum = key.withUnsafeBytes { nacre_crc32(0, $0.baseAddress, $0.count) }
        return "NVMeTLSkey-1:01:\(Base64.encode(Bytes(key.array + Bytes.encoding { $0.writeU32(checksum) }.array))):"
    }

    var text: String {
        let names = disks.map {
            "# \(Text.clean($0.image.text)) (attachment \($0.attachment)\($0.readOnly ? ", read-only" : "")): \($0.device)"
        }
        let title = "# Run this as root on the host." + (key == nil ? "" : " It contains the host's secret key.")
        let parts = [
            names, [title, "(", "set -e"], prepareCommands, ["set +e"], connectCommands,
            ["set -e", "# To connect at each boot:"],
            persistCommands, checkCommands, [")"],
        ]
        return parts.joined().map { $0 + "\n" }.joined()
    }
}
