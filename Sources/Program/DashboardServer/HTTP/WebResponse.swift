import JSONTree
import Wire

/// A complete HTTP response.
package struct WebResponse: Sendable {
    package var status: Int
    /// The media type of the body.
    package var type: String
    package var body: Bytes
    package var headers: [(name: String, value: String)]

    package init(
        status: Int = 200, type: String = "application/json", body: Bytes, headers: [(name: String, value: String)] = []
    ) {
        (self.status, self.type, self.body, self.headers) = (status, type, body, headers)
    }

    package init(_ error: WebError) {
        let body = JSONValue.object(["error": .text(error.message)]).bytes
        self.init(status: error.status, body: body, headers: error.headers)
    }
}

/// Why a request is refused: the HTTP status, and one line for the user.
package struct WebError: Error, CustomStringConvertible {
    package let status: Int
    package let message: String
    package let headers: [(name: String, value: String)]

    package init(_ status: Int, _ message: String, headers: [(name: String, value: String)] = []) {
        (self.status, self.message, self.headers) = (status, message, headers)
    }

    package var description: String { message }
}
