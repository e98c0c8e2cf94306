// Holds: faults that keep one fiber of a node at a suspension while a conflicting operation on the same group runs to
// its end (conflicts.h). So runs reach the states that code must check again after a suspension.
//
//   n2 'checkpoints'   syncs the manifest of index 40 ... held ............................ finds index 40 covered
//   n2, other fibers                                      install a snapshot of index 55
//
// A hold is an ambush that waits for a random share of all places (sim/faults/waits.h), about one of them. So a rare
// place is held as often as a frequent one, if it occurs at all. Most holds wait for a fiber that works on a file of a
// group, and conflict with that group. The others wait for any other fiber, and choose one of its node's groups.
//
// A conflict costs far more than a hold, so other fibers of the node join it, each at a random place, unless the
// conflict needs them.

#include "core/base/text.h"
#include "sim/faults/waits.h"
#include "sim/faults/words.h"
#include "sim/store/faults/holds/conflicts.h"

namespace mneme::sim {

namespace {

// A hold waits for one in so many places.
constexpr uint64_t kPlacesAtFiles = 32;
constexpr uint64_t kPlacesElsewhere = 96;
constexpr uint64_t kPlacesToJoin = 8;
constexpr size_t kMaxConflicts = 2;  // The conflicts are in different groups. With more, they would hardly ever end.
constexpr WorldTime kHoldRetryPause = 20 * kMillisecond;
constexpr WorldTime kSparedAfterHold = 500 * kMillisecond;  // so that the fiber gets to the end of its work

// The node as a whole stops without these, so they join a conflict only while they work on a file of a group.
constexpr std::string_view kVitalFibers[] = {"accept",  "connection", "groups",  "link",       "log",
                                             "map",     "pings",      "process", "reconciler", "replicas",
                                             "reports", "segments",   "watch"};

// A young fiber may never come by again, like one that sends a snapshot. It also has fewer places than others.
bool is_young(const fiber::Fiber& fiber) {
  constexpr uint64_t kYoungTurns = 12;
  return fiber.turns() <= kYoungTurns;
}

// Whether `choice` selects the place, as one in `places`; for a young fiber at a file, as one in a third as many.
bool is_selected(const Wait& wait, uint64_t choice, uint64_t places) {
  return wait.place * choice < UINT64_MAX / places * (is_young(wait.fiber) && !wait.path.empty() ? 3 : 1);
}

// Returns 2 for "group-2/checkpoint-7" and "sorted/group-2-15", and 0 if the file belongs to no group.
GroupId group_in_path(std::string_view path) {
  constexpr std::string_view kBefore = "group-";
  const size_t at = path.find(kBefore);
  if (at == std::string_view::npos) return {};
  path.remove_prefix(at + kBefore.size());
  return GroupId(take_whole_number<uint64_t>(path).value_or(0));
}

}  // namespace

// `duration` limits the conflict. The fiber is released `delay` after the conflict's end.
class HoldAmbush final : public KvFault<Ambush> {
 public:
  bool draw(const FaultDraws& d) override {
    std::vector<size_t> weighted;
    for (size_t i = 0; i < Conflict::kinds().size(); ++i)
      if (const Conflict::Kind& each = Conflict::kinds()[i]; each.by_operator == (kind->count.section == "operations"))
        weighted.insert(weighted.end(), each.weight, i);
    conflict_ = weighted[d.between(0, weighted.size() - 1, 5)];
    choice = d.between(0, ~uint64_t{0}, 6);
    at_file = d.chance(850'000, 7);
    delay = static_cast<WorldTime>(d.magnitude(1, 200, 8)) * kMillisecond;
    // Elsewhere, the conflict often needs the fiber itself.
    duration = static_cast<WorldTime>(conflict().longest_ms / (at_file ? 1 : 2)) * kMillisecond;
    return conflict().needs.empty() || d.options[conflict().needs] > 0;
  }
  void strike(KvFaults& run) const override {
    run.hold(std::static_pointer_cast<const HoldAmbush>(shared_from_this()));
  }
  std::string text() const override {
    return fmt::format("ambush: hold a fiber at a suspension of class {:04x} until {}, for at most {}", choice >> 48,
                       conflict().until, format_seconds(duration));
  }
  void parameters(FaultParameters& p) override {
    static const std::vector<std::string_view> kNames = [] {
      std::vector<std::string_view> names;
      for (const Conflict::Kind& each : Conflict::kinds()) names.push_back(each.name);
      return names;
    }();
    static constexpr std::string_view kPlaces[] = {"other", "file"};
    p.named("conflict", conflict_, kNames);
    p.named("place", at_file, kPlaces);
    p.add("choice", FaultParameters::Type::kChoice, choice);
    p.add("for", FaultParameters::Type::kTime, duration);
    p.add("delay", FaultParameters::Type::kTime, delay);
  }

  const Conflict::Kind& conflict() const { return Conflict::kinds()[conflict_]; }
  bool waits_for(const Wait& wait) const {
    return at_file ? is_selected(wait, choice, kPlacesAtFiles) : is_selected(wait, choice, kPlacesElsewhere);
  }

  uint64_t choice = 0;  // selects the places; 0: all
  bool at_file = true;  // waits for a fiber that works on a file of a group

 private:
  size_t conflict_ = 0;  // An index into Conflict::kinds().
};

class KvHolds final : public RunPart {
 public:
  explicit KvHolds(KvFaults& faults) : RunPart(faults.cluster()), faults_(faults) {
    faults.hold = std::bind_front(&KvHolds::lay, this);
    faults.holds_over_at = [this] { return held_.empty() ? released_at_ : world_.now(); };
  }

  // The end of the faults releases all fibers.
  void during_faults() override {
    waits_.emplace(world_, nodes_.size(), [this](const Wait& wait) { consider(wait); });
    (void)fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
      scope.on_release([&] {
        waits_->stop();
        for (const Held& held : held_) release(held);
        held_.clear();
      });
      for (;; changed_.wait())
        for (auto held = held_.begin(); held != held_.end(); ++held) {
          if (held->begun) continue;
          held->begun = true;
          scope.spawn("conflict", [this, held] { run_conflict(held); });
        }
    });
  }

  void lay(std::shared_ptr<const HoldAmbush> ambush) {
    if (cluster_.external_node) return;  // its fibers are not the simulator's
    // Only a branch lays a hold after its time, in place of that of its parent.
    if (ambush->at < world_.now())
      for (std::vector<Laid>* some : {&at_files_, &elsewhere_})
        std::erase_if(*some, [&](const Laid& laid) { return laid.ambush->item == ambush->item; });
    std::vector<Laid>& some = ambush->at_file ? at_files_ : elsewhere_;
    some.push_back({std::move(ambush)});
  }

 private:
  struct Laid {
    std::shared_ptr<const HoldAmbush> ambush;
    WorldTime retry_at = 0;  // When to try again after the conflict was not possible.
  };
  struct Held {
    std::vector<uint64_t> fibers;  // their ids; the first has sprung the ambush
    std::shared_ptr<const HoldAmbush> ambush;
    Conflict conflict;
    std::string text;
    bool begun = false;  // a fiber of the world runs the conflict
  };

  void consider(const Wait& wait) {
    const WorldTime now = world_.now();
    if (now < released_at_ + kSparedAfterHold && std::ranges::count(released_, wait.fiber.id()) > 0) return;
    const GroupId group = group_in_path(wait.path);
    for (Held& held : held_)
      if (try_to_join(wait, group, held)) return;
    if (held_.size() == kMaxConflicts) return;
    std::vector<Laid>& some = group ? at_files_ : elsewhere_;
    for (auto laid = some.begin(); laid != some.end(); ++laid) {
      if (!laid->ambush->waits_for(wait) || now < laid->retry_at) continue;
      laid->retry_at = now + kHoldRetryPause;
      if (!try_to_hold(wait, group, laid->ambush)) continue;
      some.erase(laid);
      return;
    }
  }

  // `group` is 0 if the fiber's group is not known.
  bool try_to_join(const Wait& wait, GroupId group, Held& held) {
    if (!is_selected(wait, mix(held.ambush->choice + 1), kPlacesToJoin)) return false;
    if (held.conflict.uses(wait.fiber) || (!group && std::ranges::count(kVitalFibers, wait.fiber.name()) > 0))
      return false;
    if (!held.conflict.is_in_process(world_.machine(wait.fiber.actor()))) return false;
    held.fibers.push_back(wait.fiber.id());
    hold(wait.fiber);
    world_.trace().record(wait.fiber.actor(), "fault", "also holds its fiber " + wait.text(), env::Level::kInfo);
    return true;
  }

  void hold(const fiber::Fiber& fiber) {
    world_.hold_fiber(fiber.id());
    if (fiber.name() == std::string_view("checkpoints")) cluster_.held_checkpointers[fiber.id()] = fiber.actor();
  }

  void release(const Held& held) {
    for (const uint64_t fiber : held.fibers) {
      world_.release_fiber(fiber);
      cluster_.held_checkpointers.erase(fiber);
    }
    released_ = held.fibers;
    released_at_ = world_.now();
  }

  bool try_to_hold(const Wait& wait, GroupId group, const std::shared_ptr<const HoldAmbush>& ambush) {
    const uint32_t machine = wait.fiber.actor();
    if (world_.machine(machine).unwinding() || !faults_.striking()) return false;
    if (!group) {
      const auto replicas = replicas_.replicas_on(nodes_.id(machine));
      if (replicas.empty()) return false;
      group = replicas[ambush->choice % replicas.size()]->group();
    }
    if (std::ranges::any_of(held_, [&](const Held& held) { return held.conflict.group() == group; })) return false;
    const Conflict conflict(ambush->conflict(), faults_, wait.fiber, group, ambush->choice);
    const bool may_wait = ambush->at_file && is_young(wait.fiber);
    if (conflict.uses(wait.fiber) || !(may_wait ? conflict.is_possible() : conflict.is_ready())) return false;
    const std::string text =
        fmt::format("hold n{}'s fiber {} until {} (group {})", machine, wait.text(), ambush->conflict().until, group);
    held_.push_back({{wait.fiber.id()}, ambush, conflict, text});
    hold(wait.fiber);
    world_.trace().record(0, "fault", text);
    world_.trace().add_struck(words_of(*ambush));
    changed_.notify_one();
    return true;
  }

  void run_conflict(std::list<Held>::iterator held) {
    const bool ended = held->conflict.run_for(held->ambush->duration);
    if (ended)
      world_.sleep_for(held->ambush->delay);
    else
      world_.trace().record_event({env::TraceEvent::kFaultOver}, 0, "world", "given up: " + held->text);
    world_.trace().record_event({env::TraceEvent::kFaultOver}, 0, "world", "over: " + held->text);
    release(*held);
    held_.erase(held);
  }

  KvFaults& faults_;
  std::optional<Waits> waits_;  // while faults strike
  std::vector<Laid> at_files_;
  std::vector<Laid> elsewhere_;
  std::list<Held> held_;
  std::vector<uint64_t> released_;  // the fibers of the last hold
  WorldTime released_at_ = 0;
  fiber::Condition changed_{world_.scheduler()};  // Notified when a fiber is held.
};

std::span<const FaultKind> kv_hold_kinds() {
  static constexpr FaultKind kKinds[] = {
      fault_kind<HoldAmbush>(90, {"faults", "holds", "", 0, 1000, 0, 50,
                                  "fibers held during a snapshot, checkpoint, election or shutdown"}),
      fault_kind<HoldAmbush>(
          91, {"operations", "operation_holds", "", 0, 1000, 0, 70, "fibers held during a move, split or transfer"}),
  };
  return kKinds;
}

PartPtr make_holds(KvFaults& faults) { return std::make_unique<KvHolds>(faults); }

}  // namespace mneme::sim
