// Applies the commands of an append-only file or of a stream of replication to the target: in order, and each once.
//
//   replayer.take_over();                  // reads the position of an earlier import, and shuts that one out
//   replayer.mark(position);
//   replayer.replay_batch(in, is_waiting); // again and again
//
// A key of the target, the marker, has the position in the source and Account::gaps(). Each batch is one transaction
// that watches and moves the marker. So after any failure the marker tells whether the batch was applied, and a delayed
// copy has no effect.
//
// A command that no transaction can have, such as FLUSHALL, is sent alone and with a number, while there is no marker.
// An import that dies just then cannot be continued. All functions that return a Result suspend.
#pragma once

#include "cmd/store/import/account.h"
#include "cmd/store/import/target.h"
#include "core/backup/rdb/byte_stream.h"
#include "core/kv/command.h"

namespace mneme::cmd::importing {

inline constexpr std::string_view kMarkerPrefix = "mneme:import:";
inline constexpr uint32_t kMarkerDatabase = limits::kDatabases - 1;
[[nodiscard]] inline bool is_marker(uint32_t database, std::string_view key) {
  return database == kMarkerDatabase && key.starts_with(kMarkerPrefix);
}

struct Position {
  std::string history;  // the source's id of replication; empty: no other import can continue here
  int64_t offset = 0;
  uint32_t database = 0;  // that the commands have selected
};

class Replayer {
 public:
  // `part`: names the source among the masters of its cluster; empty without a cluster.
  Replayer(Target& target, Account& account, const std::string& part);

  Result<void> take_over();
  Result<void> mark(const Position& position) { return commit({}, &position); }
  Result<void> remove_marker() { return commit({}, nullptr); }
  const Position& position() const { return position_; }

  // Applies the next command, and a bounded number of further ones while `is_waiting` is true. Returns whether one of
  // them must have come from a client; a DEL may also stand for an expiry. kBusy: another import has taken over.
  Result<bool> replay_batch(backup::rdb::ByteStream& in, const std::function<bool()>& is_waiting);

 private:
  struct Write {
    const kv::CommandSpec* spec;
    std::vector<std::string> words;
    Position after;
  };

  Result<void> add(std::vector<std::string> words, Position& position, std::vector<Write>& writes);
  Result<void> apply(std::span<const Write> writes, const Position& end);
  Result<void> apply_alone(const Write& write, const Position& end);
  void note_refusal(const Write& write, std::string_view reason);
  Result<void> commit(std::span<const Write> writes, const Position* end);
  Result<void> attempt(Pipeline& node, std::span<const Write> writes, const std::string& marked);

  Target& target_;
  Account& account_;
  const std::string marker_;
  const bool is_part_;
  uint64_t serial_;     // begins at random, so no two values of the marker are equal
  std::string marked_;  // its value; empty: there is none
  Position position_;
};

// True for commands of the source that change no data, such as PING and PUBLISH.
[[nodiscard]] bool is_no_write(std::string_view name);

}  // namespace mneme::cmd::importing
