import CommandSupport
import DashboardViews
import MonitorCommands
import MonitorModel
import RBD
import Viewers
import Wire

extension Route {
    /// The routes that show the cluster.
    static let views = clusterViews + imageViews

    private static let clusterViews: [Route] = [
        .get("/api/overview", "Show health, hosts, disks and pools") { try await Overview(for: $0.viewer()) },
        .get("/api/history", "Show the load and the used space over time", [.range]) { call -> UsageHistory.Series in
            try await call.viewer().monitors.report(
                UsageHistory.Series.command, ["range": call.arguments["range"] ?? "hour"])
        },
        .get("/api/host", "Show a host", [.host.named("name")]) {
            try await HostView($0.arguments.required("name"), for: $0.viewer())
        },
        .get("/api/osd", "Show an OSD and its disk", [.osd]) {
            try await OSDView($0.arguments.integer("id") ?? 0, for: $0.viewer())
        },
        .get("/api/pool", "Show a pool and its trash", [.pool.named("name")]) {
            try await PoolView(Name($0.arguments.required("name")), for: $0.viewer())
        },
        .get("/api/pool/space", "Show what fills a pool", [.pool.named("name"), .measure]) {
            call -> Measured<PoolSpace> in
            let (name, viewer) = (Name(call.arguments.required("name")), try await call.viewer())
            try await PoolSpace.requireVisible(name, for: viewer)
            return try await call.measured("pool \(name)") { try await PoolSpace(name, for: viewer) }
        },
        .get("/api/pools/deleted", "List the deleted pools that can be brought back") {
            try await DeletedPools(for: $0.viewer())
        },
        .get("/api/gateways", "List the gateways, also those that are down") {
            try await GatewaysView(for: $0.viewer())
        },
        .get("/api/s3", "Show the gateways, users and buckets of S3") { try await S3View(for: $0.viewer()) },
        .get("/api/files", "Show the file systems") { try await FileSystemOverview(for: $0.viewer()) },
        .get("/api/log", "Show the cluster's log", [.channel, .level, .filter, .limit(upTo: LogView.lineLimit)]) {
            let arguments = $0.arguments, channel = arguments["channel"]
            return try await LogView(
                channel: channel == "all" ? nil : channel, level: arguments["level"] ?? "info",
                filter: arguments["filter"] ?? "", limit: arguments.limit, for: $0.viewer())
        },
    ]

    private static let imageViews: [Route] = [
        .get(
            "/api/images", "List images", [.pool.optional, .filter, .sort, .offset, .limit(upTo: ImagesView.rowLimit)]
        ) {
            let arguments = $0.arguments, order = ImageOrder.allCases.first { "\($0)" == arguments["sort"] }
            return try await ImagesView(
                pool: arguments.optionalName("pool"), filter: arguments["filter"] ?? "", order: order ?? .name,
                offset: arguments.offset, limit: arguments.limit, for: $0.viewer())
        },
        .get("/api/image", "Show an image", [.image.named("name")]) {
            try await ImageView(ImageSpec(parsing: $0.arguments.required("name")), for: $0.viewer())
        },
        .get("/api/image/space", "Show the space of an image and its snapshots", [.image.named("name"), .measure]) {
            call -> Measured<ImageSpace> in
            let meter = try await ImageSpace.Meter(
                ImageSpec(parsing: call.arguments.required("name")), for: call.viewer())
            return try await call.measured(meter.subject, meter.measure)
        },
        .get("/api/image/history", "Show the load of an image over time", [.image.named("name"), .shortRange]) { call in
            try await ImageLoadHistory.Series(
                of: ImageSpec(parsing: call.arguments.required("name")), forDay: call.arguments["range"] == "day",
                for: call.viewer())
        },
        .get("/api/schedules", "Show schedules and backup targets", [.pool.optional]) {
            try await SchedulesView(pool: $0.arguments.optionalName("pool"), for: $0.viewer())
        },
        .get("/api/backups", "List the backups at a target", [.target, .image.optional, .offset, .limit(upTo: 1000)]) {
            try await BackupsView(
                target: $0.arguments.required("target"), image: $0.arguments.optionalName("image"),
                offset: $0.arguments.offset,
                limit: $0.arguments.limit,
                for: $0.viewer())
        },
        .get("/api/mirror", "Show mirrored images and their lag") { try await MirrorView(for: $0.viewer()) },
    ]
}

extension Parameter {
    fileprivate static let range = choice("range", "Range", UsageHistory.Range.allCases.map(\.rawValue))
    fileprivate static let shortRange = choice("range", "Range", ["hour", "day"])
    fileprivate static let measure = Parameter(
        "measure", "Measure", .choice(["rarely", "now"]), help: "Default: rarely, which gives an earlier result."
    ).optional
    fileprivate static let channel = choice("channel", "Channel", ["all", "cluster", "audit"])
    fileprivate static let level = choice("level", "Lowest level", ["info", "warn", "error"])
    fileprivate static let sort = choice("sort", "Order", ImageOrder.allCases.reversed().map { "\($0)" })
    fileprivate static let filter = Parameter("filter", "Filter", .text(.any), help: "Only rows with this text.")
        .optional
    fileprivate static let offset = Parameter("offset", "Rows to skip", .integer(0...Int(Int32.max))).optional

    fileprivate static func limit(upTo most: Int) -> Parameter {
        Parameter("limit", "Rows", .integer(1...most), help: "Default: \(Arguments.defaultLimit).").optional
    }

    private static func choice(_ name: String, _ title: String, _ words: [String]) -> Parameter {
        Parameter(name, title, .choice(words), help: "Default: \(words[0]).").optional
    }
}

extension Call {
    fileprivate func measured<Value>(_ subject: String, _ measure: @escaping @Sendable () async throws -> Value)
        async throws
        -> Measured<Value>
    {
        try await site.measurements.result(of: subject, for: session.key, isDue: arguments["measure"] == "now", measure)
    }
}

extension Arguments {
    fileprivate static let defaultLimit = 100
    fileprivate var offset: Int { integer("offset") ?? 0 }
    fileprivate var limit: Int { integer("limit") ?? Self.defaultLimit }
    fileprivate func optionalName(_ parameter: String) -> Name? { self[parameter].map { Name($0) } }
}
