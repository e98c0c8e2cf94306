// Reads values and programs from the tables of a scenario of stock programs (guest_scenario.h).
//
// All errors are kInvalid, and name file and line. A missing key gives the argument `missing`, or an empty value.
#pragma once

#include "cmd/input/toml_file.h"
#include "sim/guest/launch/scenario.h"

namespace mneme::cmd {

class GuestReader {
 public:
  using Texts = std::map<std::string, std::string>;  // Maps names to texts.
  static constexpr int64_t kMaxServers = 60;

  // Reads the settings that all programs depend on: the names of the servers, `mounts`, `strict` and `yield_at`.
  // `where` is the path of the file.
  static Result<GuestReader> open(const std::string& where, const toml::table& file);
  // Creates a reader for the clients of a Compose file, whose servers are already known.
  GuestReader(std::string where, const std::vector<sim::guest::Server>& servers);

  std::unexpected<Error> wrong(const toml::node& node, std::string_view what) const;
  // Returns null if there is no such section. `keys` lists the allowed keys; an empty list allows any.
  Result<const toml::table*> section(const toml::table& table, std::string_view name,
                                     const std::vector<std::string_view>& keys) const;
  Result<std::string> text(const toml::table& table, std::string_view key, std::string_view missing = "") const;
  Result<bool> flag(const toml::table& table, std::string_view key, bool missing) const;
  // Reads a whole number from 1 to `highest`.
  Result<int64_t> number(const toml::table& table, std::string_view key, int64_t missing, int64_t highest) const;
  Result<std::vector<std::string>> texts(const toml::table& table, std::string_view key) const;
  // Reads a table of texts, and fills in the placeholders of `machine`. With 0, only those such as {r1.ip} are filled
  // in.
  Result<Texts> named_texts(const toml::table& table, std::string_view key, uint32_t machine = 0);
  // Reads a file relative to the scenario's folder. `copies` clients get it, and each counts against text_bytes_.
  Result<std::string> file_beside(const toml::node& node, const std::string& path, size_t copies);

  // Returns the command `line`, with the files and variables that the table gives to this machine. Machine 0 is admin1.
  Result<sim::guest::Program> program(const toml::table& table, const std::string& line, uint32_t machine = 0);

  const std::vector<std::string>& servers() const { return servers_; }  // names, from machine 1 on
  const std::string& group_of(uint32_t machine) const { return groups_[machine - 1]; }
  const std::string& where() const { return where_; }
  // Reads a list of names, and returns their machines. The name of a group stands for all its machines.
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
  std::vector<std::string> groups_;  // The group of each entry in servers_.
  Texts addresses_;                  // placeholders such as r1.ip
  size_t text_bytes_ = 0;            // The total size of all programs' texts so far.
};

// Reads the section [clients]. `scenario.servers` must be filled in.
Result<void> read_guest_clients(GuestReader& reader, const toml::table& file, sim::guest::Scenario& scenario);
// Reads the section [properties]. `scenario.servers` and `scenario.clients` must be filled in.
Result<void> read_guest_properties(GuestReader& reader, const toml::table& file, sim::guest::Scenario& scenario);

// Lets faults strike only these servers, and those named in earlier calls. Fails with kInvalid if one of them is spared
// from faults.
Result<void> aim_faults_at(const std::vector<uint32_t>& machines, sim::guest::Scenario& scenario);
// False for the keys of the section [faults] that only configure faults, and do not name a kind of fault. A section
// with only such keys leaves the default kinds enabled.
inline bool may_name_fault(std::string_view key) { return key != "targets" && key != "long_outage"; }

// Reads all parts of the file that describe stock programs. Errors begin with `where`.
Result<sim::guest::Scenario> read_guests(const std::string& where, const toml::table& file);

}  // namespace mneme::cmd
