import Authentication
import Wire

extension SignatureV4 {
    /// The signature of a request. `content` is the declared payload hash.
    package func signature(of request: S3Request, _ address: Address, names: [String], content: String) -> String {
        signature(
            method: request.method, path: address.path, query: address.query, names: names, content: content,
            values: request.fields.values)
    }
}

extension String {
    /// Compares in constant time: the duration depends only on the lengths.
    func isSameSecret(as other: String) -> Bool { Bytes(self).isSameSecret(as: Bytes(other)) }
}
