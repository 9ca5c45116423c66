import Authentication
import S3Format
import SecureTransport
import Wire

/// Uploads from HTML forms. The fields become the headers of a PUT.
extension S3Service {
    private static let signatureFields = ["x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature"]

    func handle(
        form request: S3Request, _ address: Address, _ body: any ContentSource, to bucket: Name,
        _ record: inout RequestRecord
    ) async throws(S3Error) -> S3Response {
        record.operation = "PostObject"
        if let parameter = address.query.first { throw .notImplemented("A form with ?\(parameter.name)") }
        let form = try FormReader(body, contentType: request.fields["content-type"] ?? "")
        var (fields, fileName) = try await form.fields()
        guard let key = fields["key"].map({ Name($0.replacing("${filename}", with: fileName)) }), !key.isEmpty else {
            throw S3Error(.invalidArgument, "The form needs the field 'key' before its file")
        }
        try key.checkKey()
        guard Name(fields["bucket"] ?? bucket.text) == bucket else {
            throw S3Error(.accessDenied, "The form is for another bucket")
        }
        (fields["key"], fields["bucket"]) = (key.text, bucket.text)
        let caller = try await authenticate(fields, form)
        record.user = caller.user

        var put = S3Request(method: "PUT", target: request.target, fields: try Self.headers(from: fields))
        let options = try RequestOptions(put.fields, from: record.origin, at: store.clock.now())
        put.fields = put.fields.removing(where: S3Operation.isDefaultHeader)
        let (resource, plain) = (Resource(bucket, key), Address(path: address.path))
        let operation = try S3Operation.find(put, plain, on: resource)
        guard case .onObject(.put, _) = operation.kind else { throw .notImplemented("A form that copies") }
        let call = S3Call(
            store: store, request: put, address: plain, options: options, origin: record.origin, caller: caller,
            body: try RequestBody(form, of: put, .whole(nil), nil))
        record.body = call.body
        let response = try await call.handle(operation, on: resource)
        let path = (address.path == "/" ? "/" : "/\(bucket)/") + key.text
        let location =
            "\(record.origin.scheme)://\(request.fields["host"] ?? "")" + PercentCoding.encode(path, keepsSlashes: true)
        return Self.successResponse(response, fields, location: location)
    }

    /// Verifies the signature, and the fields against the policy that it signs.
    private func authenticate(_ fields: [String: String], _ form: FormReader) async throws(S3Error) -> Caller {
        let names = ["policy", "signature", "awsaccesskeyid", "x-amz-signature", "x-amz-credential"]
        guard names.contains(where: { fields[$0] != nil }) else { return try await anonymousCaller() }
        let (text, key): (String, KeyRecord)
        if let policy = fields["policy"], let credential = fields["x-amz-credential"],
            let stated = fields["x-amz-signature"],
            fields["x-amz-algorithm"] == SignatureV4.algorithm
        {
            let (accessKey, scope) = try RequestSignature.parseCredential(credential, .invalidArgument)
            (text, key) = (policy, try await self.requireKeyRecord(accessKey))
            let signer = SignatureV4(secret: key.secret, date: "", scope: scope)
            guard signer.signature(ofPolicy: policy).isSameSecret(as: stated) else { throw Self.wrongSignature }
        } else if let policy = fields["policy"], let accessKey = fields["awsaccesskeyid"],
            let stated = fields["signature"]
        {
            (text, key) = (policy, try await self.requireKeyRecord(accessKey))
            let expected = Base64.encode(Digest.hmac(Bytes(policy), key: Bytes(key.secret), .sha1))
            guard expected.isSameSecret(as: stated) else { throw Self.wrongSignature }
        } else {
            throw S3Error(
                .invalidArgument, "A signed form needs policy, \(Self.signatureFields.joined(separator: ", "))")
        }
        let policy = try FormPolicy(Base64.decode(text.filter { !$0.isWhitespace }) ?? .empty)
        try policy.check(fields, at: store.clock.now())
        form.sizes = policy.sizes
        return Caller(key)
    }

    private static func headers(from fields: [String: String]) throws(S3Error) -> HeaderFields {
        var headers = HeaderFields()
        headers.add("transfer-encoding", "chunked")
        for (name, value) in fields.sorted(by: { $0.key < $1.key }) {
            if name == "tagging" {
                let tags = try TagSet.parseTags(
                    in: try XMLElement(strictDocument: Bytes(value)), atMost: TagSet.maxPerObject)
                headers.add("x-amz-tagging", TagSet.header(of: tags))
                continue
            }
            let isHeader = name.hasPrefix("x-amz-") || name == "content-md5" || S3Call.storedHeaders.contains(name)
            guard name == "acl" || isHeader && !signatureFields.contains(name) else { continue }
            guard !value.utf8.contains(where: HeaderText.isControl) else {
                throw S3Error(.invalidArgument, "The field '\(name)' becomes a header, and cannot have line breaks")
            }
            headers.add(name == "acl" ? "x-amz-acl" : name, value)
        }
        return headers
    }

    /// The response that the form asks for.
    private static func successResponse(_ put: S3Response, _ fields: [String: String], location: String) -> S3Response {
        let (bucket, key) = (fields["bucket"] ?? "", fields["key"] ?? "")
        let tag = put.fields.first { $0.name == "ETag" }?.value ?? ""
        if let url = fields["success_action_redirect"] ?? fields["redirect"],
            url.hasPrefix("http://") || url.hasPrefix("https://")
        {
            let query = [("bucket", bucket), ("key", key), ("etag", tag)].map { "\($0)=\(PercentCoding.encode($1))" }
            let base = url.prefix { $0 != "#" }
            let target = base + (base.contains("?") ? "&" : "?") + query.joined(separator: "&") + url[base.endIndex...]
            return S3Response(303, put.fields + [("Location", String(target))])
        }
        let headers = put.fields + [("Location", location)]
        guard fields["success_action_status"] == "201" else {
            return S3Response(fields["success_action_status"] == "200" ? 200 : 204, headers)
        }
        let document = XMLDocument("PostResponse", hasNamespace: false) { xml in
            xml.add("Location", location)
            xml.add("Bucket", bucket)
            xml.add("Key", PercentCoding.encodeForXML(key))
            xml.add("ETag", tag)
        }
        return S3Response(document, status: 201).adding(headers)
    }
}
