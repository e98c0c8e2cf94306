#include "core/search/query/results.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <tuple>

#include "core/base/bytes.h"
#include "core/protocol/reply.h"

namespace mneme::search {

using namespace protocol;

namespace {

Result<void> check_end(const Reader& in) {
  if (in.ok() && in.at_end()) return {};
  return fail(ErrorCode::kCorrupt, "ERR the reply of a shard's index is malformed");
}

void put_fields(std::string& out, const Hit& hit) {
  put_map(out, hit.fields.size() / 2);
  for (const std::string& word : hit.fields) put_bulk(out, word);
}

}  // namespace

std::string Results::encoded() const {
  std::string bytes;
  Writer out(bytes);
  for (const uint64_t number : {total, nearest, offset, count, uint64_t{hits.size()}}) out.u64(number);
  out.u8(shows_scores ? 1 : 0);
  out.u8(shows_content ? 1 : 0);
  for (const Hit& hit : hits) {
    for (const std::string* text : {&hit.key, &hit.nearness, &hit.rank}) out.blob(*text);
    out.u64(std::bit_cast<uint64_t>(hit.score));
    out.u32(static_cast<uint32_t>(hit.fields.size() / 2));
    for (const std::string& word : hit.fields) out.blob(word);
  }
  return bytes;
}

Result<Results> Results::merged(kv::Args parts) {
  Results all;
  for (const std::string_view part : parts) {
    Reader in(part);
    all.total += in.u64();
    for (uint64_t* number : {&all.nearest, &all.offset, &all.count}) *number = in.u64();
    uint64_t left = in.u64();
    all.shows_scores = in.u8() != 0;
    all.shows_content = in.u8() != 0;
    for (; left > 0 && in.ok(); --left) {
      Hit& hit = all.hits.emplace_back();
      for (std::string* text : {&hit.key, &hit.nearness, &hit.rank}) *text = in.blob();
      hit.score = std::bit_cast<double>(in.u64());
      for (uint64_t words = uint64_t{2} * in.u32(); words > 0 && in.ok(); --words) hit.fields.emplace_back(in.blob());
    }
    TRY(check_end(in));
  }
  std::vector<Hit>& hits = all.hits;
  if (hits.size() > all.nearest) {
    std::ranges::sort(hits, {}, [](const Hit& hit) { return std::tie(hit.nearness, hit.key); });
    hits.resize(all.nearest);
  }
  all.total = std::min(all.total, all.nearest);
  const auto order = [](const Hit& hit) { return std::tie(hit.rank, hit.key); };
  if (!std::ranges::is_sorted(hits, {}, order)) std::ranges::sort(hits, {}, order);
  hits.erase(hits.begin(), hits.begin() + static_cast<ptrdiff_t>(std::min<uint64_t>(all.offset, hits.size())));
  hits.resize(std::min<uint64_t>(all.count, hits.size()));
  return all;
}

void Results::put_reply(std::string& out, bool is_resp3) const {
  const size_t parts = 1 + (shows_scores ? 1 : 0) + (shows_content ? 1 : 0);
  if (is_resp3) {
    put_map(out, 5);
    put_simple(out, "attributes");
    put_array(out, 0);
    put_simple(out, "format");
    put_simple(out, "STRING");
    put_simple(out, "results");
    put_array(out, hits.size());
  } else {
    put_array(out, 1 + parts * hits.size());
    put_integer(out, static_cast<int64_t>(total));
  }
  const auto name = [&](std::string_view text) {
    if (is_resp3) put_simple(out, text);
  };
  for (const Hit& hit : hits) {
    if (is_resp3) put_map(out, parts + 1);
    name("id");
    put_bulk(out, hit.key);
    if (shows_scores) name("score");
    if (shows_scores) put_double(out, fmt::format("{}", hit.score));
    if (shows_content) name("extra_attributes");
    if (shows_content) put_fields(out, hit);
    name("values");
    if (is_resp3) put_array(out, 0);
  }
  if (!is_resp3) return;
  name("total_results");
  put_integer(out, static_cast<int64_t>(total));
  name("warning");
  put_array(out, 0);
}

std::string Statistics::encoded() const {
  std::string encoding;
  Writer out(encoding);
  out.blob(definition);
  for (const uint64_t number : {keys, flawed_keys, words, bytes, unlinked_vectors}) out.u64(number);
  return encoding;
}

Result<Statistics> Statistics::merged(kv::Args parts) {
  Statistics all;
  for (const std::string_view part : parts) {
    Reader in(part);
    all.definition = in.blob();
    for (uint64_t* sum : {&all.keys, &all.flawed_keys, &all.words, &all.bytes, &all.unlinked_vectors}) *sum += in.u64();
    TRY(check_end(in));
  }
  return all;
}

}  // namespace mneme::search
