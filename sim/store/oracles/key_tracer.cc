// Names the key at which replicas first differ, and what has touched it. A digest says only that they differ.
//
// The tracer reads all keys of a replica after each entry, and after each start, split, snapshot and compaction. It
// compares them with the first reading at the same index. That is slow, so it works only in recorded runs. It judges
// nothing.
#include "sim/run/run.h"
#include "sim/store/cluster/stored_state.h"
#include "sim/store/oracles/parts.h"
#include "sim/world/memory_ledger.h"

namespace mneme::sim {

namespace {

class KeyTracer final : public RunPart {
 public:
  KeyTracer(KvCluster& cluster, KvOracle& oracle) : RunPart(cluster) {
    if (budget_ == 0) return;
    oracle.before_comparing = std::bind_front(&KeyTracer::read, this);
    // All replicas may compact alike between two samples, and then agree after the next entry.
    oracle.after_step.emplace_back([this] { sample(); });
  }

  void sample() override {
    for (uint32_t n = 1; n <= nodes_.size() && budget_ > 0; ++n)
      for (const auto& replica : replicas_of(n))
        if (nodes_.last_seen(n, replica->group()) && !replica->machine().waiting() &&
            files_[{n, replica->group()}].lock() != replica->machine().table().files())
          read(*replica, "");
  }

  void explain(RunResult& result) const override {
    auto add = [&](const std::string& description) {
      result.cause += (result.cause.empty() ? "" : "; ") + description;
    };
    if (!difference_.empty()) add(difference_);
    if (!result.evidence.empty() && moves_.contains(result.evidence.back().key))
      add(moves_.at(result.evidence.back().key));
  }

 private:
  struct Reading {
    std::string who;  // "n2 after a snapshot"
    KeyHashes keys;
  };

  void read(const replica::Replica& replica, std::string event) {
    const NotCounted not_counted;
    const uint32_t n = nodes_.machine_of(replica.id().node());
    if (n == 0 || !node_on(n) || budget_ <= 0 || !difference_.empty()) return;
    const kv::StateMachine& state = replica.machine();
    const GroupId group = replica.group();
    const bool has_new_files = std::exchange(files_[{n, group}], state.table().files()).lock() != state.table().files();
    if (has_new_files && event.empty()) event = " after a flush or compaction";
    const auto keys = hash_stored(world_.machine(n), state.table());
    if (!keys) return;  // a file is damaged
    budget_ -= 1 + std::ssize(*keys);
    const Reading now{fmt::format("n{}{}", n, event), *keys};
    // A split changes no key, so each half is compared with the parent before it.
    if (const auto [parent, index] = shape_.split_before(group, state.applied()); readings_.contains({parent, index})) {
      Reading before{fmt::format("group {} before its split", parent), readings_[{parent, index}].keys};
      std::erase_if(before.keys, [&](const auto& key) {
        const bool is_swept = key.second.second <= state.table().log_time_ms() && !now.keys.contains(key.first);
        return is_swept || !state.table().serves(key.first.first);
      });
      compare(before, now, replica);
      for (const auto& [key, value] : before.keys)
        moves_[key.first] = fmt::format("entry {} has split group {}, and put {} into group {}", index.next(), parent,
                                        key.first, group);
    }
    compare(readings_.try_emplace({group, state.applied()}, now).first->second, now, replica);
  }

  void compare(const Reading& first, const Reading& now, const replica::Replica& replica) {
    KeyHashes different;
    std::ranges::set_symmetric_difference(first.keys, now.keys, std::inserter(different, different.end()));
    if (different.empty() || !difference_.empty()) return;
    const auto& key = different.begin()->first;
    const char* how = !now.keys.contains(key)    ? "lacks"
                      : first.keys.contains(key) ? "has another value or index entry of"
                                                 : "has an entry of";
    difference_ = fmt::format("at index {} of group {}, {} {} the key {:?}, unlike {}", replica.machine().applied(),
                              replica.group(), now.who, how, key.first,
                              now.who.starts_with(first.who + " ") ? "before" : first.who);
    world_.trace().record(0, "difference", difference_, env::Level::kInfo);  // a crash leaves only the trace
  }

  std::map<std::pair<GroupId, LogIndex>, Reading> readings_;  // The first reading at each index.
  std::map<std::pair<uint32_t, GroupId>, std::weak_ptr<const storage::Version>> files_;  // at the last reading
  std::map<std::string, std::string> moves_;  // For each key, a description of its last split.
  std::string difference_;                    // The first difference.
  int64_t budget_ = world_.trace().recording() && cluster_.white_box ? 200'000 : 0;  // keys still to be read
};

}  // namespace

PartPtr make_key_tracer(KvCluster& cluster, KvOracle& oracle) { return std::make_unique<KeyTracer>(cluster, oracle); }

}  // namespace mneme::sim
