#include "sim/store/oracles/claims/deliveries.h"

#include "core/base/hash.h"
#include "core/raft/text.h"

namespace mneme::sim {

namespace {

// Does not use raft::encode(), whose mistakes it must show.
uint64_t digest_of_message(const raft::Message& m) {
  uint64_t digest = 0;
  auto add = [&](auto... fields) { ((digest = fold(digest, static_cast<uint64_t>(fields))), ...); };
  add(m.from.value, m.to.value, m.type, m.reject, m.suspect, m.transfer, m.quiesce, m.term.value, m.log.index.value,
      m.log.term.value, m.hint.index.value, m.hint.term.value, m.commit.value, m.round);
  for (const raft::Entry& entry : m.entries)
    add(entry.term.value, entry.index.value, entry.kind, entry.payload_bytes());
  return digest;
}

class DeliveryObserver final : public replica::RaftObserver {
 public:
  DeliveryObserver(UndeliveredMessages& undelivered, std::function<void(std::string)> violated)
      : undelivered_(undelivered), violated_(std::move(violated)) {}

  void sending(const raft::Message& message) override { ++undelivered_[digest_of_message(message)]; }

  void receiving(const raft::Message& message, Instant /*now*/) override {
    if (message.type == raft::MessageType::kSnapshot) return;
    const auto sent = undelivered_.find(digest_of_message(message));
    if (sent == undelivered_.end())
      return violated_("receives a message that was not sent, or not that often: " + raft::text_of(message));
    if (--sent->second == 0) undelivered_.erase(sent);
  }

 private:
  UndeliveredMessages& undelivered_;
  std::function<void(std::string)> violated_;
};

}  // namespace

std::unique_ptr<replica::RaftObserver> observe_deliveries(UndeliveredMessages& undelivered,
                                                          std::function<void(std::string)> violated) {
  return std::make_unique<DeliveryObserver>(undelivered, std::move(violated));
}

}  // namespace mneme::sim
