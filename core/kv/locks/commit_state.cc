#include "core/kv/locks/commit_state.h"

#include "core/base/check.h"
#include "core/base/hash.h"

namespace mneme::kv {

void CommitState::add_record(const TransactionId& transaction, std::string releases) {
  releases.shrink_to_fit();
  const auto [record, is_new] = records_.emplace(transaction, std::make_shared<const std::string>(std::move(releases)));
  if (!is_new) return;
  records_digest_ += xxh3(*record->second, transaction.number);
  record_bytes_ += record->second->size();
}

void CommitState::forget(const TransactionId& transaction) {
  if (const auto record = records_.extract(transaction)) {
    records_digest_ -= xxh3(*record.mapped(), transaction.number);
    record_bytes_ -= record.mapped()->size();
  }
  CHECK(!records_.empty() || records_digest_ == 0);
}

bool CommitState::resolve(const TransactionId& transaction) {
  if (records_.contains(transaction)) return true;
  if (transaction.round == round_) ++round_;
  return false;
}

uint64_t CommitState::digest() const {
  return locks.digest() + order.digest() + records_digest_ + (round_ != 0 ? mix(round_) : 0);
}

std::string CommitState::encoded() const {
  std::string bytes;
  locks.encode(bytes);
  Writer writer(bytes);
  writer.u64(round_);
  writer.u32(static_cast<uint32_t>(records_.size()));
  for (const auto& [transaction, releases] : records_) {
    transaction.encode(bytes);
    writer.blob(*releases);
  }
  if (order.last() != 0 || locks.has_escalation()) order.encode(bytes);
  if (locks.has_escalation()) locks.encode_escalation(bytes);
  return bytes;
}

bool CommitState::decode(std::string_view bytes) {
  Reader in(bytes);
  locks.decode(in);
  round_ = in.u64();
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) {
    const TransactionId transaction = TransactionId::decode(in);
    add_record(transaction, std::string(in.blob()));
  }
  if (in.ok() && !in.at_end()) order.decode(in);
  if (in.ok() && !in.at_end()) locks.decode_escalation(in);
  return in.ok() && in.at_end();
}

}  // namespace mneme::kv
