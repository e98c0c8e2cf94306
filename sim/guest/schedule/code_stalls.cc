#include "sim/guest/schedule/code_stalls.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "sim/guest/sandbox/sandbox.h"
#include "sim/guest/schedule/code_places.h"
#include "sim/world/fate.h"

namespace mneme::sim::guest {

namespace {

constexpr uint64_t kMaxHits = 2048;  // The max number of hits until a drawn breakpoint fires.
// After this many hits, a further round needs kCallsPerHit system calls for each hit.
constexpr uint64_t kFreeHits = 1000;
constexpr uint64_t kCallsPerHit = 8;      // a hit costs about as much as two calls
constexpr uint64_t kCallsPerRound = 200;  // A new thread may begin a round earlier.
// Beyond this many hits that system calls have not paid for, each breakpoint is removed at its next hit.
constexpr uint64_t kMaxUnearnedHits = 6000;
constexpr size_t kBeginnings = 4096;         // Shared out like kDecodedBytes.
constexpr size_t kDecodedBytes = 256 << 10;  // For the program; each library gets a share of this.

// Returns the file's name in the form of Stall::file.
std::string name_in_stalls(const Mapping& mapping) {
  std::string name = mapping.file_name();
  std::ranges::replace_if(name, [](char c) { return c <= ' ' || c > '~'; }, '?');
  return name;
}

bool has_name_among(const Mapping& mapping, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(names, [&](std::string_view name) { return mapping.file_name().starts_with(name); });
}

// True for the dynamic linker and for instrumentation. No race of the program lies in these.
bool is_tool(const Mapping& mapping) {
  return has_name_among(mapping, {"ld-", "libgcc_s", "libasan", "libtsan", "libubsan", "libvoidstar"});
}

// True for the libraries that every program has. Their locks are good places, but their other code would crowd out the
// program's own, so only a few runs use that code, for races within its functions.
bool is_runtime_library(const Mapping& mapping) {
  return is_tool(mapping) ||
         has_name_among(mapping, {"libc.", "libc-", "libm.", "libm-", "libpthread", "libstdc++", "libc++"});
}

}  // namespace

void CodeStalls::code_was_mapped(uint64_t begin, uint64_t end) {
  has_new_code_ = true;
  ++mapped_;
  known_code_.erase(known_code_.lower_bound(begin), known_code_.lower_bound(end));
  places_.erase(places_.lower_bound(begin), places_.lower_bound(end));
  awaited_.erase(awaited_.lower_bound(begin), awaited_.lower_bound(end));
  std::erase_if(fired_, [&](uint64_t address) { return address >= begin && address < end; });
}

void CodeStalls::call_was_made() { wants_round_ |= ++calls_ % kCallsPerRound == 0; }

uint64_t CodeStalls::draw_hits(uint64_t offset) const {
  constexpr uint64_t kLeastInLoops = 8, kMaxInLoops = 256;
  const uint64_t drawn = mix(fold(fold(seed_, round_), offset));
  if (seed_ % 3 == 0) return Fate(drawn).magnitude(kLeastInLoops, kMaxInLoops, Choice::kCore);
  return kMaxHits / (1 + drawn % kMaxHits);
}

// munmap() does not stop a thread, so a library may be gone, and data may have taken its place.
void CodeStalls::drop_unmapped(const Thread& thread, std::vector<uint64_t>& addresses) const {
  const std::vector<Mapping> mappings = read_mappings(thread.tracee.id());
  std::erase_if(addresses, [&](uint64_t address) {
    const auto mapping = std::ranges::upper_bound(mappings, address, {}, &Mapping::end);
    const Place& place = places_.at(address);
    return mapping == mappings.end() || address < mapping->begin || !mapping->is_code_of_file() ||
           address - mapping->begin + mapping->offset != place.offset || name_in_stalls(*mapping) != files_[place.file];
  });
}

void CodeStalls::draw_in_new_files(const Thread& thread, std::vector<uint64_t>& addresses) {
  constexpr size_t kAtomicsPerPercent = 12, kLeastShare = 4;
  std::vector<Mapping> code = read_mappings(thread.tracee.id());
  std::erase_if(code, [](const Mapping& mapping) { return !mapping.is_code_of_file(); });
  const std::string program = read_link(fmt::format("/proc/{}/exe", thread.tracee.id()));
  const size_t libraries = code.size() - static_cast<size_t>(std::ranges::count_if(code, is_runtime_library));
  for (const Mapping& mapping : code) {
    if (!known_code_.insert(mapping.begin).second) continue;
    files_.push_back(name_in_stalls(mapping));
    WantedPlaces wanted{.seed = fold(seed_, xxh3(files_.back())), .percent = percent_};
    const size_t share = mapping.path == program ? 1 : std::max(libraries / kLeastShare, size_t{1});
    if (!is_runtime_library(mapping) || (!is_tool(mapping) && seed_ % 5 == 0)) {
      wanted.code_bytes = kDecodedBytes / share;
      wanted.beginnings = kBeginnings / share;
    }
    if (mix(wanted.seed) % 2 == 0) wanted.atomics = kAtomicsPerPercent * percent_ / share;
    wanted.waits = has_name_among(mapping, {"libc.", "libc-", "libpthread"}) && mix(wanted.seed + 1) % 2 == 0;
    const FileView file(open_regular_file(root_, mapping.path));
    const DrawnPlaces drawn = draw_places(file.bytes(), wanted);
    for (const uint64_t offset : drawn.all) {
      if (offset < mapping.offset || offset - mapping.offset >= mapping.end - mapping.begin) continue;
      addresses.push_back(mapping.begin + offset - mapping.offset);
      places_[addresses.back()] = {files_.size() - 1, offset, std::ranges::binary_search(drawn.best, offset)};
    }
  }
}

void CodeStalls::lay_drawn(const Thread& thread) {
  if (!is_shared_ || percent_ == 0) return;
  std::vector<uint64_t> addresses;
  if (wants_round_ && hits_ < kFreeHits + calls_ / kCallsPerHit) addresses.swap(fired_);
  wants_round_ = false;
  if (!addresses.empty()) drop_unmapped(thread, addresses);
  if (has_new_code_) {
    has_new_code_ = false;
    draw_in_new_files(thread, addresses);
  }
  if (addresses.empty()) return;
  ++round_;
  for (const uint64_t address : addresses) {
    Place& place = places_.at(address);
    place.round = round_;
    place.hits_left = draw_hits(place.offset);
    CHECK(place.hits_left > 0);  // 0 would mean that the place has no breakpoint
  }
  std::ranges::sort(addresses);
  traps_.insert(addresses);
}

void CodeStalls::lay_written(const Thread& thread, const Stall& stall) {
  CHECK(!stall.file.empty());  // a stall at a system call needs no breakpoint
  const bool is_for_any = stall.moment.thread == kAnyThread;
  uint64_t* const sought = is_for_any ? &sought_[words_of(stall)] : nullptr;
  if (sought && (!is_shared_ || *sought >= mapped_)) return;
  if (sought) *sought = mapped_;
  for (const Mapping& mapping : read_mappings(thread.tracee.id())) {
    if (!mapping.is_code_of_file() || name_in_stalls(mapping) != stall.file ||
        stall.offset - mapping.offset >= mapping.end - mapping.begin)
      continue;
    // The program may have been built anew, and a breakpoint within an instruction would change it.
    if (!is_place(FileView(open_regular_file(root_, mapping.path)).bytes(), stall.offset)) continue;
    const uint64_t address = mapping.begin + stall.offset - mapping.offset;
    if (sought) *sought = UINT64_MAX;
    awaited_.insert({address, {is_for_any ? 0 : thread.number, stall}});
    return traps_.insert({&address, 1});
  }
}

// Another thread may spin through the breakpoint while the awaited thread is far away, so the breakpoint is removed
// after a limited number of hits.
std::optional<Stall> CodeStalls::hit_written(const Thread& thread, uint64_t address) {
  std::optional<Stall> due;
  for (auto at = awaited_.lower_bound(address); at != awaited_.end() && at->first == address;) {
    Awaited& awaited = at->second;
    const bool fires = (awaited.thread == 0 || awaited.thread == thread.number) && ++awaited.hits == awaited.stall.hit;
    if (fires) due = awaited.stall;
    if (!fires && ++awaited.hits_of_all < 2 * kMaxHits) {
      ++at;
      continue;
    }
    traps_.remove(address);
    at = awaited_.erase(at);
  }
  return due;
}

std::optional<Stall> CodeStalls::hit(const Thread& thread, const std::function<ThreadMoment()>& moment,
                                     uint64_t round) {
  const uint64_t address = thread.tracee.registers().rip;
  const auto found = places_.find(address);
  if (found == places_.end() || found->second.hits_left == 0) return hit_written(thread, address);
  Place& place = found->second;
  ++hits_;
  Stall* counted = nullptr;
  if (round >= place.round) {  // Otherwise the thread may have passed here unseen since its moment.
    counted = &place.by_thread[thread.number];
    if (counted->hit++ == 0) *counted = {moment(), files_[place.file], place.offset, 1};
  }
  if (--place.hits_left > 0 && hits_ < kMaxUnearnedHits + calls_ / kCallsPerHit) return {};
  const bool fires = std::exchange(place.hits_left, 0) == 0 && counted;
  const std::optional<Stall> due = fires ? std::optional(*counted) : std::nullopt;
  place.by_thread.clear();
  traps_.remove(address);
  fired_.push_back(address);
  return due;
}

}  // namespace mneme::sim::guest
