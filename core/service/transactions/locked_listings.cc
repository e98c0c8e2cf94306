#include "core/service/transactions/locked_listings.h"

#include "core/base/check.h"
#include "core/kv/rows/scan_options.h"

namespace mneme::node {

bool LockedListings::read(replica::Request& listing) const {
  listing.covers_all_shards = true;
  listing.meta.has_shard_lock = true;
  listing.meta.sequence = holder_.number;
  list_(listing, deadline_);
  return listing.outcome == replica::Outcome::kDone && !listing.refusal.is(kv::Refusal::kWrongShard);
}

bool LockedListings::answer(kv::OutsideCall call, std::map<kv::OutsideCall, std::string>& answers, size_t& bytes,
                            size_t max_bytes) const {
  const size_t max_answers = 2 * answers.size() + 1;
  for (bool is_wanted = true; answers.size() < max_answers && bytes <= max_bytes; is_wanted = false) {
    const std::vector<std::string_view> words(call.words.begin(), call.words.end());
    std::string error;
    const kv::CommandSpec* spec = kv::store_commands().check(words, error);  // check() also finds sub-commands.
    CHECK(spec != nullptr);
    replica::Request listing(*spec, words, {.database = call.database});
    if (!read(listing)) return !is_wanted;
    bytes += listing.text.size();
    const std::string& reply = answers[call] = std::move(listing.text);
    const std::optional<kv::ScanReply> page =
        listing.spec->traits.gather == kv::Gather::kCursor ? kv::ScanReply::parse(reply) : std::nullopt;
    if (!page || page->cursor == "0") break;
    call.words[1] = page->cursor;
    if (answers.contains(call)) break;
  }
  return true;
}

}  // namespace mneme::node
