#include "core/kv/transactions/messages.h"

#include <tuple>
#include <type_traits>

#include "core/store/limits.h"

namespace mneme::kv {

namespace {

// The fields of each struct, in the order of their encoding. `Self` may be const.
template <class Self>
auto members_of(Self& m) {
  using T = std::remove_const_t<Self>;
  // clang-format off
  if constexpr (std::is_same_v<T, TransactionId>) return std::tie(m.primary.value, m.round, m.coordinator.value, m.number);
  if constexpr (std::is_same_v<T, Claim>) return std::tie(m.transaction, m.age);
  if constexpr (std::is_same_v<T, PrepareReply>) return std::tie(m.verdict, m.newest_age, m.round, m.log_time_ms, m.wall_minus_log_ms, m.script_time_us);
  if constexpr (std::is_same_v<T, ShardClaim>) return std::tie(m.claim, m.slots, m.passes_restore);
  if constexpr (std::is_same_v<T, ShardLockReply>) return std::tie(m.prepared, m.lock_id);
  if constexpr (std::is_same_v<T, LockedSlots>) return std::tie(m.slots, m.lock_id);
  if constexpr (std::is_same_v<T, ShardCommand>) return std::tie(m.database, m.words);
  if constexpr (std::is_same_v<T, ShardReleases>) return std::tie(m.locks, m.scripts, m.commands);
  if constexpr (std::is_same_v<T, CommitRecord>) return std::tie(m.releases);
  if constexpr (std::is_same_v<T, Await>) return std::tie(m.claim, m.lock_id, m.keeps_locks);
  if constexpr (std::is_same_v<T, WantedPart>) return std::tie(m.database, m.key, m.extent, m.token, m.order, m.number, m.name, m.offset, m.count);
  if constexpr (std::is_same_v<T, WantedScript>) return std::tie(m.name, m.is_function, m.needs_source);
  if constexpr (std::is_same_v<T, Fetch>) return std::tie(m.transaction, m.margin_bytes, m.max_bytes, m.parts, m.scripts);
  if constexpr (std::is_same_v<T, Window>) return std::tie(m.order, m.first_rank, m.fields);
  if constexpr (std::is_same_v<T, Excerpt>) return std::tie(m.lock_id, m.has_changed, m.exists, m.kind, m.expire_at_ms, m.bytes, m.withheld_size, m.windows);
  if constexpr (std::is_same_v<T, ScriptEntry>) return std::tie(m.name, m.value);
  if constexpr (std::is_same_v<T, FetchReply>) return std::tie(m.excerpts, m.scripts);
  if constexpr (std::is_same_v<T, KeyRelease>) return std::tie(m.key, m.lock_id, m.changes);
  if constexpr (std::is_same_v<T, Commit>) return std::tie(m.transaction, m.releases, m.finished, m.scripts, m.replies);
  if constexpr (std::is_same_v<T, CommitReply>) return std::tie(m.transaction, m.round, m.is_unlocked);
  if constexpr (std::is_same_v<T, Unlock>) return std::tie(m.transaction, m.reserving, m.releases);
  if constexpr (std::is_same_v<T, BarrierChange>) return std::tie(m.id, m.duration_ms, m.stops_writes);
  if constexpr (std::is_same_v<T, BarrierReply>) return std::tie(m.until_ms, m.slots, m.oldest_lock_id);
  if constexpr (std::is_same_v<T, OrderedCommand>) return std::tie(m.cluster, m.database, m.words);
  if constexpr (std::is_same_v<T, OrderedReply>) return std::tie(m.slots, m.reply);
  // clang-format on
}

// The highest value of each type that takes one byte.
constexpr uint8_t highest_of(bool) { return 1; }
constexpr uint8_t highest_of(uint8_t /*database*/) { return limits::kMaxDatabases - 1; }
constexpr uint8_t highest_of(Kind) { return static_cast<uint8_t>(kLastKind); }
constexpr uint8_t highest_of(Order) { return static_cast<uint8_t>(Order::kByValue); }
constexpr uint8_t highest_of(PrepareVerdict) { return static_cast<uint8_t>(PrepareVerdict::kGiveWay); }
constexpr uint8_t highest_of(WantedPart::Extent) { return static_cast<uint8_t>(WantedPart::Extent::kWindow); }

// Each precedes an optional part at the end of a message.
constexpr uint8_t kPublishesMark = 1;
constexpr uint8_t kShardsMark = 2;

template <class T>
concept Text = std::is_convertible_v<T, std::string_view>;
template <class T>
concept List = requires(T list) { list.emplace_back(); };

template <class T>
void put_member(const T& member, Writer<std::string>& out) {
  if constexpr (sizeof(T) == 1) {
    out.u8(static_cast<uint8_t>(member));
  } else if constexpr (std::is_integral_v<T>) {
    out.u64(static_cast<uint64_t>(member));
  } else if constexpr (Text<T>) {
    out.blob(member);
  } else if constexpr (std::is_same_v<T, shard::SlotSet>) {
    std::string bytes;
    member.encode(bytes);
    out.raw(bytes);
  } else if constexpr (List<T>) {
    out.u32(static_cast<uint32_t>(member.size()));
    for (const auto& element : member) put_member(element, out);
  } else {
    std::apply([&](const auto&... all) { (put_member(all, out), ...); }, members_of(member));
  }
}

template <class T>
bool take_member(T& member, Reader& in) {
  if constexpr (sizeof(T) == 1) {
    const uint8_t byte = in.u8();
    if (byte > highest_of(member)) return false;
    member = static_cast<T>(byte);
  } else if constexpr (std::is_integral_v<T>) {
    member = static_cast<T>(in.u64());
  } else if constexpr (Text<T>) {
    member = in.blob();
  } else if constexpr (std::is_same_v<T, shard::SlotSet>) {
    Result<shard::SlotSet> slots = shard::SlotSet::decode(in);
    if (!slots) return false;
    member = std::move(*slots);
  } else if constexpr (List<T>) {
    for (uint32_t left = in.u32(); left > 0; --left)
      if (!take_member(member.emplace_back(), in)) return false;
  } else {
    return std::apply([&](auto&... all) { return (take_member(all, in) && ...); }, members_of(member));
  }
  return in.ok();
}

}  // namespace

template <class Message>
std::string encode_word(const Message& message) {
  std::string bytes;
  Writer out(bytes);
  put_member(message, out);
  if constexpr (std::is_same_v<Message, Commit>)
    if (message.publishes) out.u8(kPublishesMark);
  if constexpr (requires { message.shards; }) {
    if (message.shards.locks.empty()) return bytes;
    out.u8(kShardsMark);
    put_member(message.shards, out);
  }
  return bytes;
}

template <class Message>
std::optional<Message> decode_word(std::string_view bytes) {
  Reader in(bytes);
  Message message;
  if (!take_member(message, in)) return std::nullopt;
  const auto takes_mark = [&in](uint8_t mark) { return !in.at_end() && Reader(in).u8() == mark && in.u8() == mark; };
  if constexpr (std::is_same_v<Message, Commit>) message.publishes = takes_mark(kPublishesMark);
  if constexpr (requires { message.shards; })
    if (takes_mark(kShardsMark) && (!take_member(message.shards, in) || message.shards.locks.empty()))
      return std::nullopt;
  if (!in.at_end()) return std::nullopt;
  return message;
}

// NOLINTBEGIN(bugprone-macro-parentheses): the argument is a type
#define MNEME_WORD(Message)                         \
  template std::string encode_word(const Message&); \
  template std::optional<Message> decode_word(std::string_view)
// NOLINTEND(bugprone-macro-parentheses)
MNEME_WORD(TransactionId);
MNEME_WORD(Claim);
MNEME_WORD(PrepareReply);
MNEME_WORD(Await);
MNEME_WORD(Fetch);
MNEME_WORD(FetchReply);
MNEME_WORD(ShardClaim);
MNEME_WORD(ShardLockReply);
MNEME_WORD(CommitRecord);
MNEME_WORD(Commit);
MNEME_WORD(CommitReply);
MNEME_WORD(Unlock);
MNEME_WORD(BarrierChange);
MNEME_WORD(BarrierReply);
MNEME_WORD(OrderedCommand);
MNEME_WORD(OrderedReply);
#undef MNEME_WORD

}  // namespace mneme::kv
