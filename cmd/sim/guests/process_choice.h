// How users name signals, and the processes of stock programs: "db1", "postgres", "19", "db1:postgres" or "db1:19".
#pragma once

#include "sim/run/guest_inspector.h"

namespace mneme::cmd {

// Parses "QUIT", "sigquit" or "3". kInvalid: there is no such signal.
Result<int> parse_signal(std::string_view text);

// An empty name fits every process.
bool fits_name(const sim::GuestProcess& process, std::string_view name);
// "process 19 on db1 (postgres -D db)"
std::string describe_process(const sim::GuestProcess& process);
// Returns a line for each of the few busiest processes for which `is_wanted` is true, with its name for --process.
std::string list_processes(std::span<const sim::GuestProcess> all,
                           const std::function<bool(const sim::GuestProcess&)>& is_wanted);

}  // namespace mneme::cmd
