#include "core/search/index_room.h"

#include "core/base/check.h"
#include "core/kv/commands/replying.h"

namespace mneme::search {

namespace {

// An attempt fills the room and empties the cache, so these pauses keep hopeless attempts to a small part of the time.
constexpr Duration kFirstRetryPause = 1s;
constexpr Duration kLongestRetryPause = 5min;
constexpr int kPausesForAttempt = 4;

}  // namespace

IndexRoom::Share::Share(IndexRoom& room, std::shared_ptr<Claim> of, size_t bytes)
    : claim(std::move(of)),
      room_(room.shared_from_this()),
      place_(room.shares_.insert(room.shares_.end(), this)),
      bytes_(bytes) {
  CHECK(!claim->is_given_up);
  room.bytes_ += bytes;
}

IndexRoom::Share::~Share() {
  CHECK(bytes_ <= room_->bytes_);
  room_->bytes_ -= bytes_;
  room_->shares_.erase(place_);
  room_->freed_.notify_all();
}

Footprint IndexRoom::Share::footprint(storage::Pace& pace) {
  return {bytes_, room_->bytes_, room_->limit, pace, [this] { return room_->make_room(*this); }};
}

void IndexRoom::Share::set_ready() {
  is_ready_ = true;
  settled_bytes_ = bytes_;
}

void IndexRoom::Share::discard() {
  is_discarded_ = true;
  room_->has_garbage.notify_all();
  room_->freed_.notify_all();  // The share's own step may be waiting in make_room().
}

size_t IndexRoom::garbage_bytes() const {
  size_t bytes = 0;
  for (const Share* share : shares_) bytes += share->is_discarded_ ? share->bytes_ : 0;
  return bytes;
}

std::shared_ptr<IndexRoom::Claim> IndexRoom::claim_of(const kv::indexes::Definition& definition, uint64_t layout) {
  std::pair<uint64_t, std::string> key(layout, definition.name);
  for (auto [next, end] = claims_.equal_range(key); next != end; ++next)
    if (auto known = next->second.lock(); known && *known->definition == *definition.encoded) return known;
  auto claim = std::make_shared<Claim>(definition.encoded, key.second, layout);
  claim->begun_at = env_.clock.now();
  claims_.emplace(std::move(key), claim);
  return claim;
}

std::shared_ptr<const Blueprint> IndexRoom::blueprint_of(Claim& claim) {
  if (auto known = claim.blueprint.lock()) return known;
  Result<kv::indexes::Schema> schema =
      kv::indexes::parse_schema(kv::indexes::Definition{claim.name, claim.definition}.words());
  CHECK(schema.has_value());  // FT.CREATE has accepted it
  auto blueprint = std::make_unique<const Blueprint>(std::move(*schema), env_.tuning);
  const size_t bytes = blueprint->bytes();
  bytes_ += bytes;
  std::shared_ptr<const Blueprint> counted(blueprint.release(),
                                           [room = shared_from_this(), bytes](const Blueprint* own) {
                                             CHECK(bytes <= room->bytes_);
                                             room->bytes_ -= bytes;
                                             std::default_delete<const Blueprint>()(own);
                                           });
  claim.blueprint = counted;
  return counted;
}

// Returns the limit for the share's Footprint.
size_t IndexRoom::make_room(Share& share) {
  const Instant deadline = env_.clock.now() + longest_wait_;
  while (!share.is_discarded_) {
    if (bytes_ <= limit) return std::max<size_t>(limit, 1);
    if (const size_t garbage = garbage_bytes(); garbage > 0 && env_.clock.now() < deadline) {
      freed_.wait_until(env_.clock.timers(), deadline,
                        [&] { return bytes_ <= limit || share.is_discarded_ || garbage_bytes() == 0; });
    } else if (bytes_ <= limit + garbage) {
      return limit + garbage;
    } else {
      free_some();
    }
  }
  return 0;
}

// Discards at least one share, if there is one.
void IndexRoom::free_some() {
  struct Use {
    Claim* claim = nullptr;
    size_t bytes = 0;
    size_t growth = 0;
    bool is_ready = true;
  };
  std::map<std::pair<uint64_t, std::string_view>, Use> uses;
  for (Share* share : shares_) {
    if (share->is_discarded_) continue;
    if (share->unused_bytes > share->bytes_ / 2) return share->discard();
    Use& use = uses[{share->claim->layout, share->claim->name}];
    use.claim = share->claim.get();
    use.bytes += share->bytes_;
    use.growth += share->bytes_ - std::min(share->settled_bytes_, share->bytes_);
    use.is_ready &= share->is_ready_;
  }
  const auto blame = [this](const auto& named) {
    const Use& use = named.second;
    return std::tuple(use.claim->layout != live_layout, !use.is_ready, use.is_ready ? use.growth : 0, use.bytes);
  };
  if (!uses.empty()) give_up(*std::ranges::max_element(uses, {}, blame)->second.claim);
}

void IndexRoom::give_up(Claim& claim) {
  if (claim.is_given_up) return;
  size_t own = 0;
  bool was_ready = true;
  for (Share* share : shares_) {
    if (share->claim.get() != &claim) continue;
    own += share->bytes_;
    was_ready &= share->is_ready_;
    share->discard();
  }
  if (const auto blueprint = claim.blueprint.lock()) own += blueprint->bytes();
  claim.is_given_up = true;
  claim.is_ready = false;
  if (claim.layout != live_layout) return;

  const Instant now = env_.clock.now();
  if (!claim.shortage) {
    claim.shortage = Shortage{};
    env::log(env_.trace, env::Level::kWarn, "search",
             "gave up the index {}: it does not fit into the {} MiB that this node has for all indexes",
             kv::quoted_word(claim.name), limit / limits::kMiB);
  }
  Shortage& shortage = *claim.shortage;
  // Keeps the max of all attempts, so that indexes that fail together do not make each other retry for ever.
  shortage.room = std::max(shortage.room, limit - std::min(limit, bytes_ - own));
  shortage.data_bytes = conditions_.data_bytes;
  const Duration attempt = was_ready ? Duration() : now - claim.begun_at;
  shortage.pause = std::clamp(2 * shortage.pause, kFirstRetryPause, kLongestRetryPause);
  shortage.retry_at = now + std::max(shortage.pause, kPausesForAttempt * attempt);
  shortage.may_be_over = false;
  forget_key(claim);
}

void IndexRoom::blame(Claim& claim, std::string_view key) {
  CHECK(claim.is_given_up);
  if (!claim.shortage) return;
  claim.shortage->key = key;
  for (auto [next, end] = claims_.equal_range({claim.layout, claim.name}); next != end; ++next)
    if (next->second.lock().get() == &claim) by_blamed_key_.emplace(key, next->second);
}

void IndexRoom::forget_key(Claim& claim) {
  claim.shortage->key.reset();
  std::erase_if(by_blamed_key_,
                [&](const auto& one) { return one.second.expired() || one.second.lock().get() == &claim; });
}

bool IndexRoom::note_change(std::string_view key) {
  if (by_blamed_key_.empty()) return false;
  const auto [first, end] = by_blamed_key_.equal_range(key);
  const bool was_blamed = first != end;
  for (auto next = first; next != end; ++next)
    if (const auto claim = next->second.lock(); claim && claim->shortage) claim->shortage->may_be_over = true;
  by_blamed_key_.erase(first, end);
  return was_blamed;
}

// Returns true if the claim may try again.
bool IndexRoom::review_shortage(Claim& claim) {
  if (claim.is_ready && claim.shortage) {
    env::log(env_.trace, env::Level::kNotice, "search", "the index {} fits again", kv::quoted_word(claim.name));
    forget_key(claim);
    claim.shortage.reset();
  }
  if (!claim.is_given_up || claim.layout != live_layout) return false;
  if (claim.shortage) {
    Shortage& shortage = *claim.shortage;
    const size_t room = limit - std::min(limit, bytes_);
    shortage.may_be_over |= room / 11 > shortage.room / 10 || conditions_.data_bytes < shortage.data_bytes / 10 * 9;
    const bool is_due = env_.clock.now() >= shortage.retry_at && conditions_.written_bytes != claim.written_when_begun;
    if (!shortage.may_be_over && !is_due) return false;
    shortage.room = std::max(shortage.room, room);
  }
  claim.is_given_up = false;
  claim.begun_at = env_.clock.now();
  claim.written_when_begun = conditions_.written_bytes;
  return true;
}

bool IndexRoom::review(Conditions conditions) {
  conditions_ = conditions;
  if (bytes_ > limit && garbage_bytes() == 0) free_some();
  if (bytes_ <= limit - limit / 8)
    for (Share* share : shares_) share->settled_bytes_ = share->bytes_;
  std::erase_if(claims_, [](const auto& named) { return named.second.expired(); });
  bool has_admitted = false;
  for (const auto& [name, claim] : claims_) has_admitted |= review_shortage(*claim.lock());
  return has_admitted;
}

}  // namespace mneme::search
