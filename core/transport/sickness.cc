#include "core/transport/sickness.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"

namespace mneme::node {

namespace {

constexpr size_t kMaxReportedPeers = 16;  // The max number of peers that a report names as unreachable.
// A write may wait for this many calls to the disk in a row, and should end within an election timeout.
constexpr int kWaitsOfWrite = 6;

// Bit n of a report's flags.
constexpr bool Symptoms::* kFlags[] = {&Symptoms::disk_stalled, &Symptoms::log_full, &Symptoms::disk_full,
                                       &Symptoms::disk_slow,    &Symptoms::starved,  &Symptoms::lagging};
constexpr uint8_t kHasRates = 128;

}  // namespace

Sickness::Sickness(Env& env, const Config& config, const Identity& identity, const MapCache& map,
                   const Connections& connections, Liveness& liveness, replica::Storage& storage)
    : env_(env),
      config_(config),
      identity_(identity),
      map_(map),
      connections_(connections),
      liveness_(liveness),
      storage_(storage),
      disk_delays_(config.election_timeout, kWaitsOfWrite),
      timer_delays_(config.election_timeout) {
  storage_.disk.on_wait = [this](Duration taken) { disk_delays_.note(env_.clock.now(), taken); };
}

bool Sickness::is_heard_by(NodeId node) const {
  const auto report = reports_.find(node);
  return report == reports_.end() || report->second.hears_this_node;
}

bool Sickness::reaches(NodeId node) const {
  return liveness_.is_neighbour(node) && liveness_.is_heard(node) && is_heard_by(node);
}

bool Sickness::review(Duration late) {
  const Instant now = env_.clock.now();
  const bool is_on_time = !timer_delays_.counts(late);
  timer_delays_.note(now, late);
  own_.starved = timer_delays_.is_raised(now);
  own_.disk_stalled = storage_.disk.pending() >= config_.election_timeout && (is_on_time || own_.disk_stalled);
  if (own_.disk_stalled) disk_delays_.raise(now);
  own_.disk_slow = disk_delays_.is_raised(now);
  own_.log_full = storage_.activity.syncs.lacks_space();
  own_.lagging = now < std::max(storage_.lagged_at, timer_delays_.last_end()) + 2 * config_.election_timeout;
  own_.disk_full = storage_.is_short_of_space;
  review_links();
  liveness_.note_symptoms(identity_.node, own_);
  log_changes();
  return is_on_time;
}

// Nodes notice the death or the return of a peer at different moments, so a link counts as cut only after a while.
void Sickness::review_links() {
  unreachable_.clear();
  cut_off_.clear();
  const std::map<NodeId, Instant> before = std::exchange(reached_by_others_, {});
  for (const auto& link : connections_.links()) {
    const NodeId id = link->node;
    if (!link->kept || (hears(id) && is_heard_by(id))) continue;
    if (const shard::Node* node = map_.map().node(id); !node || node->state == shard::NodeState::kRemoved) continue;
    CHECK(unreachable_.empty() || unreachable_.back() < id);
    unreachable_.push_back(id);
    const auto vouches = [&](const auto& report) {
      return reaches(report.first) && std::ranges::count(report.second.reached, id) != 0;
    };
    if (std::ranges::none_of(reports_, vouches)) continue;
    const auto known = before.find(id);
    const Instant since = reached_by_others_[id] = known != before.end() ? known->second : env_.clock.now();
    if (env_.clock.now() - since >= config_.election_timeout) cut_off_.push_back(id);
  }
  own_.cut_links = static_cast<uint8_t>(std::min(cut_off_.size(), kMaxReportedPeers));
}

// SyncWatch and MemoryBudget log the other symptoms.
void Sickness::log_changes() {
  const auto tell = [this](Alarm& alarm, bool is_sick, std::string_view sick, std::string_view cured) {
    const env::TraceEvent event{env::TraceEvent::kRoutine};  // in a simulation, the fault has a line already
    if (is_sick && alarm.raise(env_.clock.now()))
      env::log_event(env_.trace, event, env::Level::kWarn, "health", "{}", sick);
    if (!is_sick && alarm.clear()) env::log_event(env_.trace, event, env::Level::kNotice, "health", "{}", cured);
  };
  tell(stall_alarm_, own_.disk_stalled, "the disk has not answered for an election timeout; other nodes take the lead",
       "the disk answers again");
  tell(starvation_alarm_, own_.starved,
       "the process is starved: its timers keep firing late; other nodes take the lead",
       "the process is no longer starved");
  std::string cut;
  for (const NodeId node : cut_off_)
    cut += fmt::format("{}n{}", cut.empty() ? "other nodes reach what this node does not: " : ", ", node.value);
  tell(link_alarm_, !cut.empty(), cut, "no link of this node is cut any more");
}

void Sickness::put_report(NodeId to, Writer<std::string>& writer) const {
  writer.u32(static_cast<uint32_t>(std::min<size_t>(storage_.budgets.of(identity_.node) / limits::kKiB, UINT32_MAX)));
  const auto asked = reports_.find(to);
  const bool has_requests = asked != reports_.end() && !asked->second.unreachable.empty();
  const ClientLoads::Rates rates = liveness_.loads.own();
  uint8_t flags = rates.all > 0 ? kHasRates : 0;
  if (flags == 0 && own_ == Symptoms() && unreachable_.empty() && !has_requests) return;
  for (size_t bit = 0; bit < std::size(kFlags); ++bit) flags |= own_.*kFlags[bit] ? 1U << bit : 0U;
  writer.u8(flags);
  writer.u8(own_.cut_links);
  if (flags & kHasRates)
    for (const uint32_t rate : {rates.attracting, rates.all}) writer.u32(rate);
  const auto put = [&](NodeId node, Reach reach) {
    writer.id(node);
    writer.u8(static_cast<uint8_t>(reach));
  };
  for (size_t i = 0; i < std::min(unreachable_.size(), kMaxReportedPeers); ++i)
    put(unreachable_[i], hears(unreachable_[i]) ? Reach::kUnhearing : Reach::kUnheard);
  if (has_requests)
    for (const NodeId node : asked->second.unreachable)
      if (reaches(node)) put(node, Reach::kReached);
}

void Sickness::take_report(NodeId from, Reader& ping) {
  reports_.erase(from);
  if (!ping.at_end()) storage_.budgets.note(from, size_t{ping.u32()} * limits::kKiB);
  Symptoms symptoms;
  ClientLoads::Rates rates;
  if (!ping.at_end()) {
    const uint8_t flags = ping.u8();
    for (size_t bit = 0; bit < std::size(kFlags); ++bit) symptoms.*kFlags[bit] = (flags >> bit & 1) != 0;
    symptoms.cut_links = ping.u8();
    if (flags & kHasRates) rates = {ping.u32(), ping.u32()};
  }
  liveness_.loads.note_rates(from, rates);
  liveness_.note_symptoms(from, symptoms);
  while (ping.ok() && !ping.at_end()) {
    const auto node = ping.id<NodeId>();
    const auto reach = static_cast<Reach>(ping.u8());
    Report& report = reports_[from];
    if (node == identity_.node && reach == Reach::kUnheard) report.hears_this_node = false;
    std::vector<NodeId>& nodes = reach == Reach::kReached ? report.reached : report.unreachable;
    if (nodes.size() < kMaxReportedPeers) nodes.push_back(node);
  }
}

}  // namespace mneme::node
