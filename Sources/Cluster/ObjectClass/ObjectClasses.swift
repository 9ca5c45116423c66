import Protocol
import Storage
import Wire

/// The object classes whose methods requests can call. A method runs at the primary, as a step of its request: its
/// changes are made together with the request or not at all, and it sees the object as the earlier steps leave it.
public struct ObjectClasses: Sendable {
    /// A method's body: takes the call's input and returns its output. It may run several times before its result
    /// counts, so it must not keep any state.
    public typealias Body = @Sendable (any ObjectContext, Bytes) throws(ClassFailure) -> Bytes

    package struct Method: Sendable {
        package var changes: Bool
        /// True if the method comes from a shared library; the PG then limits its changes.
        package var isLoaded: Bool
        package var body: Body

        package init(changes: Bool, isLoaded: Bool = false, body: @escaping Body) {
            (self.changes, self.isLoaded, self.body) = (changes, isLoaded, body)
        }
    }

    private var methods: [String: [String: Method]] = [:]
    /// The classes from shared libraries.
    package private(set) var loaded: [LoadedClass] = []

    /// No classes.
    public init() {}

    /// Registers a method; `changes` says whether it may change the object.
    public mutating func register(_ className: String, _ method: String, changes: Bool, _ body: @escaping Body) {
        precondition(methods[className]?[method] == nil, "method \(className).\(method) is registered twice")
        methods[className, default: [:]][method] = Method(changes: changes, body: body)
    }

    /// Registers a class from a shared library.
    package mutating func register(_ loadedClass: LoadedClass, _ methods: [String: Method]) {
        precondition(self.methods[loadedClass.name] == nil, "class \(loadedClass.name) is registered twice")
        self.methods[loadedClass.name] = methods
        loaded.append(loadedClass)
    }

    /// Returns the steps with each call's write flag set as its loaded class declares it, whatever the caller claims.
    /// Nil if the flags agree already.
    package func correctingWriteFlags(_ steps: [ObjectOperation]) -> [ObjectOperation]? {
        var corrected: [ObjectOperation]?
        for index in steps.indices {
            guard case .call(var call) = steps[index], let method = method(call), method.isLoaded,
                call.changes != method.changes
            else { continue }
            call.changes = method.changes
            corrected = corrected ?? steps
            corrected?[index] = .call(call)
        }
        return corrected
    }

    /// Whether a method may change its object; false for an unknown method.
    public func mayChange(_ className: String, _ method: String) -> Bool {
        methods[className]?[method]?.changes ?? false
    }

    /// All registered methods, in order.
    package var names: [(className: String, method: String)] {
        methods.sorted { $0.key < $1.key }.flatMap { entry in entry.value.keys.sorted().map { (entry.key, $0) } }
    }

    package func has(_ className: String, _ method: String) -> Bool { methods[className]?[method] != nil }

    package func method(_ call: ClassCall) -> Method? { methods[call.className]?[call.method] }

    /// Runs a method on an object of any kind, for tests without PGs.
    package func run(_ call: ClassCall, on object: any ObjectContext) throws(ClassFailure) -> Bytes {
        guard let method = method(call) else { throw .errno(Errno.notSupported) }
        guard call.changes || !method.changes else { throw .errno(Errno.invalid) }
        return try method.body(object, call.input)
    }

    /// The classes that belong to no service: `lock` and `extents`.
    public static let standard: ObjectClasses = {
        var classes = ObjectClasses()
        LockClass.register(in: &classes)
        ExtentsClass.register(in: &classes)
        return classes
    }()
}

/// The object and the caller, as a method of an object class sees them.
public protocol ObjectContext: AnyObject {
    /// The client instance that made the request.
    var client: UInt64 { get }
    /// The name that the client gives itself.
    var clientName: String { get }
    /// The time of day at the primary, in nanoseconds since 1970.
    var wallNanoseconds: UInt64 { get }
    /// The cluster's format level.
    var level: FormatLevel { get }
    /// Executes a step on the object and returns its output. Any step of a request is allowed, except calls, watches
    /// and notifications. Rethrow a failure, or handle it by its errno if it has one.
    @discardableResult
    func perform(_ step: ObjectOperation) throws(ClassFailure) -> Bytes
    /// The parts of a range that hold data, in order; the rest reads as zeros. ENOENT when there is no object.
    func extents(offset: UInt64, length: UInt64) throws(ClassFailure) -> [Range<UInt64>]
    /// Whether the stored object, or one of its older versions, has this attribute.
    func anyVersionHas(attribute name: Name) -> Bool
}

/// Why a method stops.
public enum ClassFailure: Error, Hashable, Sendable {
    /// The method failed, and the request with it.
    case errno(Int32)
    /// The object's data has to be read first; the method runs again when the data is available. Methods must rethrow
    /// this failure.
    case reads(offset: UInt64, length: UInt64)
}
