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
  std::string folder;  // The folder with the image's unpacked files.
  std::vector<std::string> entrypoint = {};
  std::vector<std::string> command = {};
  std::vector<std::string> environment = {};  // "NAME=value"
  std::string directory = {};
  std::string user = {};
  std::vector<std::string> health_test = {};  // The health check, in the form of a Compose file's key `test`.
  int64_t start_period = 0;                   // The health check's start period, in nanoseconds.
  std::string stop_signal = {};
};

// Finds the image `name`, such as "etcd:3.5", in the folder "images" below `beside`, or in a folder of $MNEME_IMAGES.
// `name` may also be the path of an archive or layout, relative to `beside`. The message of a kNotFound error shows the
// command that saves the image.
Result<Image> find_image(const std::string& name, const std::filesystem::path& beside);

}  // namespace mneme::cmd
