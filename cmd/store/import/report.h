// The output of `mneme import`.
#pragma once

#include <optional>

#include "cmd/store/import/account.h"
#include "core/base/time.h"

namespace mneme::cmd::importing {

struct Report {
  bool is_dry_run = false;
  bool has_followed = false;
  bool has_compared = false;
  size_t masters = 0;
  size_t files = 0;
  Account account;
  std::optional<uint64_t> source_changes = 0;  // that the copy may lack; nothing: unknown
  Duration took{0};
};

// Returns the exit code.
int print_report(const Report& report, bool as_json);

}  // namespace mneme::cmd::importing
