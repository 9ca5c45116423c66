// A client of HTTP and SMTP, through libcurl. The library is loaded on first use, so that other commands start without it and its
// thirty dependencies.
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/// A client that keeps its connection between requests. Used by one thread at a time.
typedef struct nacre_http nacre_http;

/// NULL if libcurl is not installed.
nacre_http *nacre_http_new(void);
void nacre_http_free(nacre_http *);

typedef struct {
    const char *method;
    /// Sent as it is.
    const char *url;
    /// Lines such as `Name: value`, each of which ends with a zero byte. An empty line ends the list.
    const char *headers;
    /// NULL for a request without a body.
    const void *body;
    size_t body_count;
    /// For a URL of SMTP, the sender. `headers` then lists the recipients, and the body is the mail. NULL for HTTP.
    const char *mail_from;
    /// 1 if a mail server must offer STARTTLS.
    int requires_tls;
    /// The only CAs to trust, as PEM; empty for those of the system.
    const char *certificates;
    /// How long connecting may take, and how long a transfer may stall.
    long connect_seconds;
    long stall_seconds;
    void *context;
    /// Gets the next bytes of the response. Returns 0 to end the request.
    int (*receive)(void *context, const uint8_t *bytes, size_t count);
    /// Gets each line of the response's head, with its line ending.
    void (*receive_header)(void *context, const uint8_t *bytes, size_t count);
    /// Called at least once a second. Returns 1 to end the request.
    int (*is_cancelled)(void *context);
} nacre_http_request;

/// Results of `nacre_http_perform` that are not an HTTP status. Repeating the request cannot cure `nacre_http_refused`:
/// a bad URL, a certificate that is not trusted, a callback that has ended the request.
enum { nacre_http_unreachable = -1, nacre_http_refused = -2 };

/// Blocks until the response is complete, and returns its status. Redirects are not followed.
int nacre_http_perform(nacre_http *, const nacre_http_request *);

/// Why the last request has no status.
const char *nacre_http_error(const nacre_http *);

#ifdef __cplusplus
}
#endif
