// The image of a disk begins with a u64 count of remarks, and these as blobs. One record for each name follows, with
// parents first:
//
//   blob path, u64 number of the inode
//   for the first name of an inode: u8 is a directory, u8 is adopted, blob target of a link, the attributes, u64 size,
//                                   u64 count of the sectors that are not all zeros, and for each: u64 number, content
//
// A directory's adopted names follow its attributes, and those of the root follow the remarks. A saved file ends with
// the XXH3 of all preceding bytes.
#include "sim/guest/system/prepared_disks.h"

#include <fmt/format.h>
#include <sys/mman.h>

#include <filesystem>

#include "sim/world/file_system/file_system.h"

namespace mneme::sim::guest {

namespace {

void put_texts(Writer<std::string>& out, const std::set<std::string>& texts) {
  out.u64(texts.size());
  for (const std::string& text : texts) out.blob(text);
}

std::set<std::string> take_texts(Reader& in) {
  std::set<std::string> texts;
  for (uint64_t left = in.u64(); left > 0; --left) texts.emplace(in.blob());
  return texts;
}

void put_attributes(Writer<std::string>& out, const FileAttributes& attributes) {
  out.u64(attributes.mode);
  for (const int64_t time : {attributes.accessed, attributes.modified, attributes.changed})
    out.u64(static_cast<uint64_t>(time));
  out.u64(attributes.reserved);
  out.u64(attributes.extended.size());
  for (const auto& [name, value] : attributes.extended) {
    out.blob(name);
    out.blob(value);
  }
}

FileAttributes take_attributes(Reader& in) {
  FileAttributes attributes{.mode = static_cast<uint32_t>(in.u64())};
  for (int64_t* time : {&attributes.accessed, &attributes.modified, &attributes.changed})
    *time = static_cast<int64_t>(in.u64());
  attributes.reserved = in.u64();
  for (uint64_t left = in.u64(); left > 0; --left) {
    const std::string name(in.blob());
    attributes.extended[name] = in.blob();
  }
  return attributes;
}

std::string image_of(const DiskTree& tree, const std::set<std::string>& remarks) {
  std::string image;
  Writer out(image);
  put_texts(out, remarks);
  put_texts(out, tree.find("")->adopted_names);
  std::set<uint64_t> numbers;
  for (const auto& [path, inode] : tree.cached()) {
    out.blob(path);
    out.u64(inode->number);
    if (!numbers.insert(inode->number).second) continue;
    out.u8(inode->directory);
    out.u8(inode->is_adopted);
    out.blob(inode->target);
    put_attributes(out, inode->attributes);
    put_texts(out, inode->adopted_names);
    const SparseBytes& content = inode->content.cached();
    const std::vector<uint64_t> sectors = content.written_sectors();
    out.u64(content.size());
    out.u64(sectors.size());
    for (const uint64_t sector : sectors) {
      out.u64(sector);
      out.raw(*content.sector(sector));
    }
  }
  return image;
}

DiskTree tree_of(Reader in) {
  DiskTree tree;
  tree.find("")->adopted_names = take_texts(in);
  std::map<uint64_t, std::shared_ptr<Inode>> inodes;  // Keyed by inode number in the image.
  for (; !in.at_end(); tree.commit(UINT64_MAX)) {
    const DiskTree::Place place = tree.place(std::string(in.blob()));
    std::shared_ptr<Inode>& inode = inodes[in.u64()];
    if (inode) {
      tree.link(place, inode);
      continue;
    }
    inode = tree.make(place, in.u8() != 0);
    inode->is_adopted = in.u8() != 0;
    inode->target = in.blob();
    inode->attributes = take_attributes(in);
    inode->adopted_names = take_texts(in);
    SparseBytes content;
    content.resize(in.u64());
    for (uint64_t left = in.u64(); left > 0; --left) {
      const uint64_t offset = in.u64() * kSector;
      content.write(offset, in.raw(kSector).first(std::min(kSector, content.size() - offset)));
    }
    inode->content = FileContent(content);
  }
  return tree;
}

void remove_oldest_files(const std::filesystem::path& folder) {
  constexpr size_t kKeptFiles = 16;
  std::error_code ignored;
  std::multimap<std::filesystem::file_time_type, std::filesystem::path> files;
  for (const auto& entry : std::filesystem::directory_iterator(folder, ignored))
    files.emplace(entry.last_write_time(ignored), entry.path());
  for (; files.size() > kKeptFiles; files.erase(files.begin())) std::filesystem::remove(files.begin()->second, ignored);
}

}  // namespace

PreparedDisks::PreparedDisks() : file_(::memfd_create("prepared disks", MFD_CLOEXEC | MFD_ALLOW_SEALING)) {
  CHECK(file_.get() >= 0);
}

// The seal comes last, because a process may be killed in the middle of store().
bool PreparedDisks::is_filled() const { return (::fcntl(file_.get(), F_GET_SEALS) & F_SEAL_WRITE) != 0; }

bool PreparedDisks::fill_once(const std::function<void()>& prepare) {
  while (::lockf(file_.get(), F_LOCK, 0) != 0) CHECK(errno == EINTR);
  if (!is_filled()) prepare();
  CHECK(::lockf(file_.get(), F_ULOCK, 0) == 0);
  return is_filled();
}

Result<void> PreparedDisks::store(const std::vector<const DiskTree*>& disks, const std::set<std::string>& remarks) {
  CHECK(::ftruncate(file_.get(), 0) == 0);
  off_t at = 0;
  for (const DiskTree* disk : disks) {
    const std::string image = image_of(*disk, remarks);
    const off_t size = std::ssize(image);
    if (::pwrite(file_.get(), &size, sizeof size, at) < 0 ||
        ::pwrite(file_.get(), image.data(), image.size(), at + off_t{sizeof size}) != size)
      return fail(ErrorCode::kNoSpace, "there is not enough memory to keep the prepared disks");
    at += off_t{sizeof size} + size;
  }
  CHECK(::fcntl(file_.get(), F_ADD_SEALS, F_SEAL_WRITE) == 0);
  return {};
}

void PreparedDisks::install(Machine& machine) const {
  if (!is_filled() || file_.status().st_size == 0) return;
  off_t at = 0, size = 0;
  for (uint32_t n = 1; n <= machine.actor(); ++n) {
    at += size;
    CHECK(::pread(file_.get(), &size, sizeof size, at) > 0);
    at += sizeof size;
  }
  std::string image(size, '\0');
  CHECK(::pread(file_.get(), image.data(), image.size(), at) == size);
  Reader in(image);
  for (const std::string& remark : take_texts(in)) machine.world().trace().remark(remark);
  machine.disk().file_system().become(tree_of(in));
}

void PreparedDisks::save(const std::string& path) const {
  std::string bytes = file_.content();
  if (std::ssize(bytes) != file_.status().st_size) return;
  Writer(bytes).u64(xxh3(bytes));
  const std::string partial = fmt::format("{}.{}.part", path, ::getpid());
  const HostFd file(::open(partial.c_str(), O_WRONLY | O_CREAT | O_TRUNC, S_IRUSR | S_IWUSR));
  if (::write(file.get(), bytes.data(), bytes.size()) == std::ssize(bytes)) ::rename(partial.c_str(), path.c_str());
  ::unlink(partial.c_str());
  remove_oldest_files(std::filesystem::path(path).parent_path());
}

bool PreparedDisks::load(const std::string& path) {
  const HostFd file(::open(path.c_str(), O_RDONLY));
  const std::string bytes = file.content();
  if (bytes.size() < sizeof(uint64_t)) return false;
  Reader in(bytes);
  const ByteView images = in.raw(bytes.size() - sizeof(uint64_t));
  ::futimens(file.get(), nullptr);
  return in.u64() == xxh3(images) && fill(images);
}

bool PreparedDisks::fill(ByteView images) {
  return ::ftruncate(file_.get(), 0) == 0 &&
         ::pwrite(file_.get(), images.data(), images.size(), 0) == std::ssize(images) &&
         ::fcntl(file_.get(), F_ADD_SEALS, F_SEAL_WRITE) == 0;
}

}  // namespace mneme::sim::guest
