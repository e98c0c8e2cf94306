#include "cmd/store/import/compare.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "cmd/common/messages.h"
#include "cmd/store/directory_tools.h"
#include "cmd/store/import/compare_parts.h"
#include "cmd/store/import/held_times.h"
#include "cmd/store/import/replayer.h"
#include "core/backup/rdb/format.h"
#include "core/base/printable.h"
#include "core/kv/commands/dump/document_format.h"
#include "core/kv/commands/dump/primitives.h"
#include "core/storage/format.h"

namespace mneme::cmd::importing {

using protocol::Reply;

namespace {

// The properties of a value that are compared.
struct Fingerprint {
  uint64_t digest = 0;
  // Unix times, each with a hash of its field or pending entry. Sorted.
  std::vector<std::pair<uint64_t, int64_t>> times;

  bool matches(const Fingerprint& other) const {
    return digest == other.digest && std::ranges::equal(times, other.times, [](const auto& a, const auto& b) {
             return a.first == b.first && std::abs(a.second - b.second) <= kToleratedMs;
           });
  }
  void add_time(uint64_t owner, int64_t ms) {
    times.emplace_back(owner, std::clamp<int64_t>(ms, 0, limits::kMaxTimeMs));
  }
};

uint64_t fold_id(uint64_t digest, kv::streams::EntryId id) { return fold(fold(digest, id.ms), id.sequence); }

uint64_t digest_of_groups(const kv::dump::StreamContents& stream, Fingerprint& with_times) {
  uint64_t sum = fold_id(0, stream.extent.last_id);
  for (const auto& group : stream.groups) {
    const uint64_t seed = fold_id(xxh3(group.name), group.last_delivered);
    sum += seed;
    for (const auto& pending : group.pending) {
      const uint64_t entry = fold_id(xxh3(group.consumers[pending.consumer].name, seed), pending.id);
      sum += fold(entry, pending.deliveries);
      with_times.add_time(entry, pending.delivered_ms);
    }
  }
  return sum;
}

// The header of a HyperLogLog caches its last count, which PFCOUNT renews only on Redis.
std::string_view without_cache(std::string_view string) {
  constexpr size_t kHeadBytes = 16;
  return string.starts_with("HYLL") && string.size() > kHeadBytes ? string.substr(kHeadBytes) : string;
}

Result<Fingerprint> fingerprint_of(const DumpedKey& key) {
  using enum kv::Type;
  Fingerprint result;
  storage::FileHash of_string;
  bool is_first = true;
  uint64_t of_order = 0;
  uint64_t sum = 0;
  const kv::dump::Contents outline = TRY(key.decode_in_parts([&](const kv::dump::Contents& part) -> Result<void> {
    for (size_t at = 0; at < part.words.size(); ++at) {
      const std::string_view word = part.words[at];
      if (part.type == kString) {
        of_string.add(is_first ? without_cache(word) : word);
        is_first = false;
      }
      if (part.type == kList || part.type == kStream) of_order = xxh3(word, of_order);
      if (part.type == kSet) sum += xxh3(word);
      if (part.type == kSortedSet) sum += xxh3(word, std::bit_cast<uint64_t>(part.scores[at] + 0.0));  // -0 is 0
      if (part.type != kHash || at % 2 == 0) continue;
      const uint64_t field = xxh3(part.words[at - 1]);
      sum += xxh3(word, field);
      if (!part.deadlines.empty() && part.deadlines[at / 2] != 0)
        result.add_time(field, released_time(part.deadlines[at / 2]));
    }
    for (const auto& entry : part.stream.entries) sum += fold_id(entry.words, entry.id);
    return {};
  }));
  sum += digest_of_groups(outline.stream, result);
  result.digest = fold(fold(fold(of_string.value(), of_order), sum), std::to_underlying(outline.type));
  std::ranges::sort(result.times);
  return result;
}

class Comparer {
 public:
  explicit Comparer(const Job& job) : job_(job) {}

  Result<void> compare(const Page& page) {
    constexpr size_t kKeysAtOnce = 256;
    for (std::span rest(page.keys); !rest.empty();) {
      const std::span keys = rest.first(std::min(rest.size(), kKeysAtOnce));
      rest = rest.subspan(keys.size());
      Commands commands;
      for (const DumpedKey& key : keys) commands.add({"PTTL", key.name});
      for (const DumpedKey& key : keys) commands.add({"DUMP", key.name});
      Spools spools;
      const int64_t now_ms = job_.clock.wall().ms;
      const int64_t read_ms = page.read_at ? now_ms - (job_.clock.now() - *page.read_at) / 1ms : 0;
      std::vector<Reply> replies = TRY(job_.target.exchange(page.database, commands, &spools));
      for (size_t at = 0; at < keys.size(); ++at) {
        Reply& dump = replies[keys.size() + at];
        const int64_t theirs_ms = end_of(read_ms, keys[at].ttl_ms.value_or(-1));
        const int64_t ours_ms = released_time(end_of(now_ms, replies[at].integer));
        const bool is_missing = dump.kind == Reply::Kind::kNull || is_error(replies[at]);
        if (!is_missing) found_.push_back(xxh3(keys[at].name, page.database));
        Account::Defect defect{page.database, keys[at].name};
        if (is_missing && theirs_ms <= job_.clock.wall().ms + kToleratedMs) continue;
        if (is_missing && job_.skips_unknown_types && keys[at].has_unknown_type()) continue;
        if (is_missing)
          defect.reason = "the cluster lacks it";
        else if (std::abs(ours_ms - theirs_ms) > kToleratedMs)
          defect.reason = "it has another time to live";
        else
          TRY(compare_value(page.database, keys[at], std::move(dump), std::move(spools[keys.size() + at])));
        if (!defect.reason.empty()) job_.account.differing.add(std::move(defect));
      }
      log_progress("compared " + number_of(job_.account.equal_keys + job_.account.differing.count, "key"));
    }
    return {};
  }

  Result<void> count_extra_keys(std::optional<uint32_t> only_database) {
    // During --follow, a key whose time is over stays until the source's DEL arrives. The source no longer shows it.
    const auto is_alive = [this](const Reply& time) {
      return is_error(time) || time.integer == -1 || released_time(time.integer) > job_.clock.wall().ms;
    };
    std::ranges::sort(found_);
    uint64_t all = 0;
    uint64_t markers = 0;
    for (uint32_t database = 0; database < job_.target.databases(); ++database) {
      if (database != only_database.value_or(database) || !TRY(job_.target.has_keys(database))) continue;
      TRY(job_.target.scan(database, [&](std::span<const Reply> names) -> Result<void> {
        Commands times;
        for (const Reply& name : names) {
          if (is_marker(database, name.text))
            ++markers;
          else if (!std::ranges::binary_search(found_, xxh3(name.text, database)))
            times.add({"PEXPIRETIME", name.text});
        }
        if (times.count > 0)
          job_.account.extra_keys += std::ranges::count_if(TRY(job_.target.exchange(database, times)), is_alive);
        all += names.size();
        log_progress("counted " + number_of(all, "key"));
        return {};
      }));
    }
    if (markers > 0)
      warn(
          "an import is not finished. That is normal while its --follow runs; if that was "
          "interrupted, run `mneme import --finish`");
    return {};
  }

 private:
  // Returns the time of expiry. A negative `ttl_ms` means that the key never expires.
  static int64_t end_of(int64_t from_ms, int64_t ttl_ms) {
    return ttl_ms < 0 ? 2 * limits::kMaxTimeMs
                      : std::min(from_ms + std::min(ttl_ms, limits::kMaxTimeMs), limits::kMaxTimeMs);
  }
  static bool has_value(const DumpedKey& theirs, const DumpedKey& ours) {
    const Result<Fingerprint> expected = fingerprint_of(theirs);
    const Result<Fingerprint> found = fingerprint_of(ours);
    return expected && found && found->matches(*expected);
  }

  Result<void> compare_value(uint32_t database, const DumpedKey& theirs, Reply dump, std::unique_ptr<Spool> spool) {
    // Equal documents may write their numbers differently.
    const bool needs_commands = is_error(dump) || kv::dump::is_document(theirs.payload());
    const Result<bool> is_equal = needs_commands ? has_value_in_parts(job_.target, job_.clock, database, theirs)
                                                 : has_value(theirs, {{}, std::move(dump.text), std::move(spool)});
    if (!is_equal && is_equal.error().code != ErrorCode::kRefused) return std::unexpected(is_equal.error());
    if (!is_equal)
      job_.account.uncompared.add({database, theirs.name, is_equal.error().message});
    else if (*is_equal)
      ++job_.account.equal_keys;
    else
      job_.account.differing.add({database, theirs.name, "it has another value"});
    return {};
  }

  const Job& job_;
  std::vector<uint64_t> found_;  // a hash for each key of the source that the target has
};

}  // namespace

Result<void> compare_keys(const Job& job, const Job::ReadPages& read, std::optional<uint32_t> only_database) {
  TRY(job.target.join_open_import());  // for the scripts that list the keys
  Comparer comparer(job);
  TRY(job.pass_pages(read, [&](const Page& page) { return comparer.compare(page); }));
  return comparer.count_extra_keys(only_database);
}

Result<void> compare_libraries(const Job& job, const std::vector<std::string>& libraries) {
  constexpr size_t kShownBytes = 80;
  if (libraries.empty()) return {};
  const std::vector<std::string> ours = TRY(libraries_in(TRY(job.target.call(0, {"FUNCTION", "DUMP"})).text));
  for (const std::string& code : std::set(libraries.begin(), libraries.end())) {
    if (std::ranges::find(ours, code) != ours.end()) continue;
    ++job.account.differing_libraries;
    warn(fmt::format("the cluster lacks the library '{}', or has other code for it",
                     printable(code.substr(0, code.find('\n')), kShownBytes)));
  }
  return {};
}

Result<std::vector<std::string>> libraries_in(std::string_view payload) {
  TRY(kv::dump::check_checksum(payload));
  kv::dump::Budget budget{.limit = limits::kMaxStringBytes};
  kv::dump::Input in(payload.substr(0, payload.size() - kv::dump::kFooterBytes), budget);
  std::vector<std::string> libraries;
  while (!in.rest().empty()) {
    if (in.byte() != std::to_underlying(backup::rdb::Opcode::kLibrary))
      return fail(ErrorCode::kCorrupt, "the reply to FUNCTION DUMP is malformed");
    libraries.emplace_back(TRY(in.string()));
  }
  return libraries;
}

}  // namespace mneme::cmd::importing
