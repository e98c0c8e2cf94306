// One call of SCAN: decides which shards are asked, and makes the client's reply.
//
// Pure; the router sends the requests:
//
//   Scan scan = TRY(Scan::open(args));
//   while (std::optional<Scan::Ask> ask = scan.next(map, covers)) {
//     ... the owner of ask->slot executes ask->args; if it refuses the epoch, continue with a newer map
//     TRY(scan.take(reply));
//   }
//   scan.answer(out);
//
// A scan visits the shards in the order of their slots, and the keys of each shard by scan position. No node keeps any
// state of a scan: the cursor (core/kv/stored/scan_cursor.h) has a slot and a position. It stands for the slots from
// that one on that one shard owns without a gap.
//
// Splits only shorten such a range, and a shard refuses requests that were routed before its last split. So the scan
// has returned the keys at lower positions in all slots of the range, whichever node gets the cursor. The slots that a
// split has taken away come next, from position 0. Therefore a key that exists during the whole scan is returned at
// least once, and again only if its shard is split while the scan is in it. A merge of shards would break this.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"
#include "core/kv/rows/command.h"
#include "core/kv/stored/scan_cursor.h"
#include "core/service/routing/scatter.h"
#include "core/shard/map.h"
#include "core/store/tuning.h"

namespace mneme::node {

using kv::parse_scan_cursor;
using kv::ScanCursor;

class Scan {
 public:
  struct Ask {
    const kv::CommandSpec* spec;
    uint16_t slot;  // the owner of this slot must be asked
    kv::Args args;  // valid until next() is called, or the scan is moved
  };

  // `args`: a client's SCAN that passed CommandTable::check(); they outlive the scan. kInvalid: the message is the text
  // of an error reply.
  static Result<Scan> open(kv::Args args, size_t max_asks = Tuning().scan_asks, uint64_t layout = 0);
  uint64_t layout() const { return layout_; }

  // The next request to a shard. Nothing if answer() comes next: a shard has looked at as many keys as the client
  // wants, the scan is complete, a shard has replied with an error, or `max_asks` requests were answered. Skips the
  // shards that `covers` excludes, but finishes a shard that the scan has begun. The cluster must be founded.
  std::optional<Ask> next(const shard::Map& map, const ShardFilter& covers = {});
  // Takes the canonical reply to the last request. kCorrupt: it is malformed, and nothing was taken.
  Result<void> take(std::string_view reply);
  // Appends the client's reply, with the new cursor.
  void answer(std::string& out) const;

 private:
  Scan() = default;

  ScanCursor cursor_;
  uint64_t layout_ = 0;
  kv::Args options_;
  uint16_t asked_end_ = 0;  // the last request was for the slots from cursor_.slot up to this one
  size_t asks_left_ = 0;
  size_t wanted_keys_ = 0;  // COUNT
  bool enough_ = false;
  std::string position_;  // cursor_ and asked_end_ in decimal, for words_
  std::string begin_;
  std::string end_;
  std::string missing_keys_;             // for COUNT
  std::vector<std::string_view> words_;  // arguments of the last request
  size_t count_ = 0;                     // keys in `keys_`
  std::string keys_;                     // encoded as in the shards' replies
  std::string error_;                    // a shard's error reply; empty: none
};

}  // namespace mneme::node
