#include "core/kv/locks/command_order.h"

#include "core/base/check.h"

namespace mneme::kv {

uint64_t CommandOrder::add(std::string_view command) {
  constexpr size_t kMaxPending = 256;
  size_t bytes = command.size();
  for (const auto& [number, other] : pending_) bytes += other->size();
  if (!pending_.empty() && (pending_.size() >= kMaxPending || bytes > limits::kMaxCommandBytes)) return 0;
  pending_[++last_] = std::make_shared<const std::string>(command);
  return last_;
}

void CommandOrder::note_applied(uint64_t cluster, uint64_t number, std::string reply) {
  CHECK(!has_applied(cluster, number));
  cluster_ = cluster;
  last_ = number;
  last_reply_ = std::move(reply);
}

uint64_t CommandOrder::digest() const {
  if (last_ == 0) return 0;
  uint64_t digest = fold(fold(mix(cluster_), last_), last_reply_.size());
  for (const auto& [number, command] : pending_) digest = fold(fold(digest, number), command->size());
  return digest;
}

void CommandOrder::encode(std::string& out) const {
  Writer writer(out);
  writer.u64(cluster_);
  writer.u64(last_);
  writer.blob(last_reply_);
  writer.u32(static_cast<uint32_t>(pending_.size()));
  for (const auto& [number, command] : pending_) {
    writer.u64(number);
    writer.blob(*command);
  }
}

void CommandOrder::decode(Reader& in) {
  cluster_ = in.u64();
  last_ = in.u64();
  last_reply_ = in.blob();
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    const uint64_t number = in.u64();
    pending_[number] = std::make_shared<const std::string>(in.blob());
  }
}

}  // namespace mneme::kv
