#include "core/storage/memory_run.h"

#include <algorithm>
#include <bit>

#include "core/base/bytes.h"
#include "core/base/check.h"

namespace mneme::storage {

namespace {

constexpr size_t kEntriesPerStart = 16;
constexpr size_t kFilterBitsInMemory = 12;
constexpr size_t kDigitBytes = 16;     // The key bytes that an Item holds.
constexpr size_t kMaxEqualBytes = 48;  // keys that are equal so far are compared whole
// Capacities that an empty builder keeps. A node may have thousands of builders.
constexpr size_t kKeptBytes = 4096;
constexpr size_t kKeptItems = 64;

// The entry at the offset, and its encoding.
std::pair<Entry, std::string_view> entry_at(std::string_view encoded, size_t at) {
  std::string_view rest = encoded.substr(at);
  Entry entry;
  CHECK(take_entry(rest, entry));
  return {entry, encoded.substr(at, encoded.size() - at - rest.size())};
}

class MemoryCursor final : public Cursor {
 public:
  explicit MemoryCursor(std::shared_ptr<const MemoryRun> run) : run_(std::move(run)) {}

 private:
  Result<std::string_view> chunk_with(std::string_view key) override { return run_->from(key); }
  std::optional<std::string_view> next_chunk() override { return std::string_view(); }

  std::shared_ptr<const MemoryRun> run_;
};

size_t size_of(MemoryRunBuilder::Parts parts) {
  size_t size = 0;
  for (const std::string_view part : parts) size += part.size();
  return size;
}

}  // namespace

MemoryRun::MemoryRun(std::string encoded, std::vector<size_t> starts, std::string filter, Gauge gauge)
    : encoded_(std::move(encoded)), starts_(std::move(starts)), filter_(std::move(filter)), gauge_(std::move(gauge)) {
  *gauge_ += bytes();
}

std::string_view MemoryRun::from(std::string_view key) const {
  const auto after = std::partition_point(starts_.begin() + 1, starts_.end(),
                                          [&](size_t at) { return entry_at(encoded_, at).first.key <= key; });
  return encoded().substr(*(after - 1));
}

std::unique_ptr<Cursor> cursor_of(std::shared_ptr<const MemoryRun> run) {
  return std::make_unique<MemoryCursor>(std::move(run));
}

void MemoryRunBuilder::Item::take_digits(std::string_view key) {
  uint8_t digits[kDigitBytes] = {};
  if (key.size() >= kDigitBytes)
    std::memcpy(digits, key.data(), kDigitBytes);
  else
    std::ranges::copy(key, digits);
  high = std::byteswap(load_le<uint64_t>(digits));
  low = std::byteswap(load_le<uint64_t>(digits + 8));
}

void MemoryRunBuilder::add(Parts key, Parts value, EntryKind kind) {
  const size_t at = bytes_.size();
  const size_t key_size = size_of(key);
  const size_t value_size = size_of(value);
  Item item{.at = at};
  bytes_.resize_and_overwrite(at + 2 * kMaxVarintBytes + key_size + value_size, [&](char* bytes, size_t) {
    char* const key_begin = write_entry_head(bytes + at, key_size, value_size, kind);
    char* to = key_begin;
    for (const Parts parts : {key, value})
      for (const std::string_view part : parts) to = std::copy_n(part.data(), part.size(), to);
    item.take_digits({key_begin, key_size});
    return static_cast<size_t>(to - bytes);
  });
  items_.push_back(item);
}

void MemoryRunBuilder::add_encoded(std::string_view entries) {
  for (Entry entry; take_entry(entries, entry);) add({entry.key}, {entry.value}, entry.kind);
}

void MemoryRunBuilder::truncate(size_t entries) {
  if (entries == items_.size()) return;
  bytes_.resize(items_[entries].at);
  items_.resize(entries);
}

// Sorts by 16 bytes at a time, because the elements of a collection have a long prefix in common. The digits of the
// items begin after `equal_bytes`. The last entry of a key comes first.
void MemoryRunBuilder::sort(std::span<Item> items, size_t equal_bytes) const {
  auto key_of = [this](const Item& item) { return entry_at(bytes_, item.at).first.key; };
  auto digits_of = [](const Item& item) { return static_cast<unsigned __int128>(item.high) << 64 | item.low; };
  if (!std::ranges::is_sorted(items, {}, digits_of)) std::ranges::sort(items, {}, digits_of);
  equal_bytes += kDigitBytes;
  while (!items.empty()) {
    size_t count = 1;
    while (count < items.size() && digits_of(items[count]) == digits_of(items[0])) ++count;
    const std::span<Item> equal = items.first(count);
    items = items.subspan(count);
    if (count > 2 && equal_bytes < kMaxEqualBytes) {
      for (Item& item : equal) {
        const std::string_view key = key_of(item);
        item.take_digits(key.substr(std::min(equal_bytes, key.size())));
      }
      sort(equal, equal_bytes);
    } else if (count > 1) {
      std::sort(equal.begin(), equal.end(), [&](const Item& a, const Item& b) {
        const int order = key_of(a).compare(key_of(b));
        return order != 0 ? order < 0 : a.at > b.at;
      });
    }
  }
}

std::shared_ptr<const MemoryRun> MemoryRunBuilder::build(const Gauge& gauge) {
  if (items_.empty()) return nullptr;
  sort(items_, 0);
  std::string encoded;
  encoded.reserve(bytes_.size());
  std::vector<size_t> starts;
  std::vector<FilterProbe> parts;
  std::string_view last_key;
  size_t count = 0;
  for (const Item& item : items_) {
    const auto [entry, bytes] = entry_at(bytes_, item.at);
    if (count > 0 && entry.key == last_key) continue;
    if (count++ % kEntriesPerStart == 0) starts.push_back(encoded.size());
    encoded += bytes;
    last_key = entry.key;
    if (const std::string_view prefix = prefix_of_part(entry); !prefix.empty()) parts.emplace_back(prefix);
  }
  if (encoded.size() < bytes_.size() / 8 * 7) encoded.shrink_to_fit();
  reuse(bytes_, kKeptBytes);
  reuse(items_, kKeptItems);
  return std::make_shared<const MemoryRun>(std::move(encoded), std::move(starts),
                                           make_filter(parts, kFilterBitsInMemory), gauge);
}

}  // namespace mneme::storage
