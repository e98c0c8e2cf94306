// The output of `mneme import`.
#pragma once

#include <optional>

#include "cmd/store/import/account.h"
#include "core/base/time.h"

namespace mneme::cmd::importing {

// Whether a copy has the keys that its source had at one moment.
struct Exactness {
  bool is_snapshot = false;                    // If true, later changes cannot have mixed with the copy.
  std::optional<std::string> why_scanned;      // why the import has read each key at its own moment
  std::optional<uint64_t> source_changes = 0;  // Changes during the import; nullopt if unknown.

  bool is_certain() const { return is_snapshot || source_changes == 0; }
};

struct Report {
  bool is_dry_run = false;
  bool has_followed = false;
  bool has_compared = false;
  size_t masters = 0;
  size_t files = 0;
  Account account;
  Exactness exactness;
  Duration took{0};
};

// Returns the exit code.
int print_report(const Report& report, bool as_json);

}  // namespace mneme::cmd::importing
