#include "core/replica/request.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/kv/replies/errors.h"

namespace mneme::replica {

Request::Request(const std::vector<std::string>& words)
    : spec(kv::store_commands().find(words.at(0))), words(words.begin(), words.end()) {
  CHECK(spec != nullptr);
  keep_args();
}

void Request::keep_args() {
  size_t bytes = 0;
  for (std::string_view word : words) bytes += word.size();
  auto kept = std::make_unique_for_overwrite<char[]>(bytes);
  char* end = kept.get();
  for (std::string_view& word : words) {
    word.copy(end, word.size());
    word = {end, word.size()};
    end += word.size();
  }
  own_bytes_ = std::move(kept);
}

size_t Request::encoded_bytes() const {
  return kv::BatchBuilder::encoded_size(args()) + kv::BatchBuilder::encoded_size_of_permissions(meta.permissions);
}

void Request::refuse(const kv::Refusal& why) {
  std::string error;
  kv::put_refusal(error, why);
  text.swap(error);  // an assignment could keep the memory of a long reply
  refusal = why;
}

bool writes(std::span<Request* const> requests) {
  return std::ranges::any_of(requests, [](const Request* r) {
    if (r->meta.flags & kv::kAsRead) return false;
    // Outside the log, a command about all keys would see an earlier state than the rest of its transaction.
    return !r->spec->is(kv::kRead) || r->meta.session || ((r->meta.flags & kv::kInTransaction) && r->spec->lists());
  });
}

std::string encode(std::span<Request* const> requests, const kv::BatchHeader& header) {
  kv::BatchHeader completed = header;
  size_t bytes = 0;
  for (const Request* request : requests) {
    if (!request->audience.empty()) completed.audience = request->audience;
    bytes += request->encoded_bytes();
  }
  kv::BatchBuilder builder(completed);
  builder.reserve(bytes);
  for (const Request* request : requests) builder.add(request->meta, request->args());
  return std::move(builder).finish();
}

}  // namespace mneme::replica
