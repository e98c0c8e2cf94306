#include "cmd/store/import/chunks.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/kv/commands/dump/payload.h"
#include "core/kv/commands/score.h"
#include "core/kv/upkeep/eviction.h"

namespace mneme::cmd::importing {

namespace {

using kv::Type;
using kv::dump::Contents;
using kv::dump::StreamContents;

constexpr size_t kWordBytes = kv::dump::Budget::kItemBytes;
static_assert(kFullChunkBytes / (2 * kWordBytes) < limits::kMaxTransactionCommands);
static_assert(kFullChunkBytes + limits::kMaxStreamEntryBytes + 2 * limits::kMaxKeyBytes <
              limits::kMaxLargeCommandBytes);

// Pending entries of a stream beyond this number need XCLAIM, which marks their consumers as seen now.
constexpr size_t kMaxRestoredPending = 20'000;

// A draft's time to live. Each chunk renews it, so only the draft of an interrupted import expires.
constexpr std::string_view kDraftSeconds = "3600";

std::string text_of(kv::streams::EntryId id) { return fmt::format("{}-{}", id.ms, id.sequence); }

class ChunkWriter {
 public:
  ChunkWriter(const DumpedKey& key, const Contents& outline, const std::string& draft, const TakeChunk& take)
      : key_(key), outline_(outline), draft_(draft), take_(take) {}

  Result<void> write() {
    TRY(add("DEL", {}));
    // A placeholder field, named like the draft, keeps the hash alive if its first fields expire.
    const bool is_hash = outline_.type == Type::kHash;
    if (is_hash) TRY(add("HSET", {draft_, ""}));
    if (outline_.type == Type::kStream)
      TRY(add_stream());
    else
      TRY(for_each_part([this](const Contents& part) { return add_elements(part); }));
    TRY(end_chunk());
    chunk_.add({"PERSIST", draft_});
    chunk_.add({"RENAME", draft_, key_.name});
    if (is_hash) chunk_.add({"HDEL", key_.name, draft_});
    return take_(std::move(chunk_), /*is_last=*/true);
  }

 private:
  struct Claim {
    const StreamContents::Group& group;
    const StreamContents::Pending& pending;
  };

  Result<void> end_chunk() {
    chunk_.add({"EXPIRE", draft_, kDraftSeconds});
    TRY(take_(std::exchange(chunk_, {}), /*is_last=*/false));
    chunk_bytes_ = 0;
    chunk_.add({"RENAME", draft_, draft_});  // changes nothing, but fails without the draft
    return {};
  }

  Result<void> add(std::string_view command, std::vector<std::string_view> words) {
    if (chunk_bytes_ >= kFullChunkBytes) TRY(end_chunk());
    words.insert(words.begin(), {command, draft_});
    for (const std::string_view word : words) chunk_bytes_ += kWordBytes + word.size();
    chunk_.add(words);
    return {};
  }

  Result<void> for_each_part(const kv::dump::TakePart& take) const {
    TRY(key_.decode_in_parts(take));
    return {};
  }

  // Tells for each pending id beyond kMaxRestoredPending whether the stream still has its entry.
  Result<std::map<kv::streams::EntryId, bool>> find_pending_entries() const {
    std::map<kv::streams::EntryId, bool> exists;
    size_t seen = 0;
    for (const StreamContents::Group& group : outline_.stream.groups)
      for (const StreamContents::Pending& pending : group.pending)
        if (++seen > kMaxRestoredPending) exists[pending.id] = false;
    if (exists.empty()) return exists;
    TRY(for_each_part([&](const Contents& part) -> Result<void> {
      for (const StreamContents::Entry& entry : part.stream.entries)
        if (const auto found = exists.find(entry.id); found != exists.end()) found->second = true;
      return {};
    }));
    return exists;
  }

  Result<void> add_timed_fields(const Contents& part) {
    for (size_t at = 0; at < part.deadlines.size(); ++at) {
      const std::string_view name = part.words[2 * at], value = part.words[2 * at + 1];
      TRY(part.deadlines[at] == 0
              ? add("HSET", {name, value})
              : add("HSETEX", {"PXAT", std::to_string(part.deadlines[at]), "FIELDS", "1", name, value}));
    }
    return {};
  }

  Result<void> add_elements(const Contents& part) {
    if (part.type == Type::kDocument) return add("JSON.SET", {"$", part.words[0]});
    if (!part.deadlines.empty()) return add_timed_fields(part);
    constexpr std::string_view kOfType[] = {"APPEND", "HSET", "RPUSH", "SADD", "ZADD"};
    const std::string_view command = kOfType[static_cast<size_t>(part.type)];
    const auto& all = part.words;
    for (size_t at = 0; at < all.size();) {
      std::vector<std::string_view> words;
      std::forward_list<kv::ScoreText> scores;
      for (size_t bytes = 0; at < all.size(); ++at) {
        if (bytes >= kFullChunkBytes && (part.type != Type::kHash || at % 2 == 0)) break;
        if (part.type == Type::kSortedSet) words.emplace_back(scores.emplace_front(part.scores[at]));
        words.push_back(all[at]);
        bytes += kWordBytes + all[at].size();
      }
      TRY(add(command, std::move(words)));
    }
    return {};
  }

  // Only RESTORE can set the time of a consumer, and make a deleted entry pending. So the stream begins as a payload
  // with its groups and without entries. Returns the pending entries that are left out.
  Result<std::vector<Claim>> add_groups() {
    const StreamContents& stream = outline_.stream;
    const auto exists = TRY(find_pending_entries());
    Contents groups(Type::kStream);
    groups.stream.extent.max_deleted_id = stream.extent.max_deleted_id;
    std::vector<Claim> claims;
    size_t seen = 0;
    for (const StreamContents::Group& group : stream.groups) {
      groups.stream.groups.push_back({group.name, group.last_delivered, group.entries_read, group.consumers});
      for (const StreamContents::Pending& pending : group.pending) {
        if (++seen > kMaxRestoredPending && exists.at(pending.id))
          claims.push_back({group, pending});
        else
          groups.stream.groups.back().pending.push_back(pending);
      }
    }
    const std::string payload = kv::dump::encode(groups);
    if (payload.size() > limits::kMaxValueBytes)
      return fail(ErrorCode::kTooLarge, fmt::format("its consumers and deleted pending entries take more than {} bytes",
                                                    limits::kMaxValueBytes));
    TRY(add("RESTORE", {"0", payload}));
    return claims;
  }

  Result<void> add_stream() {
    const std::vector<Claim> claims = TRY(add_groups());
    TRY(for_each_part([this](const Contents& part) -> Result<void> {
      for (const StreamContents::Entry& entry : part.stream.entries) {
        const std::string id = text_of(entry.id);
        std::vector<std::string_view> words{id};
        std::ranges::copy(part.words_of(entry), std::back_inserter(words));
        TRY(add("XADD", std::move(words)));
      }
      return {};
    }));
    for (const auto& [group, pending] : claims)
      TRY(add("XCLAIM", {group.name, group.consumers[pending.consumer].name, "0", text_of(pending.id), "TIME",
                         std::to_string(pending.delivered_ms), "RETRYCOUNT", std::to_string(pending.deliveries),
                         "FORCE", "JUSTID"}));
    const kv::streams::Extent& extent = outline_.stream.extent;
    return add("XSETID", {text_of(extent.last_id), "ENTRIESADDED", std::to_string(extent.entries_added)});
  }

  const DumpedKey& key_;
  const Contents& outline_;
  const std::string& draft_;
  const TakeChunk& take_;
  Commands chunk_;
  size_t chunk_bytes_ = 0;
};

}  // namespace

// The tags up to 109,757 cover all slots.
std::string draft_name(std::string_view key, const shard::SlotRules& rules) {
  const uint16_t slot = rules.slot_of(key);
  uint32_t tag = 0;
  while (slot_of(fmt::format_int(tag).c_str()) != slot) ++tag;
  return fmt::format("{}draft:{{{}}}{:016x}", kv::kImportPrefix, tag, xxh3(key));
}

Result<void> for_each_chunk(const DumpedKey& key, const Contents& outline, const std::string& draft,
                            const TakeChunk& take) {
  return ChunkWriter(key, outline, draft, take).write();
}

}  // namespace mneme::cmd::importing
