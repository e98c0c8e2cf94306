#include "cmd/systems/containers/images.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <fstream>
#include <nlohmann/json.hpp>
#include <ranges>

#include "cmd/common/child_program.h"
#include "cmd/common/messages.h"
#include "cmd/input/values.h"
#include "cmd/systems/containers/cache.h"
#include "cmd/systems/containers/layers.h"
#include "core/base/hash.h"
#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

namespace fs = std::filesystem;
using Json = nlohmann::json;

// These accessors return an empty value if the JSON lacks the field or has another type.
const Json& field_of(const Json& object, const char* name) {
  static const Json kNull;
  return object.contains(name) ? object[name] : kNull;
}
std::string string_of(const Json& value) { return value.is_string() ? value.get<std::string>() : ""; }
std::vector<std::string> strings_of(const Json& list) {
  std::vector<std::string> strings;
  for (const Json& one : list) strings.push_back(string_of(one));
  return strings;
}

// Removes the registry, "library/" and the digest, and adds the default tag.
std::string short_name_of(std::string name) {
  name = name.substr(0, name.find('@'));
  const std::string first = name.substr(0, name.find('/'));
  if (first != name && (first.contains('.') || first.contains(':') || first == "localhost"))
    name.erase(0, first.size() + 1);
  if (name.starts_with("library/")) name.erase(0, name.find('/') + 1);
  return name.contains(':') ? name : name + ":latest";
}

// Returns JSON null if there is no such file.
Result<Json> json_in(const std::string& holder, const std::string& path) {
  constexpr size_t kMaxBytes = 4 << 20;
  constexpr int kMaxDepth = 16;
  std::string text;
  const bool is_found = TRY(read_member(holder, path, [&](const ByteSource& content) -> Result<void> {
    for (std::string_view chunk; text.size() <= kMaxBytes && !(chunk = TRY(content())).empty();) text += chunk;
    return {};
  }));
  if (!is_found) return Json();
  const auto keeps = [](int depth, auto, auto&) { return depth <= kMaxDepth; };
  Json json = Json::parse(text, keeps, false);
  if (json.is_structured()) return json;
  return fail(ErrorCode::kInvalid, fmt::format("its file {:?} is no JSON of up to 4 MiB", path.substr(0, 200)));
}

std::string path_of_blob(const Json& descriptor) {
  std::string digest = string_of(field_of(descriptor, "digest"));
  std::ranges::replace(digest, ':', '/');
  return "blobs/" + digest;
}

// An index may lead to one manifest for each kind of processor.
Result<Json> manifest_of(const std::string& holder, const Json& descriptor) {
  constexpr int kMaxIndexes = 3;
  const auto fits = [](const Json& one) { return field_of(field_of(one, "platform"), "architecture") == "amd64"; };
  Json found = TRY(json_in(holder, path_of_blob(descriptor)));
  for (int i = 0; i < kMaxIndexes && !field_of(found, "manifests").empty(); ++i) {
    const Json& choices = found["manifests"];
    const auto fitting = std::find_if(choices.begin(), choices.end(), fits);
    found = TRY(json_in(holder, path_of_blob(fitting == choices.end() ? *choices.begin() : *fitting)));
  }
  return found;
}

// Converts the index of an OCI layout to the manifest of `docker save`.
Result<Json> images_in_layout(const fs::path& holder) {
  const Json index = TRY(json_in(holder, "index.json"));
  if (index.is_null())
    return fail(ErrorCode::kInvalid,
                "it has neither manifest.json nor index.json; `docker export` writes no image, but `docker save` does");
  Json images = Json::array();
  for (const Json& descriptor : field_of(index, "manifests")) {
    const Json manifest = TRY(manifest_of(holder, descriptor));
    const Json& notes = field_of(descriptor, "annotations");
    const std::string own = holder.filename().string().substr(0, holder.filename().string().find('.'));
    const std::string reference = string_of(field_of(notes, "org.opencontainers.image.ref.name"));  // may be only a tag
    Json layers = Json::array();
    for (const Json& layer : field_of(manifest, "layers")) layers.push_back(path_of_blob(layer));
    images.push_back({{"RepoTags",
                       {field_of(notes, "io.containerd.image.name"), reference,
                        reference.empty() ? own : fmt::format("{}:{}", own, reference)}},
                      {"Config", path_of_blob(field_of(manifest, "config"))},
                      {"Layers", layers}});
  }
  return images;
}

// Returns the manifest of `docker save`, with each configuration in place of its path. Reading a compressed archive is
// slow, so the result is cached.
Result<Json> images_in(const fs::path& holder) {
  constexpr size_t kMaxImages = 200;
  struct stat status{};
  ::stat(holder.c_str(), &status);
  if (static_cast<uint64_t>(status.st_size) > kMaxImageBytes)
    return fail(ErrorCode::kInvalid, fmt::format("it is larger than the limit of {} GiB", kMaxImageBytes >> 30));
  const fs::path cache = TRY(cache_folder("images"));
  const std::string kept =
      fmt::format("{:016x}.json", xxh3(fmt::format("{} {} {} {} {}", holder.filename().string(), status.st_ino,
                                                   status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec)));
  if (Result<Json> known = json_in(cache, kept); known && known->is_array()) return known;
  Json images = TRY(json_in(holder, "manifest.json"));
  if (!images.is_array()) images = TRY(images_in_layout(holder));
  if (images.size() > kMaxImages)
    return fail(ErrorCode::kInvalid, fmt::format("it has more than {} images", kMaxImages));
  for (Json& image : images) {
    Json configuration = TRY(json_in(holder, string_of(field_of(image, "Config"))));
    if (!configuration.is_object()) return fail(ErrorCode::kInvalid, "the configuration of an image is missing");
    configuration.erase("history");
    image["Config"] = std::move(configuration);
  }
  if (S_ISREG(status.st_mode))
    std::ofstream(cache / kept) << images.dump(-1, ' ', true, Json::error_handler_t::replace);
  return images;
}

Result<void> unpack(const fs::path& holder, const Json& layers, const fs::path& folder) {
  Unpacker unpacker(folder, [&](uint64_t bytes) {
    show_progress(fmt::format("unpacking {}: {}", printable(holder.filename().string()), format_size(bytes)));
  });
  for (const std::string& layer : strings_of(layers))
    if (!TRY(read_member(holder, layer, std::bind_front(&Unpacker::add_layer, &unpacker))))
      return fail(ErrorCode::kInvalid, fmt::format("the layer {:?} is missing", layer.substr(0, 200)));
  return {};
}

// Returns the folder of the unpacked image. The folder is renamed into place last, so it is complete even if two
// processes unpack the image at once.
Result<fs::path> unpacked(const fs::path& holder, const Json& image) {
  const Json content = {field_of(image, "Config"), field_of(image, "Layers")};
  fs::path folder = TRY(cache_folder("images")) /
                    fmt::format("{:016x}", xxh3(content.dump(-1, ' ', true, Json::error_handler_t::replace)));
  std::error_code error;
  if (fs::exists(folder, error)) return folder;
  const fs::path partial = fmt::format("{}.{}.part", folder.string(), ::getpid());
  fs::remove_all(partial, error);
  fs::create_directory(partial, error);
  const Result<void> done = unpack(holder, field_of(image, "Layers"), partial);
  show_progress("");
  if (done) fs::rename(partial, folder, error);
  fs::remove_all(partial, error);
  TRY(done);
  return folder;
}

Result<Image> image_of(const fs::path& holder, const Json& image) {
  const std::string processor = string_of(field_of(field_of(image, "Config"), "architecture"));
  if (!processor.empty() && processor != "amd64")
    return fail(ErrorCode::kInvalid,
                fmt::format("the image is for {:.20}; build or pull it with --platform linux/amd64", processor));
  const Json& given = field_of(field_of(image, "Config"), "config");
  const Json& period = field_of(field_of(given, "Healthcheck"), "StartPeriod");
  return Image{.folder = TRY(unpacked(holder, image)),
               .entrypoint = strings_of(field_of(given, "Entrypoint")),
               .command = strings_of(field_of(given, "Cmd")),
               .environment = strings_of(field_of(given, "Env")),
               .directory = string_of(field_of(given, "WorkingDir")),
               .user = string_of(field_of(given, "User")),
               .health_test = strings_of(field_of(field_of(given, "Healthcheck"), "Test")),
               .start_period = period.is_number_integer() ? period.get<int64_t>() : 0,
               .stop_signal = string_of(field_of(given, "StopSignal"))};
}

bool may_hold_images(const fs::path& path) {
  std::error_code ignored;
  if (fs::is_directory(path, ignored))
    return fs::exists(path / "index.json", ignored) || fs::exists(path / "manifest.json", ignored);
  const std::string name = path.filename();
  return fs::is_regular_file(path, ignored) && !name.starts_with('.') &&
         (name.contains(".tar") || name.ends_with(".tgz"));
}

std::vector<fs::path> holders_for(const fs::path& beside) {
  std::vector<fs::path> folders{beside / "images"}, holders;
  for (const auto folder : std::views::split(std::string_view(std::getenv("MNEME_IMAGES") ?: ""), ':'))
    folders.emplace_back(folder.begin(), folder.end());
  std::error_code ignored;
  for (const fs::path& folder : folders)
    std::ranges::copy_if(std::set<fs::path>(fs::directory_iterator(folder, ignored), {}), std::back_inserter(holders),
                         may_hold_images);
  return holders;
}

// Returns the path of script/image. A release installs it with the program; in the repository, users run it from the
// top folder.
std::string image_script() {
  std::error_code failed;
  const fs::path installed =
      fs::read_symlink("/proc/self/exe", failed).parent_path().parent_path() / "share/mneme/script/image";
  return !failed && fs::exists(installed, failed) ? shell_word(installed.string()) : "script/image";
}

std::unexpected<Error> not_found(const std::string& name, const fs::path& beside, const std::set<std::string>& others) {
  const auto is_plain = [](char c) {
    return is_digit(c) || (to_lower(c) >= 'a' && to_lower(c) <= 'z') || c == '.' || c == '_';
  };
  std::string file = short_name_of(name);
  std::ranges::replace_if(file, std::not_fn(is_plain), '-');
  return fail(ErrorCode::kNotFound,
              fmt::format("the image is not here{0}{1}; make it from Debian's packages with `{5} {4} {2}/{3}.tar "
                          "PACKAGE...`, or save it with `mkdir -p {2} && docker save -o {2}/{3}.tar {4}`",
                          others.empty() ? "" : ", only ", fmt::join(others | std::views::take(10), ", "),
                          shell_word((beside / "images").string()), file, shell_word(name), image_script()));
}

Error in_holder(const fs::path& holder, const Error& error) {
  return {ErrorCode::kInvalid, holder.string() + ": " + error.message};
}

struct TaggedImage {  // NOLINT(bugprone-exception-escape): only if memory is exhausted
  fs::path holder;
  Json image;
  bool is_exact;  // True if the registry in the tag matches, too.
};

Result<Image> only_image_of(std::vector<TaggedImage> found) {
  if (std::ranges::any_of(found, &TaggedImage::is_exact)) std::erase_if(found, std::not_fn(&TaggedImage::is_exact));
  const TaggedImage& first = found.front();
  for (const TaggedImage& other : found)
    if (other.holder != first.holder && field_of(other.image, "Config") != field_of(first.image, "Config"))
      return fail(
          ErrorCode::kInvalid,
          fmt::format("{} and {} have different images of this name; remove one, or write its path as the image",
                      first.holder.string(), other.holder.string()));
  Result<Image> image = image_of(first.holder, first.image);
  return image ? image : std::unexpected(in_holder(first.holder, image.error()));
}

}  // namespace

Result<Image> find_image(const std::string& name, const fs::path& beside) {
  const bool is_path = !name.empty() && may_hold_images(beside / name);
  std::set<std::string> others;
  std::optional<Error> unreadable;  // the first archive that may have had the image
  std::vector<TaggedImage> found;
  for (const fs::path& holder : is_path ? std::vector{beside / name} : holders_for(beside)) {
    if (!found.empty() && holder.parent_path() != found.front().holder.parent_path()) break;
    const Result<Json> images = images_in(holder);
    if (!images && !unreadable) unreadable = in_holder(holder, images.error());
    for (const Json& image : images.value_or(Json())) {
      const std::vector<std::string> tags = strings_of(field_of(image, "RepoTags"));
      std::set<std::string> names;
      for (const std::string& tag : tags)
        if (!tag.empty()) names.insert(short_name_of(tag));
      if (is_path ? found.empty() : names.contains(short_name_of(name)))
        found.push_back(
            {holder, image,
             name.contains('/') && std::ranges::count(tags, name) + std::ranges::count(tags, name + ":latest") > 0});
      others.merge(names);
    }
  }
  if (!found.empty()) return only_image_of(std::move(found));
  if (unreadable) return std::unexpected(*unreadable);
  return not_found(name, beside, others);
}

}  // namespace mneme::cmd
