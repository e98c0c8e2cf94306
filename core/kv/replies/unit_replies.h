// The replies to the commands of one unit, in one buffer.
//
//   put_ok(replies.buffer());   // for each command
//   replies.end_reply();
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/bytes.h"
#include "core/kv/replies/refusal.h"
#include "core/store/limits.h"

namespace mneme::kv {

class UnitReplies {
 public:
  size_t size() const { return ends_.size(); }
  // The canonical reply (core/protocol/reply.h). For a refusal, this is its error message.
  std::string_view text(size_t nth) const {
    const size_t begin = nth == 0 ? 0 : ends_[nth - 1];
    return is_uniform_ ? std::string_view(buffer_) : std::string_view(buffer_.data() + begin, ends_[nth] - begin);
  }
  Refusal refusal(size_t nth) const {
    const auto found = refusals_.find(is_uniform_ ? 0 : nth);
    return found != refusals_.end() ? found->second : Refusal();
  }
  bool has_refusal() const { return !refusals_.empty(); }

  std::string& buffer() { return buffer_; }
  const std::string& buffer() const { return buffer_; }
  void end_reply(const Refusal& refusal = {}) {
    if (refusal) refusals_[size()] = refusal;
    ends_.push_back(buffer_.size());
  }
  // Gives all commands one reply, which the caller appends to the result.
  std::string& replace_all(const Refusal& refusal = {}) {
    is_uniform_ = true;
    refusals_.clear();
    if (refusal) refusals_[0] = refusal;
    buffer_.clear();
    return buffer_;
  }

  // Frees large buffers, because a node may have thousands of shards. Call it after clear().
  void shrink() {
    reuse(buffer_, 32 * limits::kKiB);
    reuse(ends_, limits::kKiB);
  }
  void clear() {
    buffer_.clear();
    ends_.clear();
    if (has_refusal()) refusals_.clear();
    is_uniform_ = false;
  }

 private:
  std::string buffer_;
  std::vector<size_t> ends_;
  std::map<size_t, Refusal> refusals_;
  bool is_uniform_ = false;  // after replace_all()
};

}  // namespace mneme::kv
