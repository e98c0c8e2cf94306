#include "core/kv/entries/audience.h"

#include <algorithm>

#include "core/base/bytes.h"
#include "core/base/hash.h"
#include "core/kv/rows/text.h"
#include "core/store/limits.h"

namespace mneme::kv {

namespace {

constexpr uint64_t kUnknownReceivers = 1;
constexpr uint64_t kMaxAudienceSteps = 1'000'000;  // The bound on matching one message's channel against all patterns.

}  // namespace

uint64_t channel_hash(std::string_view channel, bool is_sharded) { return xxh3(channel, is_sharded ? 2 : 1); }

std::string Audience::encode() const {
  std::string bytes;
  Writer out(bytes);
  out.u8(is_whole ? 1 : 0);
  out.u32(static_cast<uint32_t>(channels.size()));
  for (const auto& [hash, receivers] : channels) {
    out.u64(hash);
    out.u32(receivers);
  }
  for (const auto& [pattern, subscribers] : patterns) {
    out.u32(subscribers);
    out.blob(pattern);
  }
  return bytes;
}

bool Audience::add(std::string_view encoded) {
  Reader in(encoded);
  in.u8();
  for (Reader listed(in.raw(in.u32() * kChannelBytes)); !listed.at_end();) {
    const uint64_t hash = listed.u64();
    channels[hash] += listed.u32();
  }
  while (!in.at_end()) {
    const uint32_t subscribers = in.u32();
    patterns[std::string(in.blob())] += subscribers;
  }
  return in.ok();
}

uint64_t receivers_in(std::string_view encoded, std::string_view channel, bool is_sharded, uint64_t& work) {
  if (channel.size() > limits::kMaxKeyBytes) return 0;  // Nobody can subscribe to so long a name.
  Reader in(encoded);
  const bool is_whole = in.u8() != 0;
  const ByteView listed = in.raw(in.u32() * Audience::kChannelBytes);
  const auto record = [&](size_t nth) { return listed.data() + nth * Audience::kChannelBytes; };
  const uint64_t hash = channel_hash(channel, is_sharded);
  const size_t count = listed.size() / Audience::kChannelBytes;
  size_t nth = 0;
  for (size_t end = count; nth < end;) {
    const size_t middle = (nth + end) / 2;
    if (load_le<uint64_t>(record(middle)) < hash)
      nth = middle + 1;
    else
      end = middle;
  }
  const bool is_listed = nth < count && load_le<uint64_t>(record(nth)) == hash;
  if (!is_listed && !is_whole) return kUnknownReceivers;
  uint64_t receivers = is_listed ? load_le<uint32_t>(record(nth) + sizeof hash) : 0;
  GlobBudget budget;
  while (!is_sharded && !in.at_end() && budget.steps++ <= kMaxAudienceSteps) {
    const uint32_t subscribers = in.u32();
    if (glob_matches(in.blob(), channel, &budget)) receivers += subscribers;
  }
  work += budget.steps;
  return budget.steps > kMaxAudienceSteps ? std::max(receivers, kUnknownReceivers) : receivers;
}

}  // namespace mneme::kv
