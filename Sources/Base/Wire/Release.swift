import CSupport

/// The name and version that this program reports to users and to other programs in the cluster.
public enum Release {
    /// The number of the release. The second part rises with each `FormatLevel`.
    public static let number = "0.\(FormatLevel.newest)"
    /// The time and the commit of the source, which tell packages of one release apart. Empty for a program that
    /// `tools/package` has not packaged.
    public static let build = String(cString: nacre_build())
    /// Name and version, such as `nacre 0.3` or `nacre 0.3+20261222173000+a442c706`. The package has the same version.
    public static let name = "nacre \(number)" + (build.isEmpty ? "" : "+\(build)")
}
