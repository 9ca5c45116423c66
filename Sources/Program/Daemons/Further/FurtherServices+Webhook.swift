import BackupFormat
import Monitor
import Tasks

extension FurtherServices {
    private static let webhookTimeoutSeconds = 20
    private static let webhookAnswerLimit = 1 << 20

    /// Returns why the request has failed; nil if it was accepted. The answer is not quoted, because it may repeat the
    /// secret URL.
    static func callWebhook(_ request: WebhookRequest) async -> String? {
        do {
            let outcome = try await withTimeout(.seconds(webhookTimeoutSeconds)) {
                try await HTTPClient(certificates: nil).send(
                    "POST", request.url, headers: request.headers, body: request.body, limit: webhookAnswerLimit)
            }
            return switch outcome {
            case .response(200..<300, _, _): nil
            case .response(let status, _, _): "the answer has the HTTP status \(status)"
            case .failure(let reason, _): reason
            case nil: "no answer within \(webhookTimeoutSeconds) s"
            }
        } catch {
            return "\(error)"
        }
    }
}
