// Runs the clients of a scenario, built-in ones or programs, and judges what they have seen.
//
// admin1 calls the functions that take an Env, in the order of their declarations. Each suspends, and returns a
// violation of "liveness" if the clients do not succeed in time.
#pragma once

#include <set>

#include "sim/guest/clients/history.h"
#include "sim/guest/launch/launcher.h"
#include "sim/guest/machine/console.h"

namespace mneme::sim::guest {

// The text of helper.py, a client program around a user's functions.
extern const std::string_view kPythonHelper;

class Clients {
 public:
  // Declares the machines. Both references outlive this object.
  Clients(const Scenario& scenario, Launcher& launcher);

  // Starts the clients, and waits for the first operation that succeeds.
  std::optional<Verdict> begin(Env& env);
  // Call this after the healing. Waits until each client that still runs has succeeded again, and so have reads and
  // writes. Then stops the clients.
  std::optional<Verdict> stop_after_progress(Env& env);
  // Lets c1 read all keys with an acknowledged write, if the clients can do that.
  std::optional<Verdict> read_back(Env& env);
  // Waits until all servers in ClientGroup::asked have given c1 the same values for a sample of the written keys.
  std::optional<Verdict> wait_for_agreement(Env& env);

  // Call this after the run. Fails with kInvalid if the programs have printed no valid history.
  Result<Verdict> judge() const;

 private:
  enum class Phase : uint8_t { kWaiting, kWorking, kStopped, kReadingBack, kAsking, kDone };

  Result<void> serve(Env& env, uint32_t client);
  void work(Env& env, uint32_t client);
  bool try_to_read_back(Env& env, const std::vector<std::string>& keys);
  Result<std::vector<std::string>> values_at(Env& env, uint32_t machine, const std::vector<std::string>& keys);
  std::optional<Verdict> ask_each_server(Env& env);
  Exit run_with_keys(Env& env, Command command, const std::vector<std::string>& keys,
                     const Console::OnLine& on_line = {});
  // If `on_line` is empty, the program's lines are added to the history.
  Exit run_program(Env& env, uint32_t client, Command command, const Console::OnLine& on_line = {});
  bool all_have_ended() const { return ended_.size() == group_.count; }
  bool can_read_back() const { return group_.programs.empty() || group_.read_back; }
  std::optional<uint32_t> stuck_client() const;
  std::vector<std::string> unread_keys() const;
  std::string last_lines(uint32_t client) const;
  Verdict not_live(uint32_t client, std::string summary) const;
  bool has_registers() const;
  Result<Verdict> judge_registers() const;
  std::optional<std::string> lack_of_evidence() const;

  const Scenario& scenario_;
  const ClientGroup& group_;
  Launcher& launcher_;
  PrintedHistory history_;
  Phase phase_ = Phase::kWaiting;
  std::optional<Verdict> disagreement_;  // the newest result of ask_each_server()
  std::set<uint32_t> ended_;             // clients whose programs have ended by themselves
};

}  // namespace mneme::sim::guest
