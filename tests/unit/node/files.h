// The files of a data directory, in memory.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/store/limits.h"

namespace mneme::node {

using Files = std::map<std::string, std::string>;  // contents by path, relative to the data directory

// Writes the files to a simulated disk.
inline Result<void> put_files(Env& env, const Files& files) {
  for (const auto& [path, content] : files) {
    if (const size_t slash = path.find('/'); slash != path.npos) TRY(env.disk.make_dir(path.substr(0, slash)));
    auto file = TRY(env.disk.open(path, env::OpenMode::kCreate));
    TRY(file->write_and_sync(0, as_bytes(content)));
  }
  return {};
}

// Reads all files of a simulated disk, which has at most one level of folders.
inline Result<Files> get_files(Env& env) {
  Files files;
  for (const std::string& name : TRY(env.disk.list(""))) {
    std::vector<std::string> paths{name};
    if (auto inside = env.disk.list(name)) {
      paths.clear();
      for (const std::string& file : *inside) paths.push_back((name + "/").append(file));
    }
    for (const std::string& path : paths) files[path] = as_text(TRY(env::read_file(env.disk, path, limits::kMiB)));
  }
  return files;
}

}  // namespace mneme::node
