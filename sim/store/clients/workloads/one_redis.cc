// Runs races (clients/races/race.h) beside the other workloads (property "one Redis").
//
// Most races get two databases for themselves, so they may list and flush. After a write with an unknown outcome the
// workload moves on to other databases, because that write may still arrive. The other races search, which works only
// in database 0. Each connection first raises the number of databases with CONFIG SET.

#include <fmt/format.h>

#include "core/fiber/scope.h"
#include "sim/store/clients/races/race.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

namespace {

constexpr uint8_t kRacedDatabases = 64;  // the workload uses those from 16 on

// Where one race after the other takes place.
struct Track {
  races::Arena::Share share;
  std::array<uint8_t, 2> databases;
  Words old_keys = {};  // What the last race may have left.
  Words old_indexes = {};
  std::string old_user = {};
};

Result<Caller> connect_racer(ClientStep& step) {
  step.draw(2);  // so that connect_anywhere() may choose another node
  Caller caller = TRY(step.connect_anywhere());
  caller.begin(step.nth);
  // A node that has not raised the number itself may not know of it yet.
  const protocol::Reply raised =
      TRY(caller.call({"CONFIG", "SET", "databases", std::to_string(kRacedDatabases)}, {.error = ""}));
  if (is_error(raised)) return not_yet("{}", raised.text);
  return caller;
}

// These commands may arrive late, because no later race has the same names.
Result<void> clear(Track& track, Caller& caller) {
  for (; !track.old_indexes.empty(); track.old_indexes.pop_back())
    TRY(caller.call({"FT.DROPINDEX", track.old_indexes.back()}, {.error = "Unknown Index name"}));
  if (!track.old_user.empty()) TRY(caller.call({"ACL", "DELUSER", track.old_user}));
  track.old_user.clear();
  if (track.old_keys.empty()) return {};
  Words deletion{"DEL"};
  deletion.append_range(track.old_keys);
  for (const uint8_t database : track.databases) {
    TRY(caller.call({"SELECT", std::to_string(database)}));
    TRY(caller.call(deletion));
  }
  track.old_keys.clear();
  return {};
}

class OneRedis final : public Workload {
 public:
  OneRedis(bool may_cross, bool swaps) : may_cross_(may_cross), swaps_(swaps) {
    using enum races::Arena::Share;
    for_searches_.push_back({kKeys, {0, limits::kDatabases}});
    for (uint8_t first = limits::kDatabases + 2; first < kRacedDatabases; first += 2)
      for_others_.push_back({kDatabases, {first, static_cast<uint8_t>(first + 1)}});
  }

  const char* property() const override { return "one Redis"; }
  bool attends() const override { return false; }

  // A race takes as long as many other operations, so few run at once.
  Result<void> act(ClientStep& step, Caller& /*caller*/) override {
    constexpr size_t kMaxRaces = 2;
    std::vector<Track>& free = step.draw(5) == 0 ? for_searches_ : for_others_;
    if (!may_cross_ || free.empty() || running_ == kMaxRaces) return {};
    Track track = std::move(free.back());
    free.pop_back();
    ++running_;
    std::optional<races::Race> race;
    const fiber::Finally end(step.env.scheduler, [&] {
      --running_;
      if (!race || !race->has_open_write() || track.share == races::Arena::Share::kKeys)
        free.push_back(std::move(track));
    });
    Caller caller = TRY(connect_racer(step));
    TRY(clear(track, caller));
    const races::Arena arena{.name = fmt::format("race{}", ++races_),
                             .share = track.share,
                             .databases = track.databases,
                             .may_swap = swaps_,
                             .has_newest_version = TRY(rules_at(caller)).is_newest(),
                             .has_true_clocks = false,
                             .may_evict = step.nodes.may_evict()};
    const races::RacePlan& plan = race.emplace(step.world, arena, step.draw(UINT32_MAX)).plan();
    track.old_keys = plan.named_keys;
    track.old_keys.append_range(plan.further_keys);
    track.old_indexes = plan.indexes;
    track.old_user = plan.user;

    const races::Race::Connect connect = [&] { return connect_racer(step); };
    TRY(race->prepare(connect));
    TRY(race->run(step.env, connect));
    if (const Result<void> read = race->read_all(step.env, connect); is_corrupt(read)) return read;
    return race->judge(step.env);
  }

  Result<void> audit(ClientStep& /*step*/, Machines /*machines*/) override { return {}; }

 private:
  const bool may_cross_;
  const bool swaps_;
  // The tracks that are free.
  std::vector<Track> for_searches_;
  std::vector<Track> for_others_;
  size_t running_ = 0;
  size_t races_ = 0;  // So far.
};

}  // namespace

std::unique_ptr<Workload> make_one_redis(bool may_cross, bool swaps) {
  return std::make_unique<OneRedis>(may_cross, swaps);
}

}  // namespace mneme::sim
