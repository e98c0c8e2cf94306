#include "sim/store/cluster/memory_shard.h"

#include "core/kv/machine/state_reader.h"
#include "core/kv/table/demand.h"
#include "core/protocol/resp.h"
#include "core/storage/pace.h"

namespace mneme::sim {

std::string MemoryShard::apply(std::span<replica::Request* const> requests, int64_t wall_ms) {
  applying_ = requests;
  std::string payload = replica::encode(requests, {.cluster_version = cluster_version,
                                                   .epoch = machine_->shard().epoch,
                                                   .log_time_ms = wall_ms + log_ahead_ms,
                                                   .wall_time_ms = wall_ms});
  for (;; run_jobs(*machine_->waiting())) {
    CHECK(machine_->apply(machine_->applied().next(), payload, *this).has_value());
    if (!machine_->waiting()) return payload;
  }
}

void MemoryShard::read(replica::Request& request, int64_t wall_ms) {
  using Read = kv::ReadResult;
  kv::StateReader reader(*machine_, {wall_ms + log_ahead_ms, cluster_version});
  for (std::shared_ptr<kv::Demand> demand;; run_jobs(*demand)) {
    std::string reply;
    const Read read = reader.read({*request.spec, request.args(), request.meta.database}, demand, reply);
    if (read == Read::kWaiting) continue;
    request.settle(read == Read::kDone ? replica::Outcome::kDone : replica::Outcome::kNotDone, reply);
    request.refusal = reader.refusal();
    return;
  }
}

void MemoryShard::reply(size_t position, kv::Execution outcome, std::string_view reply) {
  const bool is_refused = outcome == kv::Execution::kRefused;
  applying_[position]->settle(is_refused ? replica::Outcome::kNotDone : replica::Outcome::kDone, reply);
}

void MemoryShard::refused(size_t position, kv::Execution outcome, const kv::Refusal& refusal) {
  ReplySink::refused(position, outcome, refusal);
  applying_[position]->refusal = refusal;
}

void MemoryShard::run_jobs(kv::Demand& demand) {
  storage::Pace pace;
  for (kv::Demand::Job& job : demand.take_jobs()) CHECK(demand.run(job, machine_->table(), pace).has_value());
}

replica::Request client_request(const std::vector<std::string>& words, int64_t database) {
  const std::vector<std::string_view> args(words.begin(), words.end());
  std::string error;
  const kv::CommandSpec* spec = kv::store_commands().check(args, error, kv::Sender::kNode);
  CHECK(spec != nullptr);
  replica::Request request(*spec, args, {.database = static_cast<uint8_t>(database)});
  request.keep_args();
  return request;
}

protocol::Reply reply_of_client(const replica::Request& request) {
  std::string bytes;
  protocol::downgrade(request.text, bytes);
  return protocol::parse_reply(bytes).value();
}

}  // namespace mneme::sim
