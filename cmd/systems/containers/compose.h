// Reads a Compose file as a scenario, in which each service is a machine (docs/simulator/COMPOSE.md).
#pragma once

#include "cmd/systems/containers/images.h"
#include "sim/guest/launch/scenario.h"

namespace mneme::cmd {

struct ComposeFile {
  // An option under the key x-mneme. Name and value are the same as for --set.
  struct Option {
    std::string place;  // "WHERE:LINE: "
    std::string name;
    std::string value;
  };

  sim::guest::Scenario scenario;
  std::vector<Option> options;
  bool lists_faults = false;
};

// `where` is the path of the file. Errors are kInvalid, and their messages name file and line.
Result<ComposeFile> read_compose(const std::string& where, std::string_view text,
                                 const std::function<decltype(find_image)>& find = find_image);

}  // namespace mneme::cmd
