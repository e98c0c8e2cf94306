// Remembers which scripts or keys could not be read outside the log, so that few attempts are wasted.
//
// After a failure, 3 attempts are skipped, after the next 15, and so on up to 1,023. Pure.
#pragma once

#include <algorithm>
#include <map>

#include "core/base/hash.h"
#include "core/replica/request.h"

namespace mneme::node {

class ReadHints {
 public:
  // A script's source, SHA-1 or name; for other commands usually the first key.
  static uint64_t name_of(const replica::Request& request) { return xxh3(request.words[1]); }

  // If this returns true, call note() after the attempt.
  bool is_worth_trying(const replica::Request& request) {
    const uint64_t name = name_of(request);
    const auto known = hints_.find(name);
    if (known == hints_.end()) {
      // The shard may not have the script yet, and some are sent only once.
      const bool is_source = request.spec->is(kv::kScript) && !request.spec->is(kv::kNamesScript);
      if (is_source) hint_of(name);
      return !is_source;
    }
    Hint& hint = known->second;
    const bool tries = hint.skipped == 0;
    hint.skipped = tries ? hint.pause : hint.skipped - 1;
    return tries;
  }

  void note(const replica::Request& request, bool has_succeeded) {
    const uint64_t name = name_of(request);
    if (has_succeeded && !hints_.contains(name)) return;
    Hint& hint = hint_of(name);
    hint.skipped = hint.pause = has_succeeded ? hint.pause / 4 : std::min(4 * hint.pause + 3, kLongestPause);
  }

 private:
  static constexpr size_t kNames = 1024;
  static constexpr int kLongestPause = 1023;

  struct Hint {
    int pause = 0;    // The number of attempts to skip between two that are made.
    int skipped = 0;  // The number still to skip before the next attempt.
  };

  Hint& hint_of(uint64_t name) {
    if (hints_.size() >= kNames && !hints_.contains(name)) hints_.clear();
    return hints_[name];
  }

  std::map<uint64_t, Hint> hints_;
};

}  // namespace mneme::node
