// Each client replaces and deletes a library of its own, and calls it in any shard (property "functions").
//
// A function returns its library's edition. Every shard must have the last acknowledged one, also after splits, moves
// and snapshots, or one whose outcome is unknown: such a change may reach only some shards, and at any later time.
#include <fmt/format.h>

#include <map>
#include <set>

#include "core/base/store_probes.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

namespace {

class Functions final : public Workload {
 public:
  const char* property() const override { return "functions"; }
  bool attends() const override { return false; }

  Result<void> act(Turn& turn, Caller& caller) override {
    switch (turn.draw(8)) {
      case 0:
      case 1: return change(caller, turn.client, turn.nth + 1, {"FUNCTION", "LOAD", "REPLACE", code_of(turn)});
      case 2: return change(caller, turn.client, kAbsent, {"FUNCTION", "DELETE", name_of(turn.client)});
      case 3: return error_of(listed_edition(caller, turn.client));
      default: return error_of(called_edition(turn, caller, turn.client));
    }
  }

  // Restoring a dump gives all shards the libraries of the one that has answered.
  Result<void> audit(Turn& turn, Machines machines) override {
    Caller caller = TRY(turn.connect_to_one_of(machines));
    for (const auto& [client, editions] : by_client_) TRY(called_edition(turn, caller, client));
    const protocol::Reply dump = TRY(caller.call({"FUNCTION", "DUMP"}, kVersionError));
    if (is_error(dump) || !TRY(is_done(caller, {"FUNCTION", "RESTORE", dump.text, "FLUSH"}))) return {};
    for (const auto& [client, editions] : by_client_) {
      const int64_t listed = TRY(listed_edition(caller, client));
      if (const int64_t called = TRY(called_edition(turn, caller, client)); called != listed)
        return corrupt("after FUNCTION RESTORE, {} has the editions {} and {}", name_of(client), listed, called);
    }
    turn.world.trace().note(Probe::libraries_audited);
    return {};
  }

 private:
  static constexpr int64_t kAbsent = 0;
  static constexpr Caller::Expected kVersionError{.error = "needs cluster version"};
  static constexpr Caller::Expected kAnyError{.error = ""};

  struct Editions {
    int64_t acknowledged = kAbsent;
    std::multiset<int64_t> unknown;
  };

  static std::string name_of(uint32_t client) { return fmt::format("of{}", client); }

  static std::string code_of(Turn& turn) {
    const char* const kForms[] = {
        "{{function_name = '{}', callback = f, flags = {{'no-writes'}}, description = 'its edition'}}", "('{}', f)"};
    const std::string name = name_of(turn.client);
    return fmt::format(
               "#!lua name={}\nlocal edition = {} local function f() return edition end server.register_function", name,
               turn.nth + 1) +
           fmt::format(fmt::runtime(kForms[turn.draw(2)]), name);
  }

  // False: some shard has refused, and others may have made the change.
  static Result<bool> is_done(Caller& caller, const Words& command) {
    const protocol::Reply reply = TRY(caller.call(command, kAnyError));
    if (!is_error(reply)) return true;
    if (reply.text.contains(*kVersionError.error) || reply.text.contains("loaded scripts exceed") ||
        (command[1] == "DELETE" && reply.text.contains("Library not found")))
      return false;
    return corrupt("no fault explains FUNCTION {} -> {}", command[1], reply.text);
  }

  Result<void> change(Caller& caller, uint32_t client, int64_t edition, const Words& command) {
    Editions& editions = by_client_[client];
    editions.unknown.insert(edition);
    if (!TRY(is_done(caller, command)))
      return caller.last_reply().contains("not found") && editions.unknown.size() == 1 &&
                     editions.acknowledged != kAbsent
                 ? corrupt("FUNCTION DELETE does not find {}", name_of(client))
                 : Result<void>();
    editions.unknown.erase(editions.unknown.find(edition));
    editions.acknowledged = edition;
    return {};
  }

  Result<int64_t> judged(uint32_t client, int64_t edition) {
    const Editions& editions = by_client_[client];
    if (edition == editions.acknowledged || editions.unknown.contains(edition)) return edition;
    return corrupt("{} has the edition {}, but {} was acknowledged last; 0 is none", name_of(client), edition,
                   editions.acknowledged);
  }

  Result<int64_t> called_edition(Turn& turn, Caller& caller, uint32_t client) {
    const protocol::Reply reply =
        TRY(caller.call({"FCALL", name_of(client), "1", fmt::format("place{}", turn.draw(64))}, kAnyError));
    if (!is_error(reply)) {
      turn.world.trace().note(Probe::function_called);
      return judged(client, reply.integer);
    }
    if (reply.text.contains("Function not found")) return judged(client, kAbsent);
    if (reply.text.contains(*kVersionError.error)) return kAbsent;
    return corrupt("no fault explains FCALL -> {}", reply.text);
  }

  Result<int64_t> listed_edition(Caller& caller, uint32_t client) {
    constexpr std::string_view kBefore = "edition = ";
    if (is_error(TRY(caller.call({"FUNCTION", "LIST", "LIBRARYNAME", name_of(client), "WITHCODE"}, kVersionError))))
      return kAbsent;
    const size_t at = caller.last_reply().find(kBefore);
    return judged(client,
                  at == std::string::npos ? kAbsent : std::stoll(caller.last_reply().substr(at + kBefore.size())));
  }

  std::map<uint32_t, Editions> by_client_;
};

}  // namespace

std::unique_ptr<Workload> make_functions() { return std::make_unique<Functions>(); }

}  // namespace mneme::sim
