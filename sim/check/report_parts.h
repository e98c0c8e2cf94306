// What the reports on registers (report.h) share with those on other models (models/report.h).
#pragma once

#include <string>
#include <string_view>

#include "sim/check/history.h"

namespace mneme::check {

// Call and return as times, or else as positions: "0.120 s .. 0.135 s", "#4 .. ?".
std::string span_of(const Operation& op);
// "1 key", "2 keys".
std::string counted(size_t n, std::string_view what);

// Makes text safe inside an HTML element or a quoted attribute.
std::string escape(std::string_view text);
// A page up to its heading, which is green if `passed`. The arguments are plain text.
std::string page_head(std::string_view title, std::string_view heading, bool passed);

}  // namespace mneme::check
