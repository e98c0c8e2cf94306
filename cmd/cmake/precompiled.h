// System headers that most files include. GCC parses them once for the whole build (precompiled.cmake).
//
// Files still include what they use, because the build with Clang has no precompiled header.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <deque>
#include <expected>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <unordered_map>
#include <variant>
#include <vector>

// <chrono> includes <format>, whose inline functions make GCC instantiate the whole formatter in every file: one or two
// seconds each time, although Mneme formats with fmt. libstdc++ has these two instances, but declares them only for
// C++20.
#if _GLIBCXX_RELEASE == 16
namespace std::__format {  // NOLINT(bugprone-std-namespace-modification): repeats declarations of libstdc++
extern template _Sink_iter<char> __do_vformat_to<char, 1>(_Sink_iter<char>, string_view, format_context&);
extern template _Sink_iter<wchar_t> __do_vformat_to<wchar_t, 1>(_Sink_iter<wchar_t>, wstring_view, wformat_context&);
}  // namespace std::__format
#endif
