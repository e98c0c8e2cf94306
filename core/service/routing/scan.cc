#include "core/service/routing/scan.h"

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/rows/scan_options.h"
#include "core/kv/stored/layout.h"
#include "core/protocol/reply.h"
#include "core/service/elements.h"

namespace mneme::node {

namespace {

// The end of the slots that the shard owns without a gap from `slot` on.
uint16_t end_of_range(const shard::Shard& owner, uint16_t slot) {
  for (shard::SlotRange range : owner.slots.ranges())
    if (range.begin <= slot && slot < range.end) return range.end;
  CHECK(!"a slot's owner has it");
  return kSlots;
}

}  // namespace

Result<Scan> Scan::open(kv::Args args, size_t max_asks, uint64_t layout) {
  Scan scan;
  scan.layout_ = layout;
  scan.asks_left_ = max_asks;
  scan.cursor_ = TRY(parse_scan_cursor(args[1], layout));
  scan.options_ = args.subspan(2);
  kv::ScanOptions options;
  if (auto wrong = kv::parse_scan_options(scan.options_, options))
    return fail(ErrorCode::kInvalid, std::string(*wrong));
  scan.wanted_keys_ = static_cast<size_t>(options.count);
  return scan;
}

std::optional<Scan::Ask> Scan::next(const shard::Map& map, const ShardFilter& covers) {
  if (enough_) return std::nullopt;
  for (;; cursor_.slot = asked_end_) {
    if (cursor_.slot == kSlots) return std::nullopt;
    const shard::Shard* owner = map.shard(map.owner_of(cursor_.slot));
    CHECK(owner != nullptr);
    asked_end_ = end_of_range(*owner, cursor_.slot);
    if (cursor_.position != 0 || !covers || covers(*owner)) break;
  }
  position_ = std::to_string(cursor_.position);
  begin_ = std::to_string(cursor_.slot);
  end_ = std::to_string(asked_end_);
  const kv::CommandSpec* spec = kv::store_commands().find("mneme.page");
  CHECK(spec != nullptr);
  words_ = {spec->name, position_, begin_, end_};
  words_.insert(words_.end(), options_.begin(), options_.end());
  if (count_ > 0) {
    missing_keys_ = std::to_string(wanted_keys_ - count_);
    words_.insert(words_.end(), {"count", missing_keys_});
  }
  return Ask{spec, cursor_.slot, words_};
}

Result<void> Scan::take(std::string_view reply) {
  if (reply.starts_with('-')) {
    error_ = reply;
    enough_ = true;
    return {};
  }
  const size_t keys_before = keys_.size();
  const size_t count_before = count_;
  auto taken = [&]() -> Result<ScanCursor> {
    if (TRY(take_number(reply, '*')) != 2) return fail(ErrorCode::kCorrupt, "it is not a pair");
    const Element next = TRY(take_element(reply));
    Elements keys = TRY(Elements::open(reply));
    while (keys.left() > 0) {
      keys_ += TRY(keys.next()).whole;
      ++count_;
    }
    if (!next.text) return ScanCursor{.slot = asked_end_};
    const auto position = parse_integer(*next.text);
    if (!position || *position <= cursor_.position || *position >= kv::kScanPositions)
      return fail(ErrorCode::kCorrupt, "it has no later position");
    return ScanCursor{.slot = cursor_.slot, .position = static_cast<uint32_t>(*position)};
  }();
  if (!taken) {
    keys_.resize(keys_before);
    count_ = count_before;
    return fail(ErrorCode::kCorrupt, fmt::format("a shard's reply to a scan is malformed: {}", taken.error().message));
  }
  cursor_ = *taken;
  --asks_left_;
  // A shard that has more keys has looked at as many as the client wants.
  enough_ = cursor_.position != 0 || count_ >= wanted_keys_ || asks_left_ == 0;
  return {};
}

void Scan::answer(std::string& out) const {
  if (!error_.empty()) {
    out += error_;
    return;
  }
  protocol::put_array(out, 2);
  protocol::put_bulk(out, std::to_string(number_of(cursor_, layout_)));
  protocol::put_array(out, count_);
  out += keys_;
}

}  // namespace mneme::node
