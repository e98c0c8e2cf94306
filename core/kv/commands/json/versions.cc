#include "core/kv/commands/json/versions.h"

#include "core/kv/json/path.h"
#include "core/store/limits.h"

namespace mneme::kv::json {

uint32_t version_for_paths(Args words, size_t step) {
  // The last release holds up to 200 bytes for each byte of a path. This bound also keeps the parsing here short.
  constexpr size_t kMaxOldPathBytes = 512 * limits::kKiB;
  constexpr uint32_t kNewer = first_version_with(&Rules::portable_patterns);
  size_t bytes = 0;
  for (size_t at = 0; at < words.size(); at += step) {
    bytes += words[at].size();
    if (bytes > kMaxOldPathBytes) return kNewer;
    if (!words[at].contains('?')) continue;
    const Result<Path> path = parse_path(words[at]);
    if (path ? path->needs_newest_rules : path.error().code == ErrorCode::kUnsupported) return kNewer;
  }
  return first_version_with(&Rules::documents);
}

}  // namespace mneme::kv::json
