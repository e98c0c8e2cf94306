// Tells when a write to a JSON document has the same result in Mneme as in the source, whichever module the source has.
//
// A master passes JSON commands on as it got them, but RedisJSON, its releases and valkey-json differ in what they do.
// All agree on the simple forms, with paths of plain names and indexes, except in these states:
//
//   JSON.SET of the root, if the key expires     RedisJSON keeps the time to live, and valkey-json removes it
//   JSON.DEL of the root's last member           RedisJSON deletes the key, and valkey-json keeps it
//   JSON.CLEAR of a string or a boolean          only valkey-json clears them
//   JSON.MERGE of a null into a new value        only RedisJSON stores the null
//   a write to a value that does not exist       RedisJSON can be configured to create it
//   arithmetic with integers from 2^53 on        valkey-json rounds them
//
// So the import sends a write's *probes* just before it, in the same transaction, and looks at all replies.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/protocol/reply_reader.h"

namespace mneme::cmd::importing {

inline constexpr std::string_view kDependsOnModule =
    "its result depends on the source's JSON module; a file after BGREWRITEAOF has the exact result";

struct DocumentWrite {
  struct Probe {
    enum class Sort : uint8_t { kExpiry, kLastMember, kClearedScalar, kNewValue };

    Sort sort;
    std::vector<std::string> words;  // the second is the key

    bool shows_difference(const protocol::Reply& reply) const;
  };
  // Which sign of a difference to look for in the write's own reply.
  enum class Sign : uint8_t { kNone, kNoMatch, kNoMatchOrLargeInteger };

  bool is_simple = true;  // otherwise the modules may differ in any state
  std::vector<Probe> probes;
  Sign sign = Sign::kNone;

  // `words` is a command that has passed CommandTable::check(). Any command but a JSON write is simple, and has no
  // checks.
  static DocumentWrite of(const std::vector<std::string>& words);
  bool has_checks() const { return !probes.empty() || sign != Sign::kNone; }
  bool shows_difference(const protocol::Reply& own_reply) const;
};

}  // namespace mneme::cmd::importing
