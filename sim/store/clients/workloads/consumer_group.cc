// Producers add jobs to a stream, and the consumers of one group share them (property "consumer group").
//
// A consumer waits with XREADGROUP, and acknowledges most jobs. The others stay pending, as do those whose reply was
// lost, until a client takes them over with XAUTOCLAIM. A JobLedger demands that XREADGROUP delivers no job twice, that
// XACK succeeds at most once for a job, and that each job without an XACK is pending or unread in the end.
// Other clients follow the stream with XREAD, which must give them only new jobs.
#include <fmt/format.h>

#include "core/store/probes.h"
#include "sim/store/clients/workloads/job_ledger.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

class ConsumerGroup final : public Workload {
 public:
  const char* property() const override { return "consumer group"; }

  Result<void> act(ClientStep& step, Caller& caller) override {
    TRY(find_group(step, caller));
    if (step.draw(6) != 0) return submit(step, caller);
    const protocol::Reply claimed = TRY(caller.call(claim(step, 3)));
    for (const Entry& entry : entries_of(claimed)) {
      step.world.trace().note(Probe::pending_job_claimed);
      TRY(acknowledge(caller, entry));
    }
    return {};
  }

  Result<void> attend(ClientStep& step, Caller& caller) override {
    TRY(find_group(step, caller));
    if (step.draw(5) == 0) return follow(step, caller);
    TRY(caller.call({"CLIENT", "SETNAME", kStream}));
    const uint64_t timeout_ms = step.draw(2) == 0 ? 0 : uint64_t{1} << step.draw(12);
    const protocol::Reply reply = TRY(caller.call({"XREADGROUP", "GROUP", kGroup, consumer(step), "COUNT", "3", "BLOCK",
                                                   std::to_string(timeout_ms), "STREAMS", kStream, ">"},
                                                  blocking_for(timeout_ms)));
    const std::vector<Entry> entries = entries_of(reply);
    if (entries.empty() && (timeout_ms == 0 || !is_null(reply)))
      return corrupt("XREADGROUP of {} ends early, without a job", step.name());
    for (const Entry& entry : entries) TRY(ledger_.delivered(entry.job));
    for (const Entry& entry : entries)
      if (step.draw(4) != 0) TRY(acknowledge(caller, entry));
    return {};
  }

  Result<void> release(ClientStep& step, Machines machines) override {
    const size_t blocked = count_blocked(step, machines, kStream);
    if (blocked == 0) return {};
    Caller caller = TRY(step.connect_to_one_of(machines));
    TRY(find_group(step, caller));
    for (size_t nth = 0; nth < blocked; ++nth) TRY(submit(step, caller, nth));
    return fail(ErrorCode::kTimeout, fmt::format("{} consumers stay blocked, although jobs are added", blocked));
  }

  // Reading the unread jobs makes them pending, too.
  Result<void> audit(ClientStep& step, Machines machines) override {
    constexpr int kAll = 1'000'000;
    Caller caller = TRY(step.connect_to_one_of(machines));
    TRY(find_group(step, caller));
    const auto unread = TRY(caller.call({"XREADGROUP", "GROUP", kGroup, consumer(step), "STREAMS", kStream, ">"}));
    for (const Entry& entry : entries_of(unread)) TRY(ledger_.delivered(entry.job));
    const protocol::Reply claimed = TRY(caller.call(claim(step, kAll)));
    std::vector<std::string> pending;
    for (const Entry& entry : entries_of(claimed)) pending.push_back(entry.job);
    return ledger_.check_stored(pending);
  }

 private:
  static constexpr const char* kStream = "{events}";
  static constexpr const char* kGroup = "workers";
  static constexpr const char* kField = "job";  // The only field of an entry.
  struct Entry {
    std::string id;
    std::string job;
  };

  static std::vector<Entry> entries_of(const protocol::Reply& reply) {
    const std::vector<std::string> texts = texts_of(reply);
    std::vector<Entry> entries;
    for (size_t i = 1; i + 1 < texts.size(); ++i)
      if (texts[i] == kField) entries.push_back({texts[i - 1], texts[i + 1]});
    return entries;
  }
  static std::string consumer(const ClientStep& step) { return fmt::format("c{}", step.client); }
  static Words claim(const ClientStep& step, int count) {
    return {"XAUTOCLAIM", kStream, kGroup, consumer(step), "0", "0", "COUNT", std::to_string(count)};
  }

  Result<void> find_group(const ClientStep& step, Caller& caller) {
    TRY(step.select_database_of(property(), caller));
    if (!has_group_) TRY(caller.call({"XGROUP", "CREATE", kStream, kGroup, "0", "MKSTREAM"}, {.error = "BUSYGROUP"}));
    has_group_ = true;
    return {};
  }

  Result<void> submit(const ClientStep& step, Caller& caller, size_t nth = 0) {
    const std::string job = fmt::format("{}.{}", step.name(), nth);
    TRY(ledger_.submitted(job, ClientOutcome::kOpen));
    const auto reply = caller.call({"XADD", kStream, "*", kField, job});
    TRY(ledger_.submitted(job, outcome_of(reply)));
    if (reply) places_.emplace(job, places_.size());
    return error_of(reply);
  }

  Result<void> follow(ClientStep& step, Caller& caller) const {
    const size_t earlier = places_.size();
    const uint64_t timeout_ms = uint64_t{1} << step.draw(11);
    const Words read{"XREAD", "BLOCK", std::to_string(timeout_ms), "STREAMS", kStream, "$"};
    for (const Entry& entry : entries_of(TRY(caller.call(read, blocking_for(timeout_ms)))))
      if (const auto place = places_.find(entry.job); place != places_.end() && place->second < earlier)
        return corrupt("XREAD with $ of {} gets the earlier job {}", step.name(), entry.job);
    return {};
  }

  Result<void> acknowledge(Caller& caller, const Entry& entry) {
    return remove_job(caller, ledger_, entry.job, {"XACK", kStream, kGroup, entry.id});
  }

  JobLedger ledger_;
  std::map<std::string, size_t> places_;  // Each job's position in the order in which XADD has acknowledged them.
  bool has_group_ = false;                // True once a reply has shown that the group exists.
};

}  // namespace

std::unique_ptr<Workload> make_consumer_group() { return std::make_unique<ConsumerGroup>(); }

}  // namespace mneme::sim
