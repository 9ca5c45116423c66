// The files of the folder Web, as a part of the program.
#pragma once

/// The text of the file with this path within Web; NULL if there is none.
const char *_Nullable nacre_page_file(const char *_Nonnull path);
