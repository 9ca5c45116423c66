import S3Format
import Wire

/// ACLs. The owner of a bucket has full control of all its objects. A canned ACL can open the whole bucket to others.
extension S3Call {
    private struct Grant: Hashable {
        var group: String
        var permission: String
    }

    private static let groups = "http://acs.amazonaws.com/groups/global/"

    private static func grants(of acl: BucketACL?) -> [Grant] {
        switch acl {
        case nil: []
        case .publicRead, .publicObjects: [Grant(group: groups + "AllUsers", permission: "READ")]
        case .publicReadWrite: ["READ", "WRITE"].map { Grant(group: groups + "AllUsers", permission: $0) }
        case .authenticatedRead: [Grant(group: groups + "AuthenticatedUsers", permission: "READ")]
        }
    }

    private static let unsupportedGrantError = S3Error(
        .notImplemented, "An ACL can only open a whole bucket to everybody: give other rights with a bucket policy")

    /// The canned ACL in the headers; nil for a private one.
    func cannedACL() throws(S3Error) -> BucketACL? {
        guard let text = options.acl, !S3Operation.isDefaultHeader("x-amz-acl", text) else { return nil }
        if let acl = BucketACL(rawValue: text), acl != .publicObjects { return acl }
        if ["aws-exec-read", "log-delivery-write"].contains(text) { throw Self.unsupportedGrantError }
        throw S3Error(.invalidArgument, "x-amz-acl '\(text)' is not a canned ACL: use 'private'")
    }

    /// The requested canned ACL, from the headers or from an equivalent ACL document.
    private func requestedACL(in bucket: S3Bucket) async throws(S3Error) -> BucketACL? {
        let (canned, document) = (try cannedACL(), try await body.document(within: store.memory))
        guard !document.isEmpty else { return canned }
        let (policy, owner) = (try XMLElement(document: document), bucket.record.owner.text)
        guard policy.name == "AccessControlPolicy", let all = policy["AccessControlList"]?.all("Grant") else {
            throw .malformed
        }
        let others = all.filter { $0["Grantee"]?["ID"]?.text != owner }
        let stated = Set(
            others.map {
                Grant(group: $0["Grantee"]?.trimmedText("URI") ?? "", permission: $0.trimmedText("Permission") ?? "")
            })
        let candidates: [BucketACL?] = [nil, .publicRead, .publicReadWrite, .authenticatedRead]
        guard policy["Owner"]?["ID"]?.text ?? owner == owner,
            all.contains(where: { $0.trimmedText("Permission") == "FULL_CONTROL" }),
            let acl = candidates.first(where: { Set(Self.grants(of: $0)) == stated }), canned ?? acl == acl
        else { throw Self.unsupportedGrantError }
        return acl
    }

    /// Objects have no ACL of their own. An ACL for one is accepted only if the bucket already grants the same access.
    func validateObjectACL(_ acl: BucketACL?, of key: Name, in bucket: S3Bucket) async throws(S3Error) {
        guard let acl else { return }
        guard !bucket.settings.publicAccessBlock.blocksPublicACLs else { throw .denied }
        let anybody = Caller(user: acl == .authenticatedRead ? "" : nil)
        let allowsAnonymous = await store.allowsAnonymous
        let actions: [S3Action] = acl == .publicReadWrite ? [.getObject, .putObject] : [.getObject]
        guard acl == .authenticatedRead || allowsAnonymous,
            actions.allSatisfy({ isAllowed(Access($0, key), in: bucket, by: anybody) })
        else {
            throw S3Error(
                .notImplemented,
                "Objects have no ACL of their own: make the bucket '\(acl.rawValue)', or give it a policy for this prefix"
            )
        }
    }

    func setObjectACL(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let (object, acl) = (try await readAuthorizedObject(access, in: bucket), try await requestedACL(in: bucket))
        try await validateObjectACL(acl, of: access.key ?? "", in: bucket)
        guard
            acl != nil
                || !isAllowed(access.with(.getObject), in: bucket, tags: object.details.tags, by: Caller(user: ""))
        else {
            throw S3Error(
                .notImplemented, "Objects have no ACL of their own, and the bucket opens this one to everybody")
        }
        return S3Response()
    }

    func setACL(of bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let acl = try await requestedACL(in: bucket)
        try await configure(bucket) { $1[.acl] = acl.map { Bytes($0.rawValue) } }
        return S3Response()
    }

    func showACL(of bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let owner = try await owner(of: bucket)
        func type(_ name: String) -> String {
            " xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"\(name)\""
        }
        return S3Response(
            XMLDocument("AccessControlPolicy") { xml in
                xml.add(owner)
                xml.add("AccessControlList") { xml in
                    for grant in Self.grants(of: bucket.settings.acl) {
                        xml.add("Grant") { xml in
                            xml.add("Grantee", attributes: type("Group")) { $0.add("URI", grant.group) }
                            xml.add("Permission", grant.permission)
                        }
                    }
                    xml.add("Grant") { xml in
                        xml.add(owner, as: "Grantee", attributes: type("CanonicalUser"))
                        xml.add("Permission", "FULL_CONTROL")
                    }
                }
            })
    }

    func owner(of bucket: S3Bucket) async throws(S3Error) -> Owner {
        Owner(
            user: bucket.record.owner, displayName: try await store.userDirectory.displayName(of: bucket.record.owner))
    }
}

/// A user, as documents show it.
struct Owner {
    var user: Name
    var displayName: String
}

extension XMLDocument {
    mutating func add(_ owner: Owner, as element: String = "Owner", attributes: String = "") {
        add(element, attributes: attributes) { xml in
            xml.add("ID", owner.user.text)
            xml.add("DisplayName", owner.displayName)
        }
    }
}
