// Clients watch, list and kill named connections through other nodes (property "connections").
//
// A monitor sees each command of its node. A list has only the connections that pass its filters, and all of those once
// the faults have ended. A connection that is reported as killed answers no more.
#include <fmt/format.h>

#include "core/store/probes.h"
#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

namespace {

struct NamedConnection {
  Caller caller;
  std::string name;
  std::string id;
};

class Connections final : public Workload {
 public:
  const char* property() const override { return "connections"; }
  bool attends() const override { return false; }

  Result<void> act(ClientStep& step, Caller& caller) override {
    const auto machine = static_cast<uint32_t>(1 + step.draw(step.nodes.size()));
    if (step.nodes.is_off(machine)) return {};
    NamedConnection named = TRY(open(step, machine));
    if (step.draw(3) == 0) TRY(watch(named, TRY(step.connect(machine))));
    return error_of(list_and_kill(step, caller, named));
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    Caller caller = TRY(step.connect_to_one_of(machines));
    for (const uint32_t machine : machines) {
      NamedConnection named = TRY(open(step, machine));
      if (!TRY(list_and_kill(step, caller, named)) && !caller.last_reply().contains(*kVersionError.error))
        return fail(ErrorCode::kUnavailable, fmt::format("a client of n{} is not listed and killed", machine));
    }
    return {};
  }

 private:
  static constexpr Caller::Expected kVersionError{.error = "cluster version"};

  Result<NamedConnection> open(const ClientStep& step, uint32_t machine) {
    NamedConnection named{TRY(step.connect(machine)), fmt::format("named{}", ++opened_)};
    TRY(named.caller.call({"CLIENT", "SETNAME", named.name}));
    named.id = std::to_string(TRY(named.caller.call({"CLIENT", "ID"})).integer);
    return named;
  }

  // The node sends its messages behind the replies that are due, so all earlier ones precede the second PONG.
  static Result<void> watch(NamedConnection& named, Caller monitor) {
    TRY(monitor.call({"MONITOR"}));
    TRY(named.caller.call({"ECHO", named.name}));
    const std::string wanted = fmt::format(R"("ECHO" "{}")", named.name);
    for (int pings = 0; pings < 2; ++pings)
      for (auto got = TRY(monitor.call({"PING"})); got.text != "PONG"; got = TRY(monitor.listen({})))
        if (got.text.ends_with(wanted)) return {};
    return corrupt("a monitor has missed {}", wanted);
  }

  // Returns false if the connection was not found, as happens when its node is silent.
  static Result<bool> list_and_kill(ClientStep& step, Caller& caller, NamedConnection& named) {
    const std::pair<Words, bool> filters[] = {{{"TYPE", "normal"}, true},    {{"TYPE", "pubsub"}, false},
                                              {{"USER", "default"}, true},   {{"NOT-USER", "default"}, false},
                                              {{"ID", named.id}, true},      {{"NOT-ID", named.id}, false},
                                              {{"DB", "0"}, true},           {{"DB", "1"}, false},
                                              {{"NOT-FLAGS", "b"}, true},    {{"FLAGS", "x"}, false},
                                              {{"NOT-LIB-NAME", "x"}, true}, {{"LIB-VER", "1"}, false}};
    const auto& [filter, passes] = filters[step.draw(std::size(filters))];
    const protocol::Reply list =
        TRY(caller.call({"CLIENT", "LIST", "NAME", named.name, "NODES", "ALL", filter[0], filter[1]}, kVersionError));
    if (is_error(list)) return false;
    if (!list.text.empty() &&
        (!passes || std::ranges::count(list.text, '\n') != 1 || !list.text.starts_with("id=" + named.id + " ")))
      return corrupt("the list of {} with {} {} is {}", named.name, filter[0], filter[1], list.text);
    if (TRY(caller.call({"CLIENT", "KILL", "ID", named.id, "NAME", named.name}, kVersionError)).integer == 0)
      return false;
    if (named.caller.call({"PING"})) return corrupt("{} answers after it was killed", named.name);
    step.world.trace().note(Probe::connection_killed);
    return list.text.empty() != passes;
  }

  uint64_t opened_ = 0;
};

}  // namespace

std::unique_ptr<Workload> make_connections() { return std::make_unique<Connections>(); }

}  // namespace mneme::sim
