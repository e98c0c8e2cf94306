#include "cmd/store/import/source_files.h"

#include <fmt/format.h>
#include <unistd.h>
#include <zlib.h>

#include <filesystem>
#include <iomanip>
#include <map>
#include <sstream>

#include "cmd/common/messages.h"
#include "cmd/input/text_file.h"
#include "cmd/input/values.h"

namespace mneme::cmd::importing {

namespace fs = std::filesystem;

namespace {

// Each line has pairs of words, as in: file appendonly.aof.1.base.rdb seq 1 type b
Result<std::vector<std::string>> files_of_manifest(const fs::path& manifest) {
  const std::string text = TRY(read_text(manifest, kMaxConfigBytes));
  std::vector<std::string> files;
  for (size_t number = 0; const std::string_view line : lines_of(text)) {
    ++number;
    std::istringstream words{std::string(line)};
    if ((words >> std::ws).eof() || words.peek() == '#') continue;
    std::map<std::string, std::string> fields;
    for (std::string name; words >> name;) words >> std::quoted(fields[name]);
    const std::string& type = fields["type"];  // base, increment or history
    if (fields["file"].empty() || fields["file"].contains('/') || (type != "b" && type != "i" && type != "h"))
      return fail(ErrorCode::kInvalid,
                  fmt::format("{}:{}: this is no line of a manifest of append-only files", manifest.string(), number));
    if (type != "h") files.insert(type == "b" ? files.begin() : files.end(), manifest.parent_path() / fields["file"]);
  }
  if (files.empty()) return fail(ErrorCode::kInvalid, manifest.string() + " names no file");
  return files;
}

Result<size_t> read_unzipped(gzFile file, std::span<char> into) {
  const int count = ::gzread(file, into.data(), static_cast<unsigned>(into.size()));
  int code = Z_OK;
  ::gzerror(file, &code);  // also after data: zlib 1.3.2 forgets an early end at the next call
  if (code == Z_OK) return count;
  return fail(ErrorCode::kCorrupt, code == Z_ERRNO       ? std::generic_category().message(errno)
                                   : code == Z_BUF_ERROR ? "the gzipped data ends too early"
                                                         : "the gzipped data is damaged");
}

}  // namespace

// A URL needs no scheme, so a folder `redis` must not hide the host of that name.
bool names_files(const std::string& argument) {
  std::error_code error;
  const fs::path path(argument);
  if (argument.contains("://")) return false;
  if (argument == "-" || argument.starts_with('/') || argument.starts_with('.')) return true;
  if (fs::exists(path, error))
    return !fs::is_directory(path, error) || argument.contains('/') || find_source_files(argument);
  const fs::path ending = path.extension();
  return !argument.contains('@') && (ending == ".rdb" || ending == ".aof" || ending == ".gz" || ending == ".manifest");
}

Result<std::vector<std::string>> find_source_files(const std::string& argument) {
  std::error_code error;
  if (argument.ends_with(".manifest")) return files_of_manifest(argument);
  if (argument == "-" || !fs::is_directory(argument, error)) return std::vector{argument};
  std::vector<fs::path> manifests;
  for (const fs::directory_entry& entry : fs::directory_iterator(argument, error))
    if (entry.path().extension() == ".manifest") manifests.push_back(entry.path());
  if (error) return fail(ErrorCode::kInvalid, fmt::format("cannot read {}: {}", argument, error.message()));
  if (manifests.size() == 1) return files_of_manifest(manifests[0]);
  return fail(ErrorCode::kInvalid,
              fmt::format("{} has {} files *.manifest; give an RDB file, the folder appendonlydir, or its manifest",
                          argument, manifests.size()));
}

bool can_be_read_twice(const std::string& path) {
  std::error_code error;
  return path != "-" && !fs::is_other(path, error);
}

Result<void> with_source_file(const std::string& path, std::string_view activity,
                              const std::function<Result<void>(backup::rdb::ByteStream&)>& read) {
  if (path == "-" && ::isatty(STDIN_FILENO) != 0)
    return fail(ErrorCode::kInvalid, "standard input is a terminal; give a file, or a pipe");
  const std::string name = path == "-" ? "standard input" : path;
  const std::unique_ptr<gzFile_s, int (*)(gzFile)> file(
      path == "-" ? ::gzdopen(STDIN_FILENO, "rb") : ::gzopen(path.c_str(), "rb"), ::gzclose);
  if (!file)
    return fail(ErrorCode::kInvalid, fmt::format("cannot read {}: {}", name, std::generic_category().message(errno)));
  backup::rdb::ByteStream in([&](std::span<char> into) {
    if (!activity.empty())
      log_progress(fmt::format("{}: {}", activity, format_size(static_cast<uint64_t>(::gztell(file.get())))));
    return read_unzipped(file.get(), into);
  });
  Result<void> result = read(in);
  if (result) return {};
  auto& [code, message] = result.error();
  if (code == ErrorCode::kCorrupt || code == ErrorCode::kUnsupported || code == ErrorCode::kTooLarge)
    message = fmt::format("{}, at byte {}{}: {}", name, in.offset(),
                          ::gzdirect(file.get()) != 0 ? "" : " after unpacking", message);
  return result;
}

}  // namespace mneme::cmd::importing
