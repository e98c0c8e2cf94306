#include "core/search/query/results.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "core/protocol/reply.h"

namespace mneme::search {

using namespace protocol;

namespace {

constexpr size_t kBytesOfHead = 42;

void put_fields(std::string& out, const Hit& hit) {
  put_map(out, hit.field_count);
  for (Reader in(hit.fields); !in.at_end();) put_bulk(out, in.blob());
}

}  // namespace

std::unexpected<Error> malformed_part() {
  return fail(ErrorCode::kCorrupt, "ERR the reply of a shard's index is malformed");
}

void ResultsWriter::add_hit(std::string_view key, std::string_view nearness, std::string_view rank, double score) {
  Writer out(hits_);
  for (const std::string_view text : {key, nearness, rank}) out.blob(text);
  out.u64(std::bit_cast<uint64_t>(score));
  field_count_at_ = hits_.size();
  field_count_ = 0;
  out.u32(field_count_);
  ++count_;
}

void ResultsWriter::add_field(std::string_view name, std::string_view value) {
  Writer out(hits_);
  out.blob(name);
  out.blob(value);
  ++field_count_;
  std::ranges::copy(std::bit_cast<std::array<char, sizeof field_count_>>(field_count_),
                    hits_.begin() + static_cast<ptrdiff_t>(field_count_at_));
}

size_t ResultsWriter::size() const { return kBytesOfHead + hits_.size(); }

void ResultsWriter::append_to(std::string& out) const {
  Writer writer(out);
  for (const uint64_t number : {head.total, head.nearest, head.offset, head.count, count_}) writer.u64(number);
  writer.u8(head.shows_scores ? 1 : 0);
  writer.u8(head.shows_content ? 1 : 0);
  const size_t begin = out.size();
  out.resize_and_overwrite(begin + hits_.size(), [&](char* bytes, size_t) {
    std::copy(hits_.begin(), hits_.end(), bytes + begin);  // NOLINT(modernize-use-ranges): this one copies whole blocks
    return begin + hits_.size();
  });
}

ResultsReader::ResultsReader(std::string_view bytes) : bytes_(bytes) {
  for (uint64_t* number : {&head.total, &head.nearest, &head.offset, &head.count, &left_}) *number = in_.u64();
  head.shows_scores = in_.u8() != 0;
  head.shows_content = in_.u8() != 0;
}

std::optional<HitView> ResultsReader::next() {
  if (left_ == 0) return std::nullopt;
  --left_;
  HitView hit;
  for (std::string_view* text : {&hit.key, &hit.nearness, &hit.rank}) *text = in_.blob();
  hit.score = std::bit_cast<double>(in_.u64());
  hit.field_count = in_.u32();
  const std::string_view rest = bytes_.substr(bytes_.size() - in_.remaining());
  for (uint64_t words = uint64_t{2} * hit.field_count; words > 0 && in_.ok(); --words) in_.blob();
  hit.fields = rest.substr(0, rest.size() - in_.remaining());
  return in_.ok() ? std::optional(hit) : std::nullopt;
}

Result<void> ResultsReader::check() const {
  if (in_.ok() && (left_ > 0 || in_.at_end())) return {};
  return malformed_part();
}

void Page::put_reply(std::string& out, bool is_resp3) const {
  const size_t parts = 1 + (head.shows_scores ? 1 : 0) + (head.shows_content ? 1 : 0);
  constexpr size_t kFramingOfHit = 128;
  size_t bytes = kFramingOfHit;
  for (const Hit& hit : hits)
    bytes += hit.key.size() + hit.fields.size() * 9 / 8 + size_t{4} * hit.field_count +
             (is_resp3 || parts > 1 ? kFramingOfHit : kFramingOfHit / 8);
  if (bytes > out.size()) out.reserve(out.size() + bytes);  // growing by doubling would take three times the memory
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
    put_integer(out, static_cast<int64_t>(head.total));
  }
  const auto name = [&](std::string_view text) {
    if (is_resp3) put_simple(out, text);
  };
  for (const Hit& hit : hits) {
    if (is_resp3) put_map(out, parts + 1);
    name("id");
    put_bulk(out, hit.key);
    if (head.shows_scores) name("score");
    if (head.shows_scores) put_double(out, fmt::format("{}", hit.score));
    if (head.shows_content) name("extra_attributes");
    if (head.shows_content) put_fields(out, hit);
    name("values");
    if (is_resp3) put_array(out, 0);
  }
  if (!is_resp3) return;
  name("total_results");
  put_integer(out, static_cast<int64_t>(head.total));
  name("warning");
  put_array(out, 0);
}

}  // namespace mneme::search
