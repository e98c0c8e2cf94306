// A client process of a kv run that uses the client library, as an application does, with or without a session.
//
// The outcome that the library reports enters the history, and the oracles check it:
//   kDone     the reply must be the model's
//   kNotDone  the command must not be in any log
//   kUnknown  the command may have been executed, or not
// A call is one operation, however often the library sends the command, and is executed at most once. Reads are the
// exception: the library sends them again without a sequence number, so they may be executed several times.
//
// A client that pipelines makes its calls from several fibers at once. A killed process leaves its calls without a
// return; its successor has a new client with a new session.
#pragma once

#include <functional>

#include "core/client/client.h"
#include "sim/store/clients/client_process.h"
#include "sim/store/clients/history_recorder.h"
#include "sim/store/plan/plan.h"

namespace mneme::sim {

class KvLibraryClient final : public KvClientProcess, private client::Observer {
 public:
  // `nodes` returns the nodes' present addresses. `timeout` limits connecting and the silence of a connection; a call
  // may take PlannedClient::timeout_factor times as long. `report_violation` gets a sentence if the library gives up
  // a call that it should repeat.
  KvLibraryClient(World& world, ClientHistory& log, const PlannedClient& plan, uint32_t number,
                  std::function<std::vector<env::Address>()> nodes, Duration timeout,
                  std::function<void(std::string)> report_violation)
      : world_(world),
        recorder_(world, log, number),
        plan_(plan),
        nodes_(std::move(nodes)),
        timeout_(timeout),
        report_violation_(std::move(report_violation)) {}

  Result<void> run(Env& env) override;
  bool finished() const override { return next_ == plan_.operations.size(); }

 private:
  void sent(const client::Request& request, uint64_t stream, uint64_t nth) override;
  void perform(Env& env, client::Client& client, const PlannedOp& op);
  void perform_together(Env& env, client::Client& client, size_t first, size_t count);
  void conclude(size_t record, client::Answer answer);

  World& world_;
  HistoryRecorder recorder_;
  const PlannedClient& plan_;
  std::function<std::vector<env::Address>()> nodes_;
  Duration timeout_;
  std::function<void(std::string)> report_violation_;
  size_t next_ = 0;
};

}  // namespace mneme::sim
