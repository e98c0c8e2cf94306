// Includes Catch2 and replaces Mneme's CHECK by Catch2's. Include it last, so that Mneme's headers use their own CHECK.
#pragma once

#include "core/base/check.h"
#undef CHECK
#pragma pop_macro("CHECK")  // see precompiled.h
#include "tests/catch.h"
