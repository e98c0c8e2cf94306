// Gathers the rows of all layers into the tables that core/kv/rows/command.h declares.
#include <vector>

#include "core/kv/commands/rows.h"
#include "core/kv/machine/state_machine.h"

namespace mneme::kv {

std::span<const CommandSpec> data_commands() {
  static const std::vector<CommandSpec> kRows = [] {
    std::vector<CommandSpec> rows;
    for (const auto some : {
             bit_commands(),          database_commands(),
             dump_commands(),         hash_commands(),
             field_expiry_commands(), hyperloglog_commands(),
             key_commands(),          keyspace_commands(),
             lcs_commands(),          list_commands(),
             object_commands(),       restore_commands(),
             script_commands(),       set_algebra_commands(),
             set_commands(),          sort_commands(),
             sorted_range_commands(), sorted_set_commands(),
             stream_entry_commands(), stream_group_commands(),
             stream_info_commands(),  stream_pending_commands(),
             stream_read_commands(),  string_commands(),
             watch_commands(),        geo_commands(),
             function_commands(),     position_commands(),
             json_array_commands(),   json_read_commands(),
             json_write_commands(),   index_commands(),
         })
      rows.insert(rows.end(), some.begin(), some.end());
    return rows;
  }();
  return kRows;
}

const CommandTable& store_commands() {
  static const CommandTable table({container_commands(), data_commands(), unit_commands(), commit_commands(),
                                   order_commands(), eviction_commands(), reshard_commands(), group_commands()});
  return table;
}

}  // namespace mneme::kv
