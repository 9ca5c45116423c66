/// Whether clients of a server can or must use TLS ("The `NBD_OPT_STARTTLS` option").
package enum EncryptionPolicy: Hashable, Sendable {
    /// They cannot.
    case off
    /// They may.
    case offered
    /// Clients without TLS get no information and no service.
    case required
}
