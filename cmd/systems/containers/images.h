// Finds local images: archives of `docker save`, and OCI layouts as folders or archives.
//
// An image is unpacked once, into $XDG_CACHE_HOME/mneme/images. That folder can be deleted while no simulation runs.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "core/base/error.h"

namespace mneme::cmd {

struct Image {
  std::string folder;  // with its files
  std::vector<std::string> entrypoint = {};
  std::vector<std::string> command = {};
  std::vector<std::string> environment = {};  // "NAME=value"
  std::string directory = {};
  std::string user = {};
  std::vector<std::string> health_test = {};  // as the key `test` of a Compose file has it
  int64_t start_period = 0;                   // of that test, in nanoseconds
  std::string stop_signal = {};
};

// `name`: such as "etcd:3.5", of an image in the folder "images" below `beside`, or in a folder of $MNEME_IMAGES. It
// may also be the path of an archive or layout, from `beside`. kNotFound: the sentence has the command that saves the
// image.
Result<Image> find_image(const std::string& name, const std::filesystem::path& beside);

}  // namespace mneme::cmd
