// A second, plain implementation of the commands of all data types, for the keys of one client. The model shares no
// code with core/kv, and tests/real/type_model.py compares it with redis-server.
//
//   for (const Command& command : generator.draw(kWrites)) TRY(model.check(command, ask(command.words)));
//
// kCorrupt: a reply is wrong; the message names the command and the difference.
#pragma once

#include <functional>

#include "sim/store/model/generator.h"

namespace mneme::sim::types {

class Model {
 public:
  using Ask = std::function<Result<protocol::Reply>(const Words&)>;

  // Executes the command, and judges the store's reply.
  Result<void> check(const Command& command, const protocol::Reply& reply);
  // For a command whose reply was lost; not for one with kChooses.
  void execute(const Command& command);

  // Appends commands that read the whole value of a key, and its time to live.
  void add_reads_of(const std::string& key, Generator& generator, Commands& commands) const;
  Commands reads_of_all(Generator& generator) const;
  // Iterates over a hash, set or sorted set with a cursor; does nothing for another key. Passes on the errors of `ask`.
  Result<void> check_scan(const std::string& key, Generator& generator, const Ask& ask) const;

 private:
  Expected reply_to(const Command& command, const protocol::Reply& seen);

  Keys keys_;
};

}  // namespace mneme::sim::types
