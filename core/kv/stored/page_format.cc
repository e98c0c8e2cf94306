#include "core/kv/stored/page_format.h"

#include <algorithm>
#include <cstring>

#include "core/base/bytes.h"
#include "core/storage/entry.h"

namespace mneme::kv {

namespace {

using storage::append_varint;
using storage::take_varint;

enum PageChange : uint8_t { kInsertion, kReplacement, kErasure };

constexpr uint64_t kMaxTreeHeight = 64;
// Old and new values are compared in blocks of this size, to find the bytes that a replacement leaves unchanged.
constexpr size_t kComparedBytes = 16;

}  // namespace

void PageLink::encode(std::string& out) const {
  char bytes[5 * storage::kMaxVarintBytes];
  char* end = bytes;
  for (const uint64_t one : {uint64_t{number}, uint64_t{parts}, sums.count, sums.bytes})
    end = storage::write_varint(end, one);
  store_le(reinterpret_cast<uint8_t*>(end), sums.digest);
  out.append(bytes, static_cast<size_t>(end - bytes) + sizeof sums.digest);
}

std::optional<PageLink> PageLink::take(std::string_view& rest, uint64_t height) {
  ElementSums sums;
  uint64_t number = 0, parts = 0;
  for (uint64_t* one : {&number, &parts, &sums.count, &sums.bytes})
    if (!take_varint(rest, *one)) return std::nullopt;
  if (rest.size() < sizeof sums.digest || number == 0 || number >> 48 != 0 || parts == 0 || parts > UINT8_MAX ||
      sums.count == 0 || height > kMaxTreeHeight)
    return std::nullopt;
  sums.digest = load_le<uint64_t>(as_bytes(rest).data());
  rest.remove_prefix(sizeof sums.digest);
  return PageLink{sums, number, parts, height};
}

std::string PageDirectory::encoded() const {
  std::string bytes;
  append_varint(bytes, last_page);
  append_varint(bytes, longest_field);
  for (const PageLink& root : roots) {
    append_varint(bytes, root.height);
    root.encode(bytes);
  }
  return bytes;
}

std::optional<PageDirectory> PageDirectory::decode(std::string_view bytes) {
  PageDirectory directory;
  uint64_t longest = 0;
  if (!take_varint(bytes, directory.last_page) || !take_varint(bytes, longest) || longest > UINT32_MAX)
    return std::nullopt;
  directory.longest_field = static_cast<uint32_t>(longest);
  for (uint64_t height = 0; !bytes.empty();) {
    const std::optional<PageLink> root = take_varint(bytes, height) ? PageLink::take(bytes, height) : std::nullopt;
    if (!root) return std::nullopt;
    directory.roots.push_back(*root);
  }
  return directory;
}

void append_insertion(std::string& part, size_t place, FieldView element) {
  const size_t at = part.size();
  const auto [name, value] = element;
  part.resize_and_overwrite(at + 3 * storage::kMaxVarintBytes + name.size() + value.size(), [&](char* bytes, size_t) {
    char* to = storage::write_varint(bytes + at, 4 * place + kInsertion);
    to = storage::write_entry_head(to, element.name.size(), element.value.size(), storage::EntryKind::kValue);
    for (const std::string_view text : {element.name, element.value}) to = std::copy_n(text.data(), text.size(), to);
    return static_cast<size_t>(to - bytes);
  });
}

void append_replacement(std::string& part, size_t place, std::string_view old_value, std::string_view value) {
  const size_t common = std::min(old_value.size(), value.size()) / kComparedBytes * kComparedBytes;
  const auto are_equal = [&](size_t old_at, size_t at) {
    return std::memcmp(&old_value[old_at], &value[at], kComparedBytes) == 0;
  };
  size_t front = 0, back = 0;
  while (front < common && are_equal(front, front)) front += kComparedBytes;
  while (front + back < common &&
         are_equal(old_value.size() - back - kComparedBytes, value.size() - back - kComparedBytes))
    back += kComparedBytes;
  const std::string_view between = value.substr(front, value.size() - front - back);
  char bytes[4 * storage::kMaxVarintBytes];
  char* end = bytes;
  for (const size_t number : {4 * place + kReplacement, front, back, between.size()})
    end = storage::write_varint(end, number);
  part.append(bytes, static_cast<size_t>(end - bytes)).append(between);
}

void append_erasure(std::string& part, size_t place) { append_varint(part, 4 * place + kErasure); }

bool StoredPage::apply_change(std::string_view& rest) {
  uint64_t code = 0;
  if (!take_varint(rest, code) || code / 4 >= elements.size() + (code % 4 == kInsertion ? 1 : 0)) return false;
  const auto place = elements.begin() + static_cast<ptrdiff_t>(code / 4);
  if (code % 4 == kErasure) {
    elements.erase(place);
    return true;
  }
  if (storage::Entry entry; code % 4 == kInsertion && take_entry(rest, entry)) {
    elements.insert(place, {entry.key, entry.value});
    return true;
  }
  uint64_t front = 0, back = 0, length = 0;
  if (code % 4 != kReplacement || !take_varint(rest, front) || !take_varint(rest, back) || !take_varint(rest, length))
    return false;
  const std::string_view old = place->value;
  if (front > old.size() || back > old.size() - front || length > rest.size()) return false;
  place->value = rest.substr(0, length);
  rest.remove_prefix(length);
  if (front + back == 0) return true;
  auto joined = std::ranges::find_if(joined_, [old](const std::string& one) { return one.data() == old.data(); });
  if (joined == joined_.end()) joined = joined_.emplace_after(joined_.before_begin(), old);
  place->value = joined->replace(front, old.size() - front - back, place->value);
  return true;
}

bool StoredPage::decode(std::span<const std::string> parts, const PageLink& link) {
  constexpr size_t kUsualElements = 64;
  elements.clear();
  elements.reserve(kUsualElements);
  children.clear();
  joined_.clear();
  bytes = 0;
  for (std::string_view rest : parts) {
    bytes += kPartOverheadBytes + rest.size();
    while (!rest.empty())
      if (!apply_change(rest)) return false;
  }
  ElementSums sums;
  for (auto [name, value] : elements) {
    if (link.height == 0) {
      sums += ElementSums::of(name, value);
      continue;
    }
    const std::optional<PageLink> child = PageLink::take(value, link.height - 1);
    if (!child || !value.empty() || name.size() < sizeof(uint64_t)) return false;
    sums += children.emplace_back(*child).sums;
  }
  return sums == link.sums;
}

}  // namespace mneme::kv
