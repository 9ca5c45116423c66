import ClusterMap
import S3Format
import Synchronization
import Wire

/// Handles requests of S3 and Swift, independently of the transport.
public final class S3Service: Sendable {
    public struct Options: Sendable {
        /// Domains for virtual-hosted bucket names, as in `mails.s3.example.com`.
        public var domains: [String] = []
        /// The proxies whose `X-Forwarded-For` and `X-Forwarded-Proto` are believed.
        package var proxies: [IPNetwork] = []
        /// Gets one line for each request.
        package var accessLog: (@Sendable (String) -> Void)?

        public init() {}
    }

    let store: S3Store
    let statistics = RequestStatistics()
    private let options: Options
    /// The prefix of request IDs, and the next request number.
    private let requestIDPrefix: String
    private let nextRequest = Atomic<UInt64>(1)

    public init(_ store: S3Store, _ options: Options = Options()) {
        (self.store, self.options) = (store, options)
        requestIDPrefix = String(store.clock.now().milliseconds, radix: 16, uppercase: true)
    }

    /// The names of S3's operations in metrics and in the access log.
    package static var operationNames: [String] { S3Operation.table.map(\.name) }

    /// The current time in header format.
    public var dateHeader: String { store.clock.now().header }
    /// The memory of all requests and connections.
    package var memory: MemoryBudget { store.memory }

    /// Reports an internal error to the cluster's health. Other errors are ignored.
    package func reportFailure(_ error: S3Error) {
        if error.code == .internalError { store.services.reportFailure(error.description) }
    }

    /// Handles a request. `body` is read only when and as far as needed, so the client may hold it back until then.
    public func handle(_ request: S3Request, _ body: any ContentSource) async -> S3Response {
        let number = nextRequest.add(1, ordering: .relaxed).oldValue
        let (began, request) = (ContinuousClock.now, request.inOriginForm)
        var record = RequestRecord(
            id: "\(requestIDPrefix)-\(String(number, radix: 16, uppercase: true))", request,
            origin: RequestOrigin(request, proxies: options.proxies))
        var response: S3Response
        do throws(S3Error) {
            response = try await route(request, body, &record)
        } catch {
            if error.code == .internalError { store.report("\(request.method) \(record.path): \(error)") }
            reportFailure(error)
            let isHead = request.method == "HEAD"
            response =
                record.isSwift
                ? S3Response(swift: error, isHead: isHead, isAnonymous: record.user == nil)
                : S3Response(error, resource: String(record.path), requestID: record.id, isHead: isHead)
        }
        if request.method != "OPTIONS", request.fields["origin"] != nil {
            response.fields += await corsFields(for: request, in: record.bucket) ?? []
            response.fields.append(("Vary", "Origin"))
        }
        for name in record.isSwift ? ["X-Trans-Id", "X-Openstack-Request-Id"] : ["x-amz-request-id"] {
            response.fields.append((name, record.id))
        }
        response.fields = HeaderText.sanitize(response.fields)
        let time = began.duration(to: .now)
        statistics.add(record, response, time)
        options.accessLog?(record.line(response, time, at: store.clock.now()))
        return response
    }

    private func route(
        _ request: S3Request, _ body: any ContentSource, _ record: inout RequestRecord
    ) async throws(S3Error) -> S3Response {
        let address = try Address(request.target)
        let bucketOfHost = bucket(ofHost: request.fields["host"])
        // A signed request is always for S3, because a bucket may be named `swift` or `auth`.
        if bucketOfHost == nil, !request.isSigned(address) {
            if Self.isHealthCheck(request, address) {
                record.operation = "HealthCheck"
                return try await handleHealthCheck(request, address)
            }
            if let path = SwiftPath(request) {
                return try await handle(swift: request, address, path, body, &record)
            }
        }
        let resource = Resource(path: address.path, bucketOfHost: bucketOfHost)
        record.bucket = resource.bucket
        try resource.key?.checkKey()
        if request.method == "OPTIONS" { return try await handlePreflight(request, &record) }
        if request.method == "POST", resource.key == nil, let bucket = resource.bucket, !address.has("delete"),
            request.fields["content-type"]?.lowercased().hasPrefix("multipart/form-data") == true
        {
            return try await handle(form: request, address, body, to: bucket, &record)
        }
        let (caller, signatures) = try await authenticate(request, address, bucketOfHost)
        record.user = caller.user
        var request = request
        let stated = try request.fields(with: address)
        request.fields = stated.removing(where: S3Operation.isDefaultHeader)
        let operation = try S3Operation.find(request, address, on: resource)
        record.operation = operation.name
        var options = try RequestOptions(stated, from: record.origin, at: store.clock.now())
        try options.read(address, for: operation.kind)
        // The checksum in CompleteMultipartUpload covers the object, not the request body.
        let hasChecksum = if case .onObject(.completeUpload, _) = operation.kind { false } else { true }
        let format = try RequestBody.Format(request.fields["x-amz-content-sha256"])
        let call = S3Call(
            store: store, request: request, address: address, options: options, origin: record.origin, caller: caller,
            body: try RequestBody(body, of: request, format, signatures, hasChecksum: hasChecksum))
        record.body = call.body
        return try await call.handle(operation, on: resource)
    }

    /// The bucket in a virtual-hosted host name.
    private func bucket(ofHost host: String?) -> Name? {
        guard let host = host?.lowercased(), !options.domains.isEmpty else { return nil }
        let name = host.hasPrefix("[") ? host : String(host.prefix { $0 != ":" })
        for domain in options.domains where name.hasSuffix("." + domain.lowercased()) {
            return Name(String(name.dropLast(domain.count + 1)))
        }
        return nil
    }

    // MARK: CORS

    /// Nil unless a rule of the bucket allows the request.
    private func corsFields(for request: S3Request, in bucket: Name?) async -> ResponseFields? {
        guard let bucket, let origin = request.fields["origin"] else { return nil }
        return try? await store.catalog.bucket(bucket).settings.cors?.fields(
            origin: origin, method: request.fields["access-control-request-method"] ?? request.method,
            headers: request.fields["access-control-request-headers"])
    }

    /// Answers a browser that asks whether it may send a request. It has no credentials yet.
    func handlePreflight(_ request: S3Request, _ record: inout RequestRecord) async throws(S3Error) -> S3Response {
        record.operation = "Preflight"
        guard request.fields["origin"] != nil, request.fields["access-control-request-method"] != nil else {
            throw S3Error(.badRequest, "OPTIONS needs the headers Origin and Access-Control-Request-Method")
        }
        guard let fields = await corsFields(for: request, in: record.bucket) else {
            throw S3Error(.accessForbidden, "No CORS rule of the bucket allows this origin, method and headers")
        }
        return S3Response(
            200, fields + [("Vary", "Origin, Access-Control-Request-Headers, Access-Control-Request-Method")])
    }

    // MARK: Health

    /// Whether this is a health check that load balancers send to Ceph's RGW.
    private static func isHealthCheck(_ request: S3Request, _ address: Address) -> Bool {
        ["GET", "HEAD"].contains(request.method) && ["/", "/swift/healthcheck"].contains(address.path)

    }

    private func handleHealthCheck(_ request: S3Request, _ address: Address) async throws(S3Error) -> S3Response {
        guard await store.health.isReachable() else {
            throw S3Error(.serviceUnavailable, "The cluster does not answer.")
        }
        guard store.health.faults.isEmpty else {
            throw S3Error(.serviceUnavailable, "The gateway cannot serve correctly: see `nacre health detail`.")
        }
        guard request.method == "GET", address.path == "/" else { return S3Response() }
        return S3Response(
            XMLDocument("ListAllMyBucketsResult") { xml in
                xml.add(Owner(user: "anonymous", displayName: ""))
                xml.add("Buckets") { _ in }
            })
    }
}
