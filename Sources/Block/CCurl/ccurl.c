#include "ccurl.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// The part of libcurl's interface that is used. It is stable as long as the library is called libcurl.so.4.
enum {
    option_low_speed_limit = 19,
    option_low_speed_time = 20,
    option_no_progress = 43,
    option_upload = 46,
    option_connect_timeout = 78,
    option_http_version = 84,
    option_buffer_size = 98,
    option_no_signal = 99,
    option_use_ssl = 119,
    option_tcp_keepalive = 213,
    option_path_as_is = 234,
    option_upload_buffer_size = 280,
    option_allow_refused_recipients = 290,
    option_write_data = 10001,
    option_url = 10002,
    option_read_data = 10009,
    option_error_buffer = 10010,
    option_post_fields = 10015,
    option_user_agent = 10018,
    option_http_header = 10023,
    option_header_data = 10029,
    option_custom_request = 10036,
    option_progress_data = 10057,
    option_ca_path = 10097,
    option_mail_from = 10186,
    option_mail_recipients = 10187,
    option_write_function = 20011,
    option_read_function = 20012,
    option_header_function = 20079,
    option_progress_function = 20219,
    option_post_field_size = 30120,
    option_ca_blob = 40309,
    info_response_code = 0x200002,
    global_default = 3,
    http_version_1_1 = 2,
    use_ssl_all = 3,
    error_size = 256,
};

enum {
    unsupported_protocol = 1,
    malformed_url = 3,
    write_error = 23,
    aborted_by_callback = 42,
    peer_failed_verification = 60,
    bad_ca_file = 77,
};

struct blob {
    const void *data;
    size_t count;
    unsigned flags;
};

static struct {
    int (*global_init)(long);
    void *(*easy_init)(void);
    void (*easy_cleanup)(void *);
    void (*easy_reset)(void *);
    int (*easy_setopt)(void *, int, ...);
    int (*easy_perform)(void *);
    int (*easy_getinfo)(void *, int, ...);
    const char *(*easy_strerror)(int);
    void *(*slist_append)(void *, const char *);
    void (*slist_free_all)(void *);
} lib;

static pthread_once_t once = PTHREAD_ONCE_INIT;
static bool is_loaded;

static void load(void) {
    void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
    if (!library) return;
    is_loaded = true;
#define FIND(name) is_loaded = (*(void **)&lib.name = dlsym(library, "curl_" #name)) && is_loaded
    FIND(global_init);
    FIND(easy_init);
    FIND(easy_cleanup);
    FIND(easy_reset);
    FIND(easy_setopt);
    FIND(easy_perform);
    FIND(easy_getinfo);
    FIND(easy_strerror);
    FIND(slist_append);
    FIND(slist_free_all);
#undef FIND
    is_loaded = is_loaded && lib.global_init(global_default) == 0;
}

struct nacre_http {
    void *handle;
    char error[error_size];
    /// The part of a mail that has not been sent yet.
    struct blob unsent;
};

nacre_http *nacre_http_new(void) {
    pthread_once(&once, load);
    nacre_http *http = is_loaded ? calloc(1, sizeof *http) : NULL;
    if (http && (http->handle = lib.easy_init())) return http;
    free(http);
    return NULL;
}

void nacre_http_free(nacre_http *http) {
    lib.easy_cleanup(http->handle);
    free(http);
}

const char *nacre_http_error(const nacre_http *http) { return http->error; }

static size_t receive(char *bytes, size_t size, size_t count, void *data) {
    const nacre_http_request *request = data;
    return request->receive(request->context, (const uint8_t *)bytes, size * count) ? size * count : 0;
}

static size_t receive_header(char *bytes, size_t size, size_t count, void *data) {
    const nacre_http_request *request = data;
    request->receive_header(request->context, (const uint8_t *)bytes, size * count);
    return size * count;
}

static size_t send_mail(char *bytes, size_t size, size_t count, void *data) {
    struct blob *unsent = data;
    size_t taken = size * count < unsent->count ? size * count : unsent->count;
    memcpy(bytes, unsent->data, taken);
    unsent->data = (const char *)unsent->data + taken;
    unsent->count -= taken;
    return taken;
}

static int progress(void *data, int64_t expected, int64_t received, int64_t to_send, int64_t sent) {
    (void)expected;
    (void)received;
    (void)to_send;
    (void)sent;
    const nacre_http_request *request = data;
    return request->is_cancelled(request->context);
}

/// Returns libcurl's code for the first option that it refuses.
static int set_options(nacre_http *http, const nacre_http_request *request, void *headers, const struct blob *trusted) {
    int code = 0;
#define SET(option, value) code = code ? code : lib.easy_setopt(http->handle, option_##option, value)
    SET(error_buffer, http->error);
    SET(url, request->url);
    SET(path_as_is, 1L);
    SET(user_agent, "nacre");
    SET(http_version, (long)http_version_1_1);
    SET(no_signal, 1L);
    SET(tcp_keepalive, 1L);
    SET(connect_timeout, request->connect_seconds);
    SET(low_speed_limit, 1L);
    SET(low_speed_time, request->stall_seconds);
    SET(buffer_size, 256L << 10);
    SET(upload_buffer_size, 256L << 10);
    SET(write_function, receive);
    SET(write_data, request);
    SET(header_function, receive_header);
    SET(header_data, request);
    SET(progress_function, progress);
    SET(progress_data, request);
    SET(no_progress, 0L);
    if (request->mail_from) {
        http->unsent = (struct blob){request->body, request->body_count, 0};
        SET(mail_from, request->mail_from);
        SET(mail_recipients, headers);
        SET(allow_refused_recipients, 1L);
        SET(upload, 1L);
        SET(read_function, send_mail);
        SET(read_data, &http->unsent);
        if (request->requires_tls) SET(use_ssl, (long)use_ssl_all);
    } else {
        SET(custom_request, request->method);
        SET(http_header, headers);
    }
    if (request->body && !request->mail_from) {
        SET(post_field_size, (int64_t)request->body_count);
        SET(post_fields, request->body);
    }
    if (trusted->count > 0) {
        SET(ca_blob, trusted);
        SET(ca_path, (const char *)NULL);
    }
#undef SET
    return code;
}

int nacre_http_perform(nacre_http *http, const nacre_http_request *request) {
    void *headers = NULL;
    for (const char *line = request->headers; *line; line += strlen(line) + 1) {
        headers = lib.slist_append(headers, line);
        if (!headers) abort();
    }
    const struct blob trusted = {request->certificates, strlen(request->certificates), 0};
    http->error[0] = 0;
    int code = set_options(http, request, headers, &trusted);
    bool is_final = code != 0;
    if (!code) code = lib.easy_perform(http->handle);
    long status = 0;
    if (!code) code = lib.easy_getinfo(http->handle, info_response_code, &status);
    // The options point to the caller's memory. The connection stays open.
    lib.easy_reset(http->handle);
    lib.slist_free_all(headers);
    if (!code) return (int)status;
    if (!http->error[0]) snprintf(http->error, sizeof http->error, "%s", lib.easy_strerror(code));
    is_final = is_final || code == unsupported_protocol || code == malformed_url || code == write_error
        || code == aborted_by_callback || code == peer_failed_verification || code == bad_ca_file;
    return is_final ? nacre_http_refused : nacre_http_unreachable;
}
