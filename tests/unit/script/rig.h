// An interpreter whose host replies to redis.call(x) with the bytes of x, and abandons the script if x is "abandon".
#pragma once

#include <string>
#include <vector>

#include "core/script/interpreter.h"

namespace mneme::script::testing {

struct Rig final : Host {
  explicit Rig(uint64_t work = Interpreter::kDefaultWork) : interpreter(work) {}

  bool call(std::span<const std::string_view> args, std::string& reply) override {
    ++calls;
    last_command.assign(args.begin(), args.end());
    reply += args[0];
    return args[0] != "abandon";
  }

  std::string eval(std::string_view source, const std::vector<std::string_view>& arguments = {}, uint64_t seed = 1) {
    calls = 0;
    std::string out;
    ending = interpreter.run({sha1_hex(source), source, {}, arguments, seed}, *this, out);
    return out;
  }

  // The value of an expression as tostring() gives it, or the error reply.
  std::string value_of(const std::string& expression) {
    std::string reply = eval("return {ok = tostring(" + expression + ")}");
    if (reply.starts_with('+')) return reply.substr(1, reply.size() - 3);
    return reply;
  }

  Interpreter interpreter;
  // The results of the last run:
  Ending ending = Ending::kReturned;
  size_t calls = 0;
  std::vector<std::string> last_command;
};

}  // namespace mneme::script::testing
