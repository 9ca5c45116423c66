import BackupFormat
import Glibc
import Monitor
import Tasks

extension FurtherServices {
    private static let webhookTimeoutSeconds = 20
    private static let webhookAnswerLimit = 1 << 20

    /// Nil if the request was accepted.
    static func callWebhook(_ request: WebhookRequest) async -> WebhookFailure? {
        do {
            return switch try await withTimeout(.seconds(webhookTimeoutSeconds), { try await send(request) }) {
            case .response(_, let replies, _) where request.envelope != nil: WebhookFailure(mailReplies: replies)
            case .response(let status, let head, _):
                WebhookFailure(status: status, head: head, now: UInt64(clamping: time(nil)))
            case .failure(let reason, _): WebhookFailure(reason)
            case nil: WebhookFailure("no answer within \(webhookTimeoutSeconds) s")
            }
        } catch {
            return WebhookFailure("\(error)")
        }
    }

    private static func send(_ request: WebhookRequest) async throws -> HTTPClient.Outcome {
        let client = HTTPClient(certificates: nil)
        if let envelope = request.envelope, let mail = request.body {
            return try await client.send(mail: mail, from: envelope.from, to: envelope.to, through: request.url)
        }
        return try await client.send(
            request.body == nil ? "GET" : "POST", request.url, headers: request.headers, body: request.body,
            limit: webhookAnswerLimit)
    }
}
