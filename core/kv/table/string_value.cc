#include "core/kv/table/string_value.h"

#include "core/kv/pages/bit_kernels.h"
#include "core/kv/table/pager.h"

namespace mneme::kv {

namespace {

constexpr char kAbsentBytes[4096] = {};

// Like StringValue::visit(). The visitor also gets the chunk that has the segment, or null for a whole string or for
// absent bytes.
void visit_segments(const StringValue& value, size_t begin, size_t end, auto visitor) {
  end = std::min(end, value.size);
  if (begin >= end) return;
  if (value.kind != Kind::kLargeString) {
    visitor(begin, value.bytes.substr(begin, end - begin), nullptr);
    return;
  }
  const auto pass = [&](std::string_view segment, const Field* chunk) {
    segment = segment.substr(0, end - begin);
    value.meter->spend(kWorkOfVisit + segment.size() / 8);
    value.meter->check();
    begin = visitor(begin, segment, chunk) ? begin + segment.size() : end;
  };
  const auto pass_zeros = [&](size_t until) {
    while (begin < std::min(until, end)) pass({kAbsentBytes, std::min(sizeof kAbsentBytes, until - begin)}, nullptr);
  };
  const auto pass_chunk = [&](size_t offset, const Field& chunk) {
    pass_zeros(offset);
    if (begin < end && begin < offset + chunk.value().size()) pass(chunk.value().substr(begin - offset), &chunk);
    return begin < end;
  };
  const LargeValue& chunks = value.chunks;
  const size_t first = begin - begin % value.chunk_bytes;
  if (end <= first + value.chunk_bytes) {
    if (const Field* chunk = chunks.pager->find(chunks, ChunkName(first))) pass_chunk(first, *chunk);
  } else {
    const size_t rank = chunks.pager->lower_bound(chunks, Order::kByName, {first});
    chunks.pager->visit(chunks, Order::kByName, {rank, rank + (end - first - 1) / value.chunk_bytes + 1},
                        Viewed::kInPassing, [&](TreePage::Item item) { return pass_chunk(item.number, *item.field); });
  }
  pass_zeros(end);
}

}  // namespace

void StringValue::visit(size_t begin, size_t end, const Visitor& visitor) const {
  visit_segments(*this, begin, end,
                 [&](size_t offset, std::string_view segment, const Field*) { return visitor(offset, segment); });
}

void StringValue::append_to(std::string& out, size_t begin, size_t end) const {
  visit(begin, end, [&](size_t, std::string_view segment) {
    out += segment;
    return true;
  });
}

uint8_t StringValue::byte_at(size_t offset) const {
  char byte = 0;
  visit(offset, offset + 1, [&](size_t, std::string_view segment) {
    byte = segment[0];
    return true;
  });
  return static_cast<uint8_t>(byte);
}

uint64_t StringValue::ones(size_t begin, size_t end) const {
  uint64_t sum = 0;
  visit_segments(*this, begin, end, [&](size_t, std::string_view segment, const Field* chunk) {
    if (chunk != nullptr && segment.size() == chunk->value().size()) {
      if (chunk->has_ones == 0) {
        chunk->name_size_or_ones = bitmaps::ones_in(segment);
        chunk->has_ones = 1;
      }
      sum += chunk->name_size_or_ones;
    } else if (segment.data() != kAbsentBytes) {
      sum += bitmaps::ones_in(segment);
    }
    return true;
  });
  return sum;
}

}  // namespace mneme::kv
