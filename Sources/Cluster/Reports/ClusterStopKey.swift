/// Where `config-key` has the record of a cluster that is stopped as a whole.
package enum ClusterStopKey {
    package static let name = "nacre/cluster-stop"
}
