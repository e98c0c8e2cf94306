// The rows of the commands on data. Each file of this folder has one of these functions, and data_commands() joins
// them.
#pragma once

#include "core/kv/rows/command.h"

namespace mneme::kv {

[[nodiscard]] std::span<const CommandSpec> bit_commands();
[[nodiscard]] std::span<const CommandSpec> database_commands();
[[nodiscard]] std::span<const CommandSpec> dump_commands();
[[nodiscard]] std::span<const CommandSpec> field_expiry_commands();
[[nodiscard]] std::span<const CommandSpec> function_commands();
[[nodiscard]] std::span<const CommandSpec> geo_commands();
[[nodiscard]] std::span<const CommandSpec> hash_commands();
[[nodiscard]] std::span<const CommandSpec> hyperloglog_commands();
[[nodiscard]] std::span<const CommandSpec> index_commands();
[[nodiscard]] std::span<const CommandSpec> json_array_commands();
[[nodiscard]] std::span<const CommandSpec> json_read_commands();
[[nodiscard]] std::span<const CommandSpec> json_write_commands();
[[nodiscard]] std::span<const CommandSpec> key_commands();
[[nodiscard]] std::span<const CommandSpec> keyspace_commands();
[[nodiscard]] std::span<const CommandSpec> lcs_commands();
[[nodiscard]] std::span<const CommandSpec> list_commands();
[[nodiscard]] std::span<const CommandSpec> commit_commands();  // in core/kv/transactions
[[nodiscard]] std::span<const CommandSpec> order_commands();
[[nodiscard]] std::span<const CommandSpec> eviction_commands();  // in core/kv/upkeep
[[nodiscard]] std::span<const CommandSpec> reshard_commands();
[[nodiscard]] std::span<const CommandSpec> object_commands();
[[nodiscard]] std::span<const CommandSpec> position_commands();
[[nodiscard]] std::span<const CommandSpec> restore_commands();
[[nodiscard]] std::span<const CommandSpec> script_commands();
[[nodiscard]] std::span<const CommandSpec> set_algebra_commands();
[[nodiscard]] std::span<const CommandSpec> set_commands();
[[nodiscard]] std::span<const CommandSpec> sort_commands();
[[nodiscard]] std::span<const CommandSpec> sorted_range_commands();
[[nodiscard]] std::span<const CommandSpec> sorted_set_commands();
[[nodiscard]] std::span<const CommandSpec> stream_entry_commands();
[[nodiscard]] std::span<const CommandSpec> stream_group_commands();
[[nodiscard]] std::span<const CommandSpec> stream_info_commands();
[[nodiscard]] std::span<const CommandSpec> stream_pending_commands();
[[nodiscard]] std::span<const CommandSpec> stream_read_commands();
[[nodiscard]] std::span<const CommandSpec> string_commands();
[[nodiscard]] std::span<const CommandSpec> watch_commands();

}  // namespace mneme::kv
