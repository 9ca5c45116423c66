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
