// CHECK(condition): an assertion that is on in every build, for conditions that only a bug in Mneme can violate.
//
// Bytes from disk or network are input and are never CHECKed: a decoder returns an Error. Use one CHECK per condition.
// A failed CHECK prints the condition, file and line to stderr and aborts. `mneme sim` reports such a seed as a failure
// of the property "check".
#pragma once

namespace mneme {

[[noreturn]] void check_failed(const char* condition, const char* file, int line);

}  // namespace mneme

#define MNEME_CHECK_AS(condition, text)                     \
  do {                                                      \
    if (!(condition)) [[unlikely]]                          \
      ::mneme::check_failed(text, __FILE_NAME__, __LINE__); \
  } while (false)
#define MNEME_CHECK(condition) MNEME_CHECK_AS((condition), #condition)

// Catch2, glog and Abseil have a CHECK, too, so installed headers use only the name with the prefix.
#if !defined(CHECK) && !defined(MNEME_NO_SHORT_MACROS)
#define CHECK(condition) MNEME_CHECK_AS((condition), #condition)
#endif
