// Former names, which programs may still use.

@available(*, deprecated, renamed: "ImageQuery")
public typealias ImageQuestion = ImageQuery

@available(*, deprecated, renamed: "LayoutRequest")
public typealias LayoutWish = LayoutRequest

@available(*, deprecated, renamed: "AsyncImage")
public typealias OpenedImage = AsyncImage

@available(*, deprecated, renamed: "ImageSession")
public typealias OpenImage = ImageSession

@available(*, deprecated, renamed: "OwnershipEvent")
public typealias OwnershipNews = OwnershipEvent

@available(*, deprecated, renamed: "ExtentScan")
public typealias ImageSurvey = ExtentScan

extension ImageExtent {
    @available(*, deprecated, renamed: "matches")
    public var isSo: Bool { matches }
}

extension Image {
    @available(*, deprecated, renamed: "withPriorWait(limits:gateway:_:)")
    public func late(byLimits limits: UInt64 = 0, gateway: UInt64 = 0, _ body: () -> Void) {
        withPriorWait(limits: limits, gateway: gateway, body)
    }
}

extension ImageSession {
    @available(*, deprecated, renamed: "withPriorWait(limits:_:)")
    public func late(by nanoseconds: UInt64, _ body: () -> Void) { withPriorWait(limits: nanoseconds, body) }

    @available(*, deprecated, renamed: "onChangeNotice")
    public var onNews: (() -> Void)? {
        get { onChangeNotice }
        set { onChangeNotice = newValue }
    }
}

extension ImageLimits {
    @available(*, deprecated, renamed: "groupSnapshotMilliseconds")
    public static var togetherMilliseconds: Int { groupSnapshotMilliseconds }

    @available(*, deprecated, renamed: "layerQueriesInFlight")
    public static var looksInFlight: Int { layerQueriesInFlight }

    @available(*, deprecated, renamed: "scheduleCheckSeconds")
    public static var scheduleLookSeconds: Int { scheduleCheckSeconds }
}
