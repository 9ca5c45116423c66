import Authentication
import DashboardServer
import RBD
import Reports
import Wire

/// A change that the API offers: a command, with the parameters that a user may fill in.
package struct Change: Sendable {
    /// Below `/api/`.
    package let path: String
    let summary: String
    let description: String
    let rights: [Right]
    /// Refuses a request that the command would ignore.
    let check: @Sendable (Call) async throws -> Void
    /// Whether the command has `--dry-run`, whose plan the preview shows.
    let isPlanned: Bool
    /// Advice for a change that loses nothing, and so has no plan. It gets all required arguments of the command.
    let warnings: @Sendable (Call) async throws -> [String]
    private let template: String
    private let commandParameters: [Parameter]
    private let confirmed: [Parameter]

    package static let all: [Change] = [images, snapshots, backups, schedules, pools, hosts, s3, health].flatMap { $0 }

    private static let confirmation = Parameter(
        "confirm", "Confirm", .text(.any), help: "The name of what is affected, as the preview gives it.")
    private static let digest = Parameter(
        "plan", "Plan", .text(.digest),
        help: "The digest of the preview's plan. The change fails if its targets or losses are different by now."
    ).optional

    /// In `command`, `{size}` stands for a parameter, and `{pool.name}` and `{pool.namespace}` for the parts of a
    /// place. A word is left out if its optional value is missing. A destructive change is `confirming` parameters:
    /// the user must type the value of the first that is given, for an image without its pool. It is planned.
    init(
        _ path: String, _ summary: String, _ description: String, command: String, _ parameters: [Parameter],
        needs rights: Right..., confirming confirmed: Parameter..., isPlanned: Bool = false,
        check: @escaping @Sendable (Call) async throws -> Void = { _ in },
        warnings: @escaping @Sendable (Call) async throws -> [String] = { _ in [] }
    ) {
        (self.path, self.summary, self.description, self.rights) = (path, summary, description, rights)
        (template, commandParameters, self.confirmed) = (command, parameters, confirmed)
        (self.check, self.warnings, self.isPlanned) = (check, warnings, isPlanned || !confirmed.isEmpty)
    }

    var id: String { path.replacing("/", with: "_") }

    package var parameters: [Parameter] {
        commandParameters + (confirmed.isEmpty ? [] : [Self.confirmation]) + (isPlanned ? [Self.digest] : [])
    }

    func isComplete(_ arguments: Arguments) -> Bool {
        commandParameters.allSatisfy { !$0.isRequired || arguments[$0.name] != nil }
    }

    /// The pool or namespace that the change concerns; nil if it names none, or several.
    package func place(_ arguments: Arguments) -> PoolSpec? {
        let places = Set(commandParameters.compactMap(arguments.place))
        return places.count == 1 ? places.first : nil
    }

    // MARK: The command

    /// The command's arguments, with the plan that the user has confirmed.
    package func words(_ arguments: Arguments) -> [String] {
        typedWords(arguments) + (arguments[Self.digest.name].map { ["--plan=\($0)"] } ?? [])
    }

    func dryRunWords(_ arguments: Arguments) -> [String] { typedWords(arguments) + ["--dry-run", "--format=json"] }

    /// A missing value appears as its name in capitals.
    private func typedWords(_ arguments: Arguments) -> [String] {
        template.split(separator: " ").compactMap { word in
            let pieces = word.split(omittingEmptySubsequences: false, whereSeparator: "{}".contains)
            let filled = pieces.enumerated().compactMap { index, piece in
                index.isMultiple(of: 2) ? String(piece) : value(of: piece, arguments)
            }
            return filled.count == pieces.count ? filled.joined() : nil
        }
    }

    private func value(of field: Substring, _ arguments: Arguments) -> String? {
        let path = field.split(separator: ".")
        guard let parameter = commandParameters.first(where: { $0.name == path[0] }) else {
            preconditionFailure("\(self.path) has no parameter '\(field)'")
        }
        let value = arguments[parameter.name] ?? (parameter.isRequired ? parameter.name.uppercased() : nil)
        guard path.count > 1 else { return value }
        return value?.split(atByte: "/").dropFirst(path[1] == "namespace" ? 1 : 0).first
    }

    /// The command, as it is typed in a shell.
    package func commandLine(_ arguments: Arguments) -> String {
        (["nacre"] + typedWords(arguments)).map(Text.shellWord).joined(separator: " ")
    }

    // MARK: Guards

    /// Throws 403. The cluster checks the rights of the command again. This check keeps users who may change nothing
    /// from starting processes, and from filling the log.
    package func requireRights(of key: Keyring.Entry, _ arguments: Arguments) throws(WebError) {
        let capabilities = Capabilities(words: key.capabilities)
        guard let lacking = rights.compactMap({ $0.lacking(in: capabilities, arguments) }).first else { return }
        throw WebError(403, "access denied: \(key.name) needs \(lacking) for this")
    }

    func nameToConfirm(_ arguments: Arguments) -> Name? {
        guard let confirmed = confirmed.first(where: { arguments[$0.name] != nil }),
            let value = arguments[confirmed.name]
        else { return nil }
        return Name(confirmed.kind == .text(.image) ? value.split(atByte: "/").last ?? value : value)
    }

    /// Throws 409 unless the user has typed the name.
    package func requireConfirmation(_ arguments: Arguments) throws(WebError) {
        guard let name = nameToConfirm(arguments), name != Name(arguments.required(Self.confirmation.name)) else {
            return
        }
        throw WebError(409, "nothing was changed: confirm with the name '\(name)'")
    }
}
