// Reads the values of a Compose file (compose.h), with their variables filled in.
//
// All errors are kInvalid, and name file and line. A key that is missing gives an empty value.
#pragma once

#include <filesystem>
#include <set>

#include "cmd/systems/containers/variables.h"
#include "cmd/systems/containers/yaml.h"
#include "sim/guest/launch/scenario.h"
#include "sim/world/ip.h"

namespace mneme::cmd {

class ComposeReader {
 public:
  // Reads the file ".env" beside the Compose file `where`. The environment of this process takes precedence over it.
  static Result<ComposeReader> open(const std::string& where);

  // Merges the files listed in `overrides` under x-mneme into `top`. Without that key, adds a remark if there is an
  // override file that Compose would merge.
  Result<void> add_overrides(Yaml& top);
  // Takes the project's name from COMPOSE_PROJECT_NAME, else from the key `name`, else from the folder. From then on,
  // that variable has this name.
  Result<void> name_project(const Yaml& top);
  const std::string& project() const { return project_; }

  std::string place_of(const Yaml& node) const;  // "WHERE:LINE: "
  const std::string& file_of(const Yaml& node) const { return files_[node.file]; }
  std::unexpected<Error> wrong(const Yaml& node, std::string_view what) const;
  const std::filesystem::path& folder() const { return folder_; }
  std::filesystem::path path_of(const std::string& given) const;  // absolute
  std::optional<std::string> variable(const std::string& name) const;

  Result<std::string> text(const Yaml& node);
  Result<std::string> text(const Yaml& map, std::string_view key);
  Result<bool> flag(const Yaml& map, std::string_view key, bool missing);
  Result<int64_t> nanoseconds(const Yaml& map, std::string_view key, int64_t missing);
  // Reads a list of texts, a single text, or the keys of a map.
  Result<std::vector<std::string>> texts(const Yaml& map, std::string_view key);
  // Reads a list of words, or a line that is split into words.
  Result<std::vector<std::string>> command(const Yaml& map, std::string_view key);
  // Returns the variables from the keys env_file and environment.
  Result<Variables> environment(const Yaml& service);

  // Remarks that the key has no effect.
  void ignore(const Yaml& node);

  std::set<std::string> remarks;  // Notes for the user about settings that are not honoured.

 private:
  explicit ComposeReader(const std::string& where)
      : files_{where}, folder_(std::filesystem::path(where).parent_path()) {}
  Result<void> add_file(const Yaml& entry, const LookUpVariable& look_up, Variables& variables);
  Result<std::string> text_of_variable(const Yaml& item);
  Result<void> count(const Yaml& node, size_t bytes);

  std::vector<std::string> files_;  // Indexed by Yaml::file.
  std::filesystem::path folder_;
  std::string project_;
  Variables variables_;  // The variables from .env.
  size_t bytes_ = 0;     // The total size of all texts read so far.
};

// Reads the keys volumes, tmpfs, configs and secrets of a service in the file `top`. Until settle_volumes(), a volume
// that others may share has its name or its path on the host in Volume::name.
Result<std::vector<sim::guest::Volume>> read_volumes(ComposeReader& reader, const Yaml& top, const Yaml& service);
// Puts each volume that only one machine uses on that machine's disk. Each other volume gets a home: the machine whose
// disk stores it. A volume that cannot be mounted is left out, with a remark.
void settle_volumes(std::vector<sim::guest::Server>& servers, std::set<std::string>& remarks);

bool is_host_name(std::string_view name);
// Returns the key extra_hosts as lines for /etc/hosts.
Result<std::string> read_extra_hosts(ComposeReader& reader, const Yaml& service);
// Returns the `name` of the network `key`, or else the key itself. Two keys with the same name are one network.
std::string name_of_network(ComposeReader& reader, const Yaml& top, const std::string& key);
// Maps the name of each network of the service, from name_of_network(), to its key.
std::map<std::string, std::string> networks_of(ComposeReader& reader, const Yaml& top, const Yaml& service);
// `services` has the service of machine 1, machine 2 and so on. Settings that cannot be honoured get a remark.
sim::ip::Layout read_networks(ComposeReader& reader, const Yaml& top, const std::vector<const Yaml*>& services);

// True for the keys under x-mneme that read_checks() takes.
bool describes_checks(const Yaml& node);
// Reads clients and properties, which have the same keys as in a scenario file. `scenario.servers` must be filled in.
Result<void> read_checks(ComposeReader& reader, const std::vector<const Yaml*>& nodes, sim::guest::Scenario& scenario);

}  // namespace mneme::cmd
