// Draws commands on a few strings and hashes in three databases, and knows their replies. Unlike the workloads of a
// cluster, it mixes commands about all keys, such as FLUSHALL, SWAPDB and KEYS, into transactions.
#pragma once

#include <array>
#include <map>
#include <string>
#include <vector>

#include "core/protocol/reply_reader.h"
#include "sim/store/cluster/disks/tool_machine.h"

namespace mneme::sim {

struct KeyCommand {
  uint64_t database = 0;
  std::vector<std::string> words;
};
using KeyCommands = std::vector<KeyCommand>;

class KeyModel {
 public:
  static constexpr uint64_t kDatabases = 3;
  // One more database has only keys that expire at once. The model takes it for empty.
  static constexpr uint64_t kExpiring = kDatabases;

  static KeyCommand draw_read(ToolMachine& chance);
  static KeyCommands draw_transaction(ToolMachine& chance);
  static KeyCommands draw_filling(ToolMachine& chance);
  // Reads that tell this state from any other.
  KeyCommands reads_of_all() const;

  // Both return the reply in the form of text_of().
  std::string read(const KeyCommand& command) const;
  std::string execute(const KeyCommand& command);
  // Arrays are sorted, and all errors are equal.
  static std::string text_of(const protocol::Reply& reply);

 private:
  using Fields = std::map<std::string, std::string>;  // a string has the one field ""
  using Keys = std::map<std::string, Fields>;
  std::string change_key(Keys& keys, const std::vector<std::string>& words);

  std::array<Keys, kDatabases + 1> databases_;
  bool has_script_ = false;
};

}  // namespace mneme::sim
