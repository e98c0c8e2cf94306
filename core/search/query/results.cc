#include "core/search/query/results.h"

#include <algorithm>
#include <array>
#include <bit>

#include "core/base/check.h"

namespace mneme::search {

namespace {

constexpr size_t kBytesOfHead = 42;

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
  CHECK(count_ > 0);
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

}  // namespace mneme::search
