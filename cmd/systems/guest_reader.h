// Reads values and programs from the tables of a scenario of stock programs (guest_scenario.h).
//
// All errors are kInvalid, and name file and line. A key that is missing gives the argument `missing`, or nothing.
#pragma once

#include "cmd/input/toml_file.h"
#include "sim/guest/scenario.h"

namespace mneme::cmd {

class GuestReader {
 public:
  using Texts = std::map<std::string, std::string>;  // by name
  static constexpr int64_t kMaxServers = 60;

  // Reads what all programs depend on: the names of the servers, `mounts`, `strict` and `yield_at`. `where` names
  // the file.
  static Result<GuestReader> open(const std::string& where, const toml::table& file);
  // For the clients of servers that a Compose file has described.
  GuestReader(std::string where, const std::vector<sim::guest::Server>& servers);

  std::unexpected<Error> wrong(const toml::node& node, std::string_view what) const;
  // Null: there is no such section. `keys`: all that it may have; empty: any.
  Result<const toml::table*> section(const toml::table& table, std::string_view name,
                                     const std::vector<std::string_view>& keys) const;
  Result<std::string> text(const toml::table& table, std::string_view key, std::string_view missing = "") const;
  Result<bool> flag(const toml::table& table, std::string_view key, bool missing) const;
  // From 1 to `highest`.
  Result<int64_t> number(const toml::table& table, std::string_view key, int64_t missing, int64_t highest) const;
  Result<std::vector<std::string>> texts(const toml::table& table, std::string_view key) const;
  // Fills in the placeholders for this machine; 0: for none.
  Result<Texts> named_texts(const toml::table& table, std::string_view key, uint32_t machine = 0);
  // The content of a file whose path is relative to the scenario's. `copies` count against the limit of all texts.
  Result<std::string> file_beside(const toml::node& node, const std::string& path, size_t copies);

  // The command `line`, with the files and variables that the table gives to this machine; 0: admin1.
  Result<sim::guest::Program> program(const toml::table& table, const std::string& line, uint32_t machine = 0);

  const std::vector<std::string>& servers() const { return servers_; }  // names, from machine 1 on
  const std::string& group_of(uint32_t machine) const { return groups_[machine - 1]; }
  const std::string& where() const { return where_; }
  // The machines in a list of names. The name of a group stands for all its machines.
  Result<std::vector<uint32_t>> servers_in(const toml::table& table, std::string_view key) const;

 private:
  explicit GuestReader(std::string where) : where_(std::move(where)) {}
  Result<void> name_servers(const toml::table& machines);
  Result<void> name_group(std::string_view group, const toml::node& node);
  Result<uint32_t> server_named(const toml::node& node, std::string_view name) const;
  Result<void> count_text(const toml::node& node, size_t bytes);
  Texts placeholders_of(uint32_t machine) const;
  Result<std::string> filled(const toml::node& node, const std::string& text, const Texts& own);
  Result<void> read_yield_points(const toml::table& programs);

  std::string where_;
  std::vector<std::string> mounts_;
  bool strict_ = false;
  sim::guest::YieldPoints yield_points_;
  std::vector<std::string> servers_;
  std::vector<std::string> groups_;  // of these
  Texts addresses_;                  // placeholders such as r1.ip
  size_t text_bytes_ = 0;            // of all programs so far
};

// Reads the section [clients]. The scenario has its servers.
Result<void> read_guest_clients(GuestReader& reader, const toml::table& file, sim::guest::Scenario& scenario);
// Reads the section [properties]. The scenario has its clients, too.
Result<void> read_guest_properties(GuestReader& reader, const toml::table& file, sim::guest::Scenario& scenario);

// Lets faults strike only these servers, and others that earlier calls have named. kInvalid: faults spare one of them.
Result<void> aim_faults_at(const std::vector<uint32_t>& machines, sim::guest::Scenario& scenario);
// False for the keys of the section [faults] that say how the kinds of faults strike. A section with only such keys
// leaves the usual kinds on.
inline bool may_name_fault(std::string_view key) { return key != "targets" && key != "long_outage"; }

// Reads all parts of the file that describe stock programs. Errors begin with `where`.
Result<sim::guest::Scenario> read_guests(const std::string& where, const toml::table& file);

}  // namespace mneme::cmd
