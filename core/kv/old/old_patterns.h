// The regular expressions of cluster version 6, which RE2 compiles and matches without a pause. Only the entries of
// that version need them, and those of its index definitions that core/kv/json/pattern.h refuses.
#pragma once

#include <map>
#include <memory>

#include "core/kv/costs/meter.h"
#include "core/kv/json/text.h"

namespace re2 {
class RE2;
}  // namespace re2

namespace mneme::kv {

class OldPatterns {
 public:
  // Both texts are strings. An invalid pattern matches nothing. May throw or suspend like Meter::check().
  bool matches(json::Text string, json::Text pattern, bool is_whole, Meter& meter);

 private:
  std::map<std::string, std::shared_ptr<const re2::RE2>, std::less<>> compiled_;
};

}  // namespace mneme::kv
