// Applies the commands of an append-only file or of a stream of replication to the target: in order, and each once.
//
//   replayer.take_over();                  // reads the position of an earlier import, and shuts that one out
//   replayer.mark(position);
//   replayer.replay_batch(in, &live);      // again and again
//
// A key of the target, the marker, has the position in the source (replica/marker.h). Each batch is one transaction
// that watches and moves the marker. So after any failure the marker tells whether the batch was applied, and a delayed
// copy has no effect.
//
// A command that no transaction can have, such as FLUSHALL, is sent alone and with a number, while there is no marker.
// An import that dies just then cannot be continued. All functions that return a Result suspend.
#pragma once

#include "cmd/store/import/account.h"
#include "cmd/store/import/replica/marker.h"
#include "cmd/store/import/replica/stale_keys.h"
#include "cmd/store/import/target.h"
#include "core/backup/rdb/byte_stream.h"

namespace mneme::cmd::importing {

// The code of errors after which any key may be missing in the cluster, so no import may continue.
inline constexpr ErrorCode kLostTrack = ErrorCode::kNotFound;
[[nodiscard]] std::unexpected<Error> slots_have_moved();

class Replayer {
 public:
  // `part` names the source among the masters of its cluster, and is empty without a cluster.
  Replayer(Target& target, Account& account, const std::string& part);

  Result<void> take_over();
  Result<void> mark(const Position& position) { return commit({}, &position); }
  Result<void> save();  // writes the marker if the account or the stale keys have changed it
  const Position& position() const { return position_; }
  std::vector<env::Address>& peers() { return peers_; }  // The replayer only saves them in the marker.
  StaleKeys& stale() { return stale_; }
  const StaleKeys& stale() const { return stale_; }
  void give_up_stale(const std::string& reason);
  // The source is known to have the JSON module of Redis 8, so writes need no probes (replica/document_write.h).
  void trust_documents() { needs_probes_ = false; }
  // A time to live is in doubt from a JSON.SET of the root until the source sets it anew. This function marks the keys
  // that are still in doubt as stale, or reports them as defects. replay_batch() calls it for a live source.
  void settle_expiries();

  // A running server, from which the caller fetches the stale keys. If the source is a file, a failed write is lost.
  struct LiveSource {
    std::function<bool()> has_more;
    std::function<Result<std::vector<std::string>>(const Write&)> find_keys;
  };
  // Applies the next command, and a bounded number of those that have arrived. Returns whether one of them must have
  // come from a client; a deletion may also stand for an expiry. Fails with kBusy if another import has taken over.
  Result<bool> replay_batch(backup::rdb::ByteStream& in, const LiveSource* live);

 private:
  Result<void> add(std::vector<std::string> words, const Position& after);
  Result<void> apply(std::span<const Write> writes, const Position& end);
  Result<void> apply_alone(const Write& write, const Position& end);
  void note_refusal(const Write& write, std::string_view reason);
  void note_results(const Write& write, std::span<const protocol::Reply> results);
  void follow_expiries(const Write& write);
  void settle_expiry(const KeyName& key);
  std::string marker_at(const Position& position, std::span<const Write> unjudged = {}) const;
  Result<void> commit(std::span<const Write> writes, const Position* end);
  Result<void> attempt(Connection& node, std::span<const Write> writes, const std::string& marked);

  Target& target_;
  Account& account_;
  const std::string marker_;
  const bool is_part_;
  uint64_t serial_;     // begins at random, so no two values of the marker are equal
  std::string marked_;  // The marker's value; empty if there is no marker.
  Position position_;
  std::vector<env::Address> peers_;
  WriteParser parser_;
  StaleKeys stale_;
  bool needs_probes_ = true;
  std::set<KeyName> doubted_expiries_;
  // The state of the running replay_batch().
  const LiveSource* live_ = nullptr;
  std::vector<Write> batch_;
  // Points into batch_, at the first write whose refusal only the cluster's reply has shown.
  const Write* first_refused_ = nullptr;
};

// Reports the write in the account if the cluster does not get it, or its result may differ.
void note_defects(const Write& write, Account& account);

}  // namespace mneme::cmd::importing
