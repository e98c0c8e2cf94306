#include "core/backup/catalogue.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "core/backup/retention.h"

namespace mneme::backup {

namespace {

constexpr std::string_view kMagic = "MNEMEBAK";
constexpr uint32_t kFirstThinnedFormat = 3;

std::unexpected<Error> damaged_catalogue(std::string_view what) {
  return fail(ErrorCode::kCorrupt, fmt::format("{} is damaged: {}", kCatalogueFile, what));
}

Result<std::vector<SavedShard>> decode_shards(Reader& in) {
  std::vector<SavedShard> shards;
  shard::SlotSet missing = shard::SlotSet::all();
  for (uint32_t left = in.u32(); left > 0; --left) {
    SavedShard saved{.group = in.id<GroupId>(), .node = in.id<NodeId>()};
    saved.manifest = TRY(kv::decode_manifest(in.blob()));
    if (saved.manifest.version < kv::kManifestVersion || !cover_slots(missing, saved.manifest.summary.shard.slots))
      return damaged_catalogue(fmt::format("shard {} does not fit the others", saved.group.value));
    shards.push_back(std::move(saved));
  }
  if (!missing.empty()) return damaged_catalogue(fmt::format("no shard has slot {}", missing.nth(0)));
  return shards;
}

}  // namespace

bool cover_slots(shard::SlotSet& missing, const shard::SlotSet& slots) {
  shard::SlotSet rest = missing;
  rest.remove(slots);
  if (slots.empty() || rest.size() + slots.size() != missing.size()) return false;
  missing = std::move(rest);
  return true;
}

int64_t Catalogue::period_ms() const { return keep_for_ms != 0 || keep != 0 ? keep_for_ms : kDefaultKeepForMs; }

Result<void> Catalogue::follow(const Catalogue& before) {
  if (keep == 0) keep = before.keep;
  if (keep_for_ms == 0) keep_for_ms = before.keep_for_ms;
  generation = before.generation + 1;
  earlier = before.earlier;
  earlier.insert(earlier.begin(), before.only_generation(0)->encode());
  if (period_ms() == 0) {
    earlier.resize(std::min<size_t>(earlier.size(), keep - 1));
    return {};
  }
  std::vector<GenerationFacts> facts{{began.ms, keys()}};
  for (const std::string& encoded : earlier) {
    const Catalogue one = TRY(decode(encoded));
    facts.push_back({one.began.ms, one.keys()});
  }
  const std::vector<bool> kept = kept_generations(facts, period_ms());
  for (size_t nth = 0; std::string& one : std::exchange(earlier, {}))
    if (kept[++nth]) earlier.push_back(std::move(one));
  return {};
}

Result<void> Catalogue::visit_generations(const std::function<Result<void>(const Catalogue&)>& visitor) const {
  for (size_t left = earlier.size(); left > 0; --left) {
    const Catalogue one = TRY(decode(earlier[left - 1]));
    TRY(visitor(one));
  }
  return visitor(*this);
}

Result<Catalogue> Catalogue::only_generation(uint64_t number) const {
  if (number == 0 || number == generation)
    return Catalogue{cluster, began, shards, users, generation, keep, {}, keep_for_ms};
  uint64_t oldest = generation;
  for (const std::string& encoded : earlier) {
    Catalogue one = TRY(decode(encoded));
    if (one.generation == number) return one;
    oldest = one.generation;
  }
  if (oldest < number && number < generation)
    return fail(ErrorCode::kInvalid, fmt::format("generation {} was thinned out; see `mneme backup --list`", number));
  return fail(ErrorCode::kInvalid, fmt::format("there is no generation {}; the oldest is {}, and the newest {}", number,
                                               oldest, generation));
}

Result<uint64_t> Catalogue::generation_at(WallTime time) const {
  uint64_t chosen = 0;
  TRY(visit_generations([&](const Catalogue& one) -> Result<void> {
    if (one.moment().ms <= time.ms) chosen = one.generation;
    return {};
  }));
  return chosen;
}

// A summary has the leader's wall clock at the shard's last entry.
WallTime Catalogue::moment() const {
  __int128 latest = began.ms;
  for (const SavedShard& saved : shards)
    latest = std::max(latest, __int128{saved.manifest.summary.log_time_ms} + saved.manifest.summary.wall_minus_log_ms);
  return {static_cast<int64_t>(std::min<__int128>(latest, limits::kMaxTimeMs))};
}

Result<std::map<uint64_t, storage::FileInfo>> Catalogue::kept_files() const {
  std::map<uint64_t, storage::FileInfo> all;
  TRY(visit_generations([&](const Catalogue& one) -> Result<void> {
    for (const storage::FileInfo& file : one.files()) all[file.number] = file;
    return {};
  }));
  return all;
}

size_t Catalogue::databases() const {
  size_t count = 0;
  for (const SavedShard& shard : shards)
    for (const kv::SlotTotals& slot : shard.manifest.summary.slot_totals)
      count = std::max<size_t>(count, slot.database + 1);
  return count;
}

uint64_t Catalogue::id() const {
  uint64_t hash = fold(cluster.value, static_cast<uint64_t>(began.ms));
  for (const SavedShard& saved : shards) hash = fold(hash, saved.manifest.summary.digest);
  return hash >> 1 | 1;
}

uint64_t Catalogue::keys() const {
  uint64_t sum = 0;
  for (const SavedShard& saved : shards) sum += saved.manifest.summary.keys;
  return sum;
}

const SavedShard& Catalogue::shard_of(uint16_t slot) const {
  return *std::ranges::find_if(shards,
                               [&](const SavedShard& one) { return one.manifest.summary.shard.slots.contains(slot); });
}

std::vector<storage::FileInfo> Catalogue::files() const {
  std::vector<storage::FileInfo> all;
  std::set<uint64_t> numbers;
  for (const SavedShard& saved : shards)
    for (const storage::RunInfo& run : saved.manifest.runs)
      for (const storage::FileInfo& file : run.files)
        if (numbers.insert(file.number).second) all.push_back(file);
  return all;
}

uint64_t Catalogue::bytes() const {
  uint64_t sum = 0;
  for (const storage::FileInfo& file : files()) sum += file.bytes;
  return sum;
}

Result<void> Catalogue::check_complete() const {
  for (const SavedShard& saved : shards)
    if (saved.manifest.summary.restore_mark.is_open)
      return fail(ErrorCode::kCorrupt, fmt::format("shard {} was saved in the middle of a restore, so keys may be "
                                                   "missing (`mneme restore --accept-partial` takes the rest)",
                                                   saved.group.value));
  return {};
}

std::string Catalogue::encode() const {
  std::string body;
  Writer out(body);
  const bool has_pages =
      std::ranges::any_of(shards, [](const SavedShard& saved) { return saved.manifest.summary.has_pages; });
  const bool is_thinned = keep_for_ms != 0 || (keep == 0 && generation > 1);
  out.u32(is_thinned ? kFirstThinnedFormat : has_pages || keep != 0 ? 2 : 1);
  out.id(cluster);
  out.i64(began.ms);
  out.u32(static_cast<uint32_t>(shards.size()));
  for (const SavedShard& saved : shards) {
    out.id(saved.group);
    out.id(saved.node);
    out.blob(kv::encode_manifest(saved.manifest.summary, saved.manifest.runs));
  }
  out.u32(static_cast<uint32_t>(users.size()));
  for (const std::string& user : users) out.blob(user);
  if (keep != 0 || is_thinned) {
    out.u64(generation);
    out.u32(keep);
    out.u32(static_cast<uint32_t>(earlier.size()));
    for (const std::string& one : earlier) out.blob(one);
  }
  if (is_thinned) out.i64(keep_for_ms);
  std::string head(kMagic);
  Writer(head).u64(xxh3(body));
  return head + body;
}

Result<Catalogue> Catalogue::decode(std::string_view bytes) {
  Reader in(bytes);
  if (as_text(in.raw(kMagic.size())) != kMagic) return damaged_catalogue("its magic number is wrong");
  const uint64_t checksum = in.u64();
  if (checksum != xxh3(bytes.substr(bytes.size() - in.remaining())))
    return damaged_catalogue("it does not match its checksum");
  const uint32_t version = in.u32();
  if (version == 0 || version > kFormatVersion)
    return fail(
        ErrorCode::kUnsupported,
        fmt::format("the backup has format version {}, and this build reads up to version {}; use a newer release",
                    version, kFormatVersion));
  Catalogue catalogue{.cluster = in.id<ClusterId>(), .began = {in.i64()}};
  catalogue.shards = TRY(decode_shards(in));
  for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) catalogue.users.emplace_back(in.blob());
  if (in.ok() && !in.at_end()) {
    catalogue.generation = in.u64();
    catalogue.keep = in.u32();
    for (uint32_t left = in.u32(); left > 0 && in.ok(); --left) catalogue.earlier.emplace_back(in.blob());
  }
  if (version >= kFirstThinnedFormat) catalogue.keep_for_ms = in.i64();
  if (!in.ok() || !in.at_end() || catalogue.keep_for_ms < 0 || catalogue.began.ms < 0 ||
      catalogue.began.ms > limits::kMaxTimeMs)
    return damaged_catalogue("it is malformed");
  return catalogue;
}

Result<Catalogue> Catalogue::read(env::Disk& disk) {
  const Bytes bytes = TRY(env::read_file(disk, kCatalogueFile, kMaxCatalogueBytes));
  return decode(as_text(bytes));
}

}  // namespace mneme::backup
