// SwiftPM needs a source file in each C module.
#include "CISAL.h"
