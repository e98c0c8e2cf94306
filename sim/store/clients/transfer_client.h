// A simulated client of the store that moves amounts between accounts and checks that their total stays 0.
//
// An account is a key with an integer, and a bank is a fixed set of accounts. A transfer moves an amount x between two
// accounts of a bank by one transaction, sent once on a connection of its own:
//
//   MULTI; INCRBY from -x; INCRBY to x; EXEC
//
// A transaction is executed as a whole or not at all, so the bank's total stays 0 in both cases, also if the outcome of
// a transfer is unknown. The client reads all accounts of a bank with one MGET through the client library, and reports
// any other total as a violation. This check needs neither a model of the store nor the history of other clients, so
// these operations are not recorded in the run's ClientHistory.
//
// The accounts of some banks share a hash tag, and so a slot. Those of other banks are in several slots. While the
// cluster has one data shard, their transfers and MGETs are atomic, too. After a split, MGET is not atomic any more,
// but their transfers are refused, so the total is still 0.
#pragma once

#include <functional>

#include "core/client/client.h"
#include "sim/store/clients/call_log.h"
#include "sim/store/clients/client_process.h"
#include "sim/store/plan/plan.h"

namespace mneme::sim {

class KvTransferClient final : public KvClientProcess {
 public:
  using KvClientProcess::KvClientProcess;

  Result<void> run(Env& env) override;
  bool finished() const override { return KvClientProcess::finished() && finally_checked_; }

 private:
  // run() turns each planned GET into a check_total(), and each other planned operation into a transfer().

  // Sends one transfer, and waits for the replies until the timeout. Ignores the outcome. Suspends.
  void transfer(Env& env, const PlannedOp& op);
  // Reads a bank's accounts and checks their total. Checks nothing if the read fails. Suspends.
  void check_total(client::Client& client, uint32_t bank);

  CallLog log_{own_.world};
  bool finally_checked_ = false;  // all banks were checked after the last operation
};

// Adds up the reply to an MGET of a bank's accounts; missing accounts count as 0. kInvalid: the reply is not a list
// with one element per account, or an account's value is not an integer.
Result<int64_t> total_of(const protocol::Reply& reply);

}  // namespace mneme::sim
