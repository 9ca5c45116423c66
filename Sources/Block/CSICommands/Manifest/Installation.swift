import ArgumentParser
import CommandSupport
import Glibc
import Wire

/// The options of one installation of the driver, and the names that follow from them.
struct Installation: ParsableArguments {
    @Option(name: .shortAndLong, help: ArgumentHelp("The pool of the volumes.", valueName: "pool[/namespace]"))
    var pool = "rbd"

    @Option(
        name: .customLong("image"),
        help: ArgumentHelp("Nacre's container image. Default: its name in this version's archive.", valueName: "name"))
    var chosenImage: String?

    @Option(help: ArgumentHelp("Where nodes get the images of the sidecars.", valueName: "prefix"))
    var sidecarRegistry = "registry.k8s.io/sig-storage"

    @Option(
        help: ArgumentHelp("A Secret in the driver's namespace with which nodes pull the images.", valueName: "name"))
    var imagePullSecret: String?
    @Option(help: ArgumentHelp("The kubelet's directory on the nodes.", valueName: "dir"))
    var kubeletDir = "/var/lib/kubelet"

    @Option(
        help: ArgumentHelp(
            "Names the classes, the driver csi.NAME and its namespace NAME-csi. Each pool or cluster needs another one.",
            valueName: "name"))
    var instance = Self.defaultInstance

    @Flag(help: "Leave out snapshots, for a Kubernetes without the snapshot controller.")
    var noSnapshots = false

    @OptionGroup var failover: FailoverOptions

    /// A tag cannot have the plus signs of a version.
    var containerImage: String {
        chosenImage ?? "localhost/nacre:"
            + ([Release.number] + Release.build.split(separator: "+").map(String.init)).joined(separator: "-")
    }

    var driver: String { "csi.\(instance)" }
    var namespace: String { "\(instance)-csi" }
    var entity: String { "client.\(driver)" }
    var nodeSocket: String { "\(kubeletDir)/plugins/\(driver)/csi.sock" }
    var registrationSocket: String { "\(kubeletDir)/plugins_registry/\(driver).sock" }
    /// Not the usual socket, which a gateway of the host may have.
    var gatewaySocket: String { "/run/nacre/\(driver).sock" }

    static let defaultInstance = "nacre"
    private static let instanceBytes = 24
    private static let socketBytes = 107

    /// Refuses what Kubernetes would refuse only after it has created some objects. No value that passes needs
    /// escaping, in a quoted string of YAML or in a capability.
    func check() throws(CommandError) {
        try Self.require("--pool", pool, punctuation: "._-/")
        try Self.require("--image", containerImage, punctuation: "._-/:@")
        try Self.require("--sidecar-registry", sidecarRegistry, punctuation: "._-/:")
        try Self.require("--kubelet-dir", kubeletDir, punctuation: "._-/")
        if let imagePullSecret {
            try Self.require("--image-pull-secret", imagePullSecret, punctuation: ".-", limit: 253)
        }
        try Self.check(instance: instance)
        _ = try failover.seconds
        guard kubeletDir.hasPrefix("/"), !kubeletDir.split(separator: "/").contains("..") else {
            throw CommandError(errno: EINVAL, "--kubelet-dir is '\(kubeletDir)': give an absolute path without ..")
        }
        guard registrationSocket.utf8.count <= Self.socketBytes else {
            throw CommandError(
                errno: EINVAL,
                "the socket \(registrationSocket) is longer than \(Self.socketBytes) bytes: shorten --kubelet-dir or --instance"
            )
        }
    }

    static func check(instance: String) throws(CommandError) {
        try require("--instance", instance, punctuation: "-", limit: instanceBytes)
        guard instance == instance.lowercased(), instance.first?.isLetter == true, instance.last != "-" else {
            throw CommandError(
                errno: EINVAL, "--instance is '\(instance)': use lower case, begin with a letter, and do not end with -"
            )
        }
    }

    private static func require(
        _ option: String, _ value: String, punctuation: String, limit: Int = 255
    ) throws(CommandError) {
        guard (1...limit).contains(value.utf8.count),
            value.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || punctuation.contains($0)) })
        else {
            throw CommandError(
                errno: EINVAL,
                "\(option) is not valid: give 1 to \(limit) letters, digits or characters of '\(punctuation)'")
        }
        guard !value.hasSuffix("/") else {
            throw CommandError(errno: EINVAL, "\(option) is '\(value)': leave out the / at its end")
        }
    }
}
