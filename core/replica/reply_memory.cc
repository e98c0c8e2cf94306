#include "core/replica/reply_memory.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/kv/replies/errors.h"
#include "core/replica/request.h"

namespace mneme::replica {

namespace {

// Each batch may have this fraction of Tuning::reply_bytes, whatever other batches hold: 64 KiB.
constexpr size_t kFreeShare = 1024;

bool may_have_effects(const kv::CommandSpec& spec) { return !spec.is(kv::kRead) && !spec.is(kv::kLocal); }

}  // namespace

void ReplyMemory::Share::add(Share other) {
  if (!other.all_) return;
  all_ = std::move(other.all_);
  bytes_ += other.bytes_;
}

void ReplyMemory::set_budget(size_t budget, const Tuning& tuning) {
  tuning_ = &tuning;
  max_bytes_ = budget == 0 ? kUnbounded : std::clamp(budget / 2, tuning.reply_bytes / 2 * 3, kUnbounded);
}

bool ReplyMemory::fits(size_t bytes, size_t earlier, bool may_use_reserve) const {
  if (bytes <= kShortBytes || earlier + bytes <= tuning_->reply_bytes / kFreeShare) return true;
  const bool has_reserve =
      may_use_reserve && earlier <= tuning_->batch_reply_bytes && bytes <= tuning_->kept_reply_bytes;
  return this->bytes() + bytes <= max_bytes_ + (has_reserve ? max_bytes_ / 4 : 0);
}

bool ReplyMemory::has_room(const kv::CommandSpec& spec, size_t bytes, size_t earlier) const {
  // The reply of a pop has the only copy of its elements, and has taken their memory from the cache.
  return fits(bytes, earlier, may_have_effects(spec)) || (earlier <= tuning_->batch_reply_bytes && spec.is(kv::kPops));
}

bool ReplyMemory::has_room_for_messages(size_t bytes, size_t earlier) const { return fits(bytes, earlier, true); }

ReplyMemory::Share ReplyMemory::hold(size_t bytes) {
  Share share;
  if (bytes <= kShortBytes) return share;
  share.all_ = held_;
  share.bytes_ = bytes;
  *held_ += bytes;
  return share;
}

void ReplyMemory::refuse(const kv::CommandSpec& spec, std::string& text) const {
  std::string error;
  protocol::put_error(
      error, fmt::format("ERR replies exceed the {} bytes that maxmemory leaves them on a node; {}", max_bytes_,
                         may_have_effects(spec) ? "the command was executed" : "ask for less"));
  text.swap(error);  // an assignment could keep the memory
}

void ReplyMemory::keep(Request& request, size_t earlier) {
  std::string& text = request.text;
  if (text.capacity() <= kShortBytes) return;
  request.held = {};
  if (!has_room(*request.spec, text.size(), earlier)) return refuse(*request.spec, text);
  if (text.capacity() > 2 * text.size()) text.shrink_to_fit();  // an error has replaced a long reply
  request.held = hold(text.size());
}

}  // namespace mneme::replica
