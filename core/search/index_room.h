// Divides the memory that a node has for indexes, and decides which index is given up if they do not fit together.
//
// A definition has one *claim* on a node, and each of its shards there has a *share* of that claim. Every byte of an
// index is counted in its share. Any index may use the whole room, so what has fitted before a restart fits after it.
// When the room is full, the node frees memory in this order:
//
//   1. It rebuilds an index that has lost most of its keys, but still has memory reserved for their ids.
//   2. It gives up the indexes of shards that serve no clients, such as the new ones during a reshard.
//   3. It gives up the largest index that is being built.
//   4. It gives up the index that has grown most since the room was last below seven eighths.
//
// So an index that overflows does not cause others to be given up. The node tries such an index again as soon as there
// is a tenth more room, a tenth less data, or a change of the one key that has made it overflow. After any other write,
// it tries again with growing pauses.
#pragma once

#include <list>
#include <map>

#include "core/search/index/index.h"

namespace mneme::search {

class IndexRoom : public std::enable_shared_from_this<IndexRoom> {
 public:
  // Why a claim was given up. Lasts until its indexes are ready again.
  struct Shortage {
    size_t room = 0;                 // The max room that any attempt has had.
    uint64_t data_bytes = 0;         // see Conditions
    std::optional<std::string> key;  // A key that has taken much of the room by itself.
    Duration pause{};                // doubles with each attempt
    Instant retry_at;
    bool may_be_over = false;  // the current attempt has better conditions, so searches wait for it
  };

  struct Claim {
    const std::shared_ptr<const std::string> definition;
    const std::string name;
    const uint64_t layout;  // The layout of its shards (core/shard/layout.h).

    bool is_given_up = false;  // While this is true, the claim must get no new share.
    bool is_ready = false;     // True if the index is ready on all its shards. The caller sets it before each review().
    std::optional<Shortage> shortage;
    Instant begun_at;                 // The start of the current attempt.
    uint64_t written_when_begun = 0;  // see Conditions
    std::weak_ptr<const Blueprint> blueprint;

    bool lacks_room() const { return shortage && !shortage->may_be_over; }
  };

  class Share {
   public:
    Share(IndexRoom& room, std::shared_ptr<Claim> claim, size_t bytes);
    ~Share();
    Share(const Share&) = delete;
    Share& operator=(const Share&) = delete;

    const std::shared_ptr<Claim> claim;
    size_t unused_bytes = 0;  // see Index

    size_t bytes() const { return bytes_; }
    // The result's grow() waits while other indexes are freed.
    Footprint footprint(storage::Pace& pace);
    bool is_ready() const { return is_ready_; }
    void set_ready();
    // The index of a discarded share is garbage: it must stop growing, and is freed soon.
    bool is_discarded() const { return is_discarded_; }
    void discard();

   private:
    friend IndexRoom;
    const std::shared_ptr<IndexRoom> room_;
    const std::list<Share*>::iterator place_;
    size_t bytes_ = 0;
    size_t settled_bytes_ = 0;  // bytes_ when the room was last below seven eighths, or when the index became ready.
    bool is_ready_ = false;
    bool is_discarded_ = false;
  };

  // `longest_wait` bounds the wait for discarded indexes to be freed. After it, the other indexes may exceed the limit
  // by the bytes that are still to be freed.
  IndexRoom(Env& env, Duration longest_wait) : has_garbage(env.scheduler), env_(env), longest_wait_(longest_wait) {}

  size_t limit = SIZE_MAX / 4;
  uint64_t live_layout = 0;
  fiber::Condition has_garbage;

  size_t bytes() const { return bytes_; }
  size_t garbage_bytes() const;

  std::shared_ptr<Claim> claim_of(const kv::indexes::Definition& definition, uint64_t layout);
  // Parses the definition, unless a share has its blueprint.
  std::shared_ptr<const Blueprint> blueprint_of(Claim& claim);
  void give_up(Claim& claim);
  // Records that `key` is the reason why the claim was given up.
  void blame(Claim& claim, std::string_view key);
  // Call for each write of a key. Returns true if a claim will be tried again.
  bool note_change(std::string_view key);

  struct Conditions {
    uint64_t data_bytes = 0;     // The data of all replicas of the node.
    uint64_t written_bytes = 0;  // The bytes written since the node started.
  };
  // Enforces a limit that was lowered, and lets claims that were given up try again. Returns true if one may.
  bool review(Conditions conditions);

 private:
  size_t make_room(Share& share);
  void free_some();
  bool review_shortage(Claim& claim);
  void forget_key(Claim& claim);

  Env& env_;
  const Duration longest_wait_;
  size_t bytes_ = 0;
  Conditions conditions_;
  std::list<Share*> shares_;
  // Keyed by layout and name. For a moment, two shards may have different definitions with one name.
  std::multimap<std::pair<uint64_t, std::string>, std::weak_ptr<Claim>> claims_;
  std::multimap<std::string, std::weak_ptr<Claim>, std::less<>> by_blamed_key_;
  fiber::Condition freed_{env_.scheduler};
};

}  // namespace mneme::search
