// Adds the commands of one finished batch to the statistics by command, COMMANDLOG, SLOWLOG and LATENCY.
//
//   BatchMeter meter(latency, stats, client, taken, bytes);
//   for (...) meter.add(spec, request);   // the requests live until finish()
//   meter.finish();
//
// The commands of a batch share a log entry and a sync, and their replies leave together. So each has the duration of
// the batch, which is the time that its client has waited, and no clock is read per command. A slow batch gives SLOWLOG
// one entry, for the command that most likely took the time; only with a threshold of 0 is every command logged.
#pragma once

#include "core/replica/request.h"
#include "core/service/clients/command_stats.h"
#include "core/service/monitoring/latency.h"

namespace mneme::node {

class BatchMeter {
 public:
  // `bytes` is the size of the commands that went to shards, as a log entry encodes them.
  BatchMeter(Latency& latency, CommandStats& stats, const Client& client, Duration taken, size_t bytes)
      : latency_(latency),
        stats_(stats),
        client_(client),
        taken_(taken),
        is_slow_(latency_.is_slow(taken) || latency_.is_spike(taken)),
        may_have_large_request_(2 * bytes + limits::kMaxInlineBytes >=
                                static_cast<size_t>(latency_.settings.request_larger_than)) {}

  void add(const kv::CommandSpec& spec, const replica::Request& request) {
    if (is_slow_) consider(spec, request);
    if (may_have_large_request_ || request.text.size() >= static_cast<size_t>(latency_.settings.reply_larger_than))
      latency_.log_if_large(client_, spec, request.args(), request.text.size());
    if (!latency_.settings.is_tracking) return;
    if (&spec != repeated_) count_repeated();
    repeated_ = &spec;
    ++repeats_;
    if (!request.succeeded()) stats_.of(spec).count_error(request.text);
  }
  void finish();

 private:
  void consider(const kv::CommandSpec& spec, const replica::Request& request);
  void count_repeated();

  Latency& latency_;
  CommandStats& stats_;
  const Client& client_;
  const Duration taken_;
  const bool is_slow_;
  const bool may_have_large_request_;
  // Pipelines often repeat one command. These last calls are not in `stats_` yet.
  const kv::CommandSpec* repeated_ = nullptr;
  uint64_t repeats_ = 0;
  // The command that most likely took the batch's time.
  struct {
    const kv::CommandSpec* spec = nullptr;  // null: the batch is not slow
    kv::Args args;
    std::pair<int, size_t> cost{-1, 0};  // Compared by the kind of command, then by its size.
  } costliest_;
};

}  // namespace mneme::node
