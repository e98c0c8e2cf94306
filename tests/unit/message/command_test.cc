// Functions as commands of a real client: their arguments and their output.
#include "cmd/runtime/command.h"

#include "tests/one_machine.h"
#include "tests/test.h"

using namespace mneme;
using runtime::Command;

namespace {

Result<Command::Lines> run(const Command& command, const std::vector<std::string>& arguments) {
  testing::OneMachine one;
  Result<Command::Lines> lines;
  const auto program = [&](Env& env) -> Result<void> {
    lines = command.run(env, {}, arguments);
    return {};
  };
  one.run([&] { CHECK(one.process(program)); });
  return lines;
}

Result<std::vector<std::string>> repeat(Env& /*env*/, const message::Cluster& /*cluster*/, const std::string& text,
                                        uint8_t count) {
  return std::vector(count, text);
}

}  // namespace

TEST_CASE("a command takes only decimal numbers that fit its parameter", "[command]") {
  const Command command("repeat TEXT COUNT", "", repeat);
  CHECK(run(command, {"a", "010"}).value() == Command::Lines(10, "a"));
  for (const std::string wrong : {"", "256", "-1", "1.5", "1,000", "two"})
    CHECK(run(command, {"a", wrong}).error().message == "'" + wrong + "' is not a whole number from 0 to 255");
}

TEST_CASE("a command prints its whole value, and nothing if it has none", "[command]") {
  const auto returning = [](const auto& result) {
    return run({"name", "", [&](Env&, const message::Cluster&) { return result; }}, {});
  };
  const std::string text(200, 'x');
  CHECK(returning(message::Answer(std::pair(1, text))).value() == Command::Lines{"{1, \"" + text + "\"}"});
  CHECK(returning(message::Answer(message::Done{})).value().empty());
  CHECK(returning(Result<void>()).value().empty());
}
