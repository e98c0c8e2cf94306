// What `backup`, `restore` and `verify` print about a generation.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "core/backup/catalogue.h"

namespace mneme::cmd {

std::string describe_backup(const backup::Catalogue& catalogue);  // The text ends with a newline.
// Adds the catalogue's fields to `json`, which has the fields of the command itself.
std::string backup_json(const backup::Catalogue& catalogue, nlohmann::ordered_json json);

}  // namespace mneme::cmd
