#include "CPage.h"

#include <string.h>

#pragma clang diagnostic ignored "-Wc23-extensions"

static const struct {
    const char *path;
    const unsigned char *text;
} files[] = {
    {"common/dom.js", (const unsigned char[]){
        #embed "Web/common/dom.js" suffix(, 0)
    }},
    {"common/format.js", (const unsigned char[]){
        #embed "Web/common/format.js" suffix(, 0)
    }},
    {"common/graphs.js", (const unsigned char[]){
        #embed "Web/common/graphs.js" suffix(, 0)
    }},
    {"common/health.js", (const unsigned char[]){
        #embed "Web/common/health.js" suffix(, 0)
    }},
    {"common/icon.svg", (const unsigned char[]){
        #embed "Web/common/icon.svg" suffix(, 0)
    }},
    {"common/inventory.js", (const unsigned char[]){
        #embed "Web/common/inventory.js" suffix(, 0)
    }},
    {"common/state.js", (const unsigned char[]){
        #embed "Web/common/state.js" suffix(, 0)
    }},
    {"common/style.css", (const unsigned char[]){
        #embed "Web/common/style.css" suffix(, 0)
    }},
    {"common/widgets.js", (const unsigned char[]){
        #embed "Web/common/widgets.js" suffix(, 0)
    }},
    {"dashboard.html", (const unsigned char[]){
        #embed "Web/dashboard.html" suffix(, 0)
    }},
    {"dashboard.js", (const unsigned char[]){
        #embed "Web/dashboard.js" suffix(, 0)
    }},
    {"dashboard/api.js", (const unsigned char[]){
        #embed "Web/dashboard/api.js" suffix(, 0)
    }},
    {"dashboard/changes.js", (const unsigned char[]){
        #embed "Web/dashboard/changes.js" suffix(, 0)
    }},
    {"dashboard/jobs.js", (const unsigned char[]){
        #embed "Web/dashboard/jobs.js" suffix(, 0)
    }},
    {"dashboard/login.js", (const unsigned char[]){
        #embed "Web/dashboard/login.js" suffix(, 0)
    }},
    {"dashboard/navigation.js", (const unsigned char[]){
        #embed "Web/dashboard/navigation.js" suffix(, 0)
    }},
    {"dashboard/style.css", (const unsigned char[]){
        #embed "Web/dashboard/style.css" suffix(, 0)
    }},
    {"screens/account.js", (const unsigned char[]){
        #embed "Web/screens/account.js" suffix(, 0)
    }},
    {"screens/backups.js", (const unsigned char[]){
        #embed "Web/screens/backups.js" suffix(, 0)
    }},
    {"screens/hosts.js", (const unsigned char[]){
        #embed "Web/screens/hosts.js" suffix(, 0)
    }},
    {"screens/images.js", (const unsigned char[]){
        #embed "Web/screens/images.js" suffix(, 0)
    }},
    {"screens/overview.js", (const unsigned char[]){
        #embed "Web/screens/overview.js" suffix(, 0)
    }},
    {"screens/pool.js", (const unsigned char[]){
        #embed "Web/screens/pool.js" suffix(, 0)
    }},
    {"screens/schedules.js", (const unsigned char[]){
        #embed "Web/screens/schedules.js" suffix(, 0)
    }},
    {"screens/services.js", (const unsigned char[]){
        #embed "Web/screens/services.js" suffix(, 0)
    }},
    {"screens/space.js", (const unsigned char[]){
        #embed "Web/screens/space.js" suffix(, 0)
    }},
    {"status.html", (const unsigned char[]){
        #embed "Web/status.html" suffix(, 0)
    }},
    {"status.js", (const unsigned char[]){
        #embed "Web/status.js" suffix(, 0)
    }},
};

const char *nacre_page_file(const char *path) {
    for (size_t index = 0; index < sizeof files / sizeof *files; index++) {
        if (strcmp(files[index].path, path) == 0) return (const char *)files[index].text;
    }
    return NULL;
}
