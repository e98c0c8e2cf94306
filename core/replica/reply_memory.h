// Bounds the memory that replies take on a node, from their execution until their client or peer has them.
//
//   request.text = ...;
//   memory.keep(request, earlier);   // counts the text while the request has it, or replaces it by an error
//
// The bound is half of the node's budget, but always admits the longest single reply. Short replies are never refused,
// so clients that ask for little are served while another one asks for too much. The reply of a write cannot be asked
// for again, so the first ones of a batch may use a reserve of a quarter more, and those of pops are always kept.
//
// The bound is local: it drops replies, and never changes what a command does. No function suspends.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "core/kv/rows/command.h"
#include "core/store/tuning.h"

namespace mneme::replica {

struct Request;

class ReplyMemory {
 public:
  static constexpr size_t kShortBytes = limits::kKiB;  // such a reply is neither counted nor refused

  // Counts bytes until it is destroyed. May outlive the ReplyMemory.
  class Share {
   public:
    Share() = default;
    Share(Share&& other) noexcept : all_(std::move(other.all_)), bytes_(std::exchange(other.bytes_, 0)) {}
    Share& operator=(Share other) noexcept {
      std::swap(all_, other.all_);
      std::swap(bytes_, other.bytes_);
      return *this;
    }
    ~Share() {
      if (all_) *all_ -= bytes_;
    }
    void add(Share other);

   private:
    friend ReplyMemory;
    std::shared_ptr<size_t> all_;  // Null if no bytes are held.
    size_t bytes_ = 0;
  };

  // `budget` is the node's memory budget; 0 means no bound.
  void set_budget(size_t budget, const Tuning& tuning);

  // Whether the node can keep a reply of `bytes`, after `earlier` bytes of replies to the same batch.
  bool has_room(const kv::CommandSpec& spec, size_t bytes, size_t earlier) const;
  bool has_room_for_messages(size_t bytes, size_t earlier) const;  // For the messages that a unit has published.
  Share hold(size_t bytes);
  // Replaces `text` by the error for a reply without room.
  void refuse(const kv::CommandSpec& spec, std::string& text) const;
  // Holds the request's text, or refuses it.
  void keep(Request& request, size_t earlier);

  size_t bytes() const { return *held_ + unsent_bytes; }
  // With more unsent bytes, connections wait for their clients instead of executing commands, which leaves room for the
  // replies of others.
  size_t max_unsent_bytes() const { return max_bytes_ - tuning_->reply_bytes / 2; }

  // Bytes that wait for slow clients, on all connections (core/service/frontend/reply_sender.h).
  size_t unsent_bytes = 0;

 private:
  static constexpr size_t kUnbounded = SIZE_MAX / 4;
  static constexpr Tuning kDefaults{};

  bool fits(size_t bytes, size_t earlier, bool may_use_reserve) const;

  const Tuning* tuning_ = &kDefaults;
  size_t max_bytes_ = kUnbounded;
  std::shared_ptr<size_t> held_ = std::make_shared<size_t>(0);
};

}  // namespace mneme::replica
