#include "core/kv/string_value.h"

#include "core/kv/table/pager.h"

namespace mneme::kv {

void StringValue::visit(size_t begin, size_t end, const Visitor& visitor) const {
  static constexpr char kZeros[4096] = {};
  end = std::min(end, size);
  if (begin >= end) return;
  if (kind != Kind::kLargeString) {
    visitor(begin, bytes.substr(begin, end - begin));
    return;
  }
  const auto pass = [&](std::string_view piece) {
    piece = piece.substr(0, end - begin);
    meter->spend(kWorkOfVisit + piece.size() / 8);
    meter->check();
    begin = visitor(begin, piece) ? begin + piece.size() : end;
  };
  const auto pass_chunk = [&](size_t offset, std::string_view chunk) {
    while (begin < std::min(offset, end)) pass({kZeros, std::min(sizeof kZeros, offset - begin)});
    if (begin < end && begin < offset + chunk.size()) pass(chunk.substr(begin - offset));
    return begin < end;
  };
  const size_t first = begin - begin % chunk_bytes;
  if (end <= first + chunk_bytes) {
    if (const Field* chunk = chunks.pager->find(chunks, ChunkName(first))) pass_chunk(first, chunk->value());
  } else {
    const size_t rank = chunks.pager->lower_bound(chunks, Order::kByName, {first});
    chunks.pager->visit(chunks, Order::kByName, {rank, rank + (end - first - 1) / chunk_bytes + 1}, Viewed::kInPassing,
                        [&](TreePage::Item item) { return pass_chunk(item.number, item.field->value()); });
  }
  pass_chunk(end, {});
}

void StringValue::append_to(std::string& out, size_t begin, size_t end) const {
  visit(begin, end, [&](size_t, std::string_view piece) {
    out += piece;
    return true;
  });
}

uint8_t StringValue::byte_at(size_t offset) const {
  std::string byte;
  append_to(byte, offset, offset + 1);
  return static_cast<uint8_t>(byte[0]);
}

}  // namespace mneme::kv
