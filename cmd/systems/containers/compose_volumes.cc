// Reads the volumes of a Compose file. Guests never write to the host's files.
#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "cmd/systems/containers/compose_reader.h"

namespace mneme::cmd {

namespace {

namespace fs = std::filesystem;
using sim::guest::Volume;

// Bounds on a writable bind mount, because it is copied at each start of its machine.
constexpr uint64_t kMaxCopiedBytes = 64 << 20, kMaxCopiedFiles = 5000;

struct Mount {
  std::string type;
  std::string source;
  std::string target;
  bool is_read_only = false;
};

bool is_small(const fs::path& path) {
  std::error_code error;
  if (!fs::is_directory(path, error)) return fs::file_size(path, error) <= kMaxCopiedBytes;
  uint64_t bytes = 0, files = 0;
  for (fs::recursive_directory_iterator at(path, error); !error && at != end(at); at.increment(error)) {
    if (fs::is_regular_file(at->symlink_status(error))) bytes += at->file_size(error);
    if (bytes > kMaxCopiedBytes || ++files > kMaxCopiedFiles) return false;
  }
  return !error;
}

Result<Mount> read_mount(ComposeReader& reader, const Yaml& entry) {
  for (const char* key : {"bind", "tmpfs", "volume"})
    if (const Yaml* options = entry.find(key))
      for (const Yaml& option : options->items)
        if (option.key != "create_host_path") reader.ignore(option);
  if (entry.kind == Yaml::Kind::kMap)
    return Mount{TRY(reader.text(entry, "type")), TRY(reader.text(entry, "source")), TRY(reader.text(entry, "target")),
                 TRY(reader.flag(entry, "read_only", false))};
  const std::string text = TRY(reader.text(entry));
  std::vector<std::string> parts;
  for (const auto part : std::views::split(text, ':')) parts.emplace_back(part.begin(), part.end());
  if (parts.size() == 1) parts.emplace(parts.begin());
  parts.resize(3);
  const bool is_path = parts[0].find_first_of("./~") == 0;
  return Mount{is_path ? "bind" : "volume", parts[0], parts[1], ("," + parts[2] + ",").contains(",ro,")};
}

// `kind`: "configs" or "secrets".
Result<Mount> read_file_mount(ComposeReader& reader, const Yaml& top, const std::string& kind, const Yaml& entry) {
  const std::string name = TRY(entry.kind == Yaml::Kind::kMap ? reader.text(entry, "source") : reader.text(entry));
  const Yaml* defined = top.find(kind) ? top.find(kind)->find(name) : nullptr;
  const std::string file = defined ? TRY(reader.text(*defined, "file")) : "",
                    target = TRY(reader.text(entry, "target"));
  if (std::error_code ignored; file.empty() || !fs::exists(reader.path_of(file), ignored))
    return reader.wrong(
        entry, fmt::format("'{}' needs an entry under {} whose key `file` names a file that exists", name, kind));
  return Mount{"bind", file, fs::path(kind == "secrets" ? "/run/secrets" : "/") / (target.empty() ? name : target),
               true};
}

Result<void> add_volume(ComposeReader& reader, const Yaml& entry, const Mount& mount, std::vector<Volume>& volumes) {
  std::string target = fs::path(mount.target + "/").lexically_normal();
  target.pop_back();
  if (!target.starts_with('/')) return reader.wrong(entry, "the target of a volume must be an absolute path below /");
  if (mount.type != "bind" && mount.type != "volume" && mount.type != "tmpfs")
    return reader.wrong(entry, "the type of a volume must be bind, volume or tmpfs");
  std::erase_if(volumes, [&](const Volume& earlier) { return earlier.target == target; });
  std::error_code ignored;
  const fs::path path = reader.path_of(mount.source);
  const auto is_below = [&](std::string_view folder) { return (target + "/").starts_with(folder); };
  const auto remark = [&](std::string_view what) {
    reader.remarks.insert(fmt::format("{}the volume {} {}", reader.place_of(entry), target, what));
  };
  if (std::ranges::any_of(std::array{"/dev/", "/proc/", "/sys/"}, is_below) ||
      (mount.type == "bind" && fs::is_other(path, ignored)))
    remark("is left out: a machine has its own devices and sockets");
  else if (mount.type != "bind")
    volumes.push_back({mount.type == "tmpfs"  ? Volume::Kind::kMemory
                       : mount.source.empty() ? Volume::Kind::kFolder
                                              : Volume::Kind::kShared,
                       "", target, mount.source});
  else if (!fs::exists(path, ignored) || (fs::is_directory(path, ignored) && fs::is_empty(path, ignored)))
    volumes.push_back({Volume::Kind::kShared, "", target, path / ""});
  else if (!mount.is_read_only && is_small(path))
    volumes.push_back({Volume::Kind::kCopy, path, target});
  else
    volumes.push_back({Volume::Kind::kReadOnly, path, target});
  if (volumes.empty() || volumes.back().target != target) return {};
  volumes.back().is_read_only = mount.is_read_only;
  if (volumes.back().name.empty() && mount.type == "bind" && fs::is_directory(path, ignored))
    volumes.back().name = path / "";
  if (!mount.is_read_only && volumes.back().kind == Volume::Kind::kReadOnly)
    remark(fmt::format("is read-only, because it has more than {} MiB or {} files", kMaxCopiedBytes >> 20,
                       kMaxCopiedFiles));
  return {};
}

struct VolumeUse {
  uint32_t machine;
  Volume* volume;
};

// `given` is the name of a volume, or a path. The results differ in more than their digits, because crash points ignore
// the numbers in paths.
std::string unique_name(const std::string& given, std::set<std::string>& taken) {
  constexpr size_t kMaxBytes = 64;
  std::string base = (fs::path(given) / "").parent_path().filename().string().substr(0, kMaxBytes);
  if (base.find_first_not_of('.') == std::string::npos) base = "volume";
  std::string name = base;
  for (int nth = 1; !taken.insert(sim::without_numbers(name)).second; ++nth) {
    name = base + '-';
    for (const char digit : std::to_string(nth)) name += static_cast<char>('a' + digit - '0');
  }
  return name;
}

// Makes the volume shared. Its home machine should be the main writer, because the volume gets the faults of that
// machine's disk.
void share(const std::vector<VolumeUse>& users, const std::string& name,
           const std::vector<sim::guest::Server>& servers) {
  std::set<uint32_t> one_shots;
  for (const sim::guest::Server& server : servers)
    for (const sim::guest::Dependency& dependency : server.dependencies)
      if (dependency.until == sim::guest::Dependency::Until::kCompleted) one_shots.insert(dependency.machine);
  const VolumeUse home = std::ranges::min(users, {}, [&](const VolumeUse& use) {
    const sim::guest::Server& server = servers[use.machine - 1];
    return std::tuple(!server.tests.empty(), use.volume->is_read_only, one_shots.contains(use.machine), !server.health);
  });
  for (const VolumeUse& use : users) {
    use.volume->kind = Volume::Kind::kShared;
    use.volume->name = name;
    use.volume->home = home.machine;
  }
}

// True if another volume covers the place where this folder would lie among the container's own files.
bool is_hidden(const Volume& volume, const std::vector<Volume>& all) {
  using enum Volume::Kind;
  return (volume.kind == kFolder || (volume.kind == kCopy && !volume.name.empty())) &&
         std::ranges::any_of(all, [&](const Volume& outer) {
           return volume.target.starts_with(outer.target + '/') && outer.kind != kFolder &&
                  (outer.kind != kCopy || volume.kind == kFolder);
         });
}

// True if the volume lies in a read-only folder of the host that has no mount point for it. `all` is sorted with
// parents first.
bool lacks_mount_point(const Volume& volume, const std::vector<Volume>& all) {
  const Volume* parent = nullptr;
  for (const Volume& outer : all)
    if (volume.target.starts_with(outer.target + '/')) parent = &outer;
  std::error_code ignored;
  return parent && parent->kind == Volume::Kind::kReadOnly &&
         !fs::exists(parent->source + volume.target.substr(parent->target.size()), ignored);
}

// Keeps all shared volumes, because this machine may be the home of a volume that others use.
void drop_unmountable(sim::guest::Server& server, std::set<std::string>& remarks) {
  std::vector<Volume>& volumes = server.program.command.container->volumes;
  std::vector<Volume> kept;
  for (Volume& volume : volumes) {
    if (volume.kind == Volume::Kind::kShared || !lacks_mount_point(volume, kept))
      kept.push_back(std::move(volume));
    else
      remarks.insert(fmt::format("the volume {} of {} is left out: create it in the host's read-only folder around it",
                                 volume.target, server.group));
  }
  volumes = std::move(kept);
}

}  // namespace

Result<std::vector<Volume>> read_volumes(ComposeReader& reader, const Yaml& top, const Yaml& service) {
  constexpr size_t kMaxEntries = 100;
  std::vector<Volume> volumes;
  for (const std::string key : {"volumes", "configs", "secrets", "tmpfs"}) {
    const Yaml* list = service.find(key);
    if (!list) continue;
    if (list->kind == Yaml::Kind::kMap || list->items.size() > kMaxEntries)
      return reader.wrong(*list, fmt::format("{} must be a list of up to {} entries", key, kMaxEntries));
    for (const Yaml& entry : list->kind == Yaml::Kind::kList ? list->items : std::vector{*list}) {
      const std::string folder = key == "tmpfs" ? TRY(reader.text(entry)) : "";
      if (folder.contains(':'))
        reader.remarks.insert(reader.place_of(entry) + "the options of a tmpfs have no effect in the simulation");
      const Mount mount = key == "tmpfs"     ? Mount{key, "", folder.substr(0, folder.find(':'))}
                          : key == "volumes" ? TRY(read_mount(reader, entry))
                                             : TRY(read_file_mount(reader, top, key, entry));
      TRY(add_volume(reader, entry, mount, volumes));
    }
  }
  std::ranges::stable_sort(volumes, {}, &Volume::target);
  return volumes;
}

void settle_volumes(std::vector<sim::guest::Server>& servers, std::set<std::string>& remarks) {
  std::map<std::string, std::vector<VolumeUse>> uses;  // Keyed by Volume::name.
  for (uint32_t machine = 1; machine <= servers.size(); ++machine)
    for (Volume& volume : servers[machine - 1].program.command.container->volumes)
      if (!volume.name.empty()) uses[volume.name].push_back({machine, &volume});
  std::set<std::string> names;
  for (const auto& [given, users] : uses) {
    const auto may_change = [](const VolumeUse& use) { return use.volume->kind != Volume::Kind::kReadOnly; };
    Volume& first = *users.front().volume;
    if (std::ranges::any_of(users, may_change) && (users.size() > 1 || first.is_read_only))
      share(users, unique_name(given, names), servers);
    else if (first.kind == Volume::Kind::kShared)
      first.kind = Volume::Kind::kFolder;
  }
  for (uint32_t machine = 1; machine <= servers.size(); ++machine) {
    drop_unmountable(servers[machine - 1], remarks);
    std::vector<Volume>& volumes = servers[machine - 1].program.command.container->volumes;
    for (Volume& volume : volumes)
      if (is_hidden(volume, volumes)) share({{machine, &volume}}, unique_name(volume.target, names), servers);
  }
}

}  // namespace mneme::cmd
