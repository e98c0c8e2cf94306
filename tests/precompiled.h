// What the files of all unit tests include (cmd/cmake/precompiled.cmake).
#pragma once

#include "cmd/cmake/precompiled.h"
#include "tests/catch.h"

// Mneme's headers have a CHECK of their own. tests/test.h brings Catch2's back.
#pragma push_macro("CHECK")
#undef CHECK
