// Tests which states a power loss leaves on ext4 and after syncs of ranges, and how the losses are reported.
//
// A script is a list of calls. It begins with the durable file f, which has the one sector "o". A letter stands for a
// sector, so eight letters are a page; '.' is a sector of zeros.
#include "sim/world/file_system/file_system.h"

#include <fmt/format.h>

#include <set>
#include <sstream>

#include "sim/world/world.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

constexpr FileSystemKind kExt4 = FileSystemKind::kExt4, kPosix = FileSystemKind::kPosix;
using Texts = std::set<std::string>;

class ScriptedDisk {
 public:
  ScriptedDisk(FileSystemKind kind, uint64_t seed, const std::string& script, Recorder* recorder = nullptr)
      : world_(seed, {}, recorder), system_(world_, 1, kind, tree_) {
    run("write f 0 o; fsync f; fsync .; " + script);
  }

  void run(const std::string& script) {
    std::istringstream calls(script);
    for (std::string line; std::getline(calls, line, ';');) {
      std::string verb, path, second, third;
      std::istringstream(line) >> verb >> path >> second >> third;
      call(verb, path == "." ? "" : path, second, third);
    }
  }

  std::string state() const {
    std::string text;
    for (const auto& [path, inode] : tree_.cached()) {
      text += fmt::format("{}{}{}{}", text.empty() ? "" : " ", path, inode->attributes.mode == 0 ? "!" : "",
                          inode->directory ? '/' : '=');
      for (uint64_t sector = 0; sector < sectors_of(inode->content.size()); ++sector) {
        const auto bytes = inode->content.cached().sector(sector);
        text += bytes ? static_cast<char>(bytes->front()) : '.';
      }
    }
    return text;
  }

  std::string lose_power() {
    system_.power_loss(1, {}, false);
    return state();
  }

 private:
  std::shared_ptr<Inode> open(const std::string& path) {
    return tree_.find(path) ? tree_.find(path) : system_.make(tree_.place(path), false);
  }

  FileRange write(const std::string& path, const std::string& sector, const std::string& letters) {
    Bytes bytes;
    for (const char letter : letters) bytes.resize(bytes.size() + kSector, static_cast<uint8_t>(letter));
    const uint64_t offset = std::stoul(sector) * kSector;
    system_.write(open(path), offset, bytes);
    return {offset, offset + bytes.size()};
  }

  void sync(DiskSync what) {
    system_.begin_sync(what);
    system_.end_sync(what);
  }

  void call(const std::string& verb, const std::string& path, const std::string& second, const std::string& third) {
    if (verb == "write") return void(write(path, second, third));
    if (verb == "dsync") return sync({open(path), write(path, second, third)});
    if (verb == "fsync" || verb == "fdatasync") return sync({open(path), {}, verb == "fsync"});
    if (verb == "truncate") return system_.truncate(open(path), std::stoul(second) * kSector);
    if (verb == "close") return system_.closed_after_truncation(open(path));
    if (verb == "mkdir") return void(system_.make(tree_.place(path), true));
    if (verb == "link") return system_.link(tree_.place(second), open(path));
    if (verb == "remove") return system_.remove(tree_.place(path));
    if (verb == "rename") return system_.rename(tree_.place(path), tree_.place(second));
    if (verb == "exchange") return system_.exchange(tree_.place(path), tree_.place(second));
    if (verb == "chmod") return system_.set_attributes(open(path), path, {.mode = 0});
    REQUIRE(verb == "wait");
    world_.follow_real_time(world_.now() + std::stol(path) * 1000 * kMillisecond);
  }

  World world_;
  DiskTree tree_;
  FileSystem system_;
};

struct Losses final : Recorder {
  void line(WorldTime, uint32_t, env::Level, std::string_view, std::string_view) override {}
  void disk_loss(WorldTime, uint32_t, const DiskLoss& loss) override {
    all.insert(fmt::format("{}: {}{}", loss.what, loss.saved_by, loss.ext4_keeps ? ", or ext4" : ""));
  }
  Texts all;
};

Texts states(FileSystemKind kind, const std::string& script, Recorder* recorder = nullptr) {
  Texts all;
  for (uint64_t seed = 0; seed < 150; ++seed) all.insert(ScriptedDisk(kind, seed, script, recorder).lose_power());
  return all;
}

Texts losses(FileSystemKind kind, const std::string& script) {
  Losses recorded;
  states(kind, script, &recorded);
  return recorded.all;
}

std::string random_script(uint64_t seed) {
  constexpr std::string_view kCalls[] = {"write {0} {1} {2}", "write {0} {1} {2}",
                                         "dsync {0} {1} {2}", "truncate {0} {1}",
                                         "fsync {0}",         "fdatasync {0}",
                                         "fsync .",           "close {0}",
                                         "wait {1}",          "write t {1} {2}; rename t {0}"};
  std::string script = "wait 0";
  for (uint64_t nth = 0; nth < 14; ++nth) {
    const auto below = [&](uint64_t n) { return Fate(seed).between(0, n - 1, Choice::kPlan, nth, n); };
    script += "; " + fmt::format(fmt::runtime(kCalls[below(std::size(kCalls))]), "fg"[below(2)], below(24),
                                 std::string(1 + below(11), static_cast<char>('A' + nth)));
  }
  return script;
}

}  // namespace

TEST_CASE("ext4 keeps a prefix of the changes of names, sizes and modes", "[sim][disk]") {
  CHECK(states(kExt4, "mkdir a; truncate f 0; chmod f; rename f g") ==
        Texts{"f=o", "a/ f=o", "a/ f=", "a/ f!=", "a/ g!="});
  CHECK(states(kExt4, "link f g; remove f") == Texts{"f=o", "f=o g=o", "g=o"});
  CHECK(states(kPosix, "link f g; remove f") == Texts{"", "f=o", "f=o g=o", "g=o"});
  CHECK(states(kPosix, "mkdir d; exchange d f") == Texts{"f=o", "d/ f=o", "d=o f/"});
}

TEST_CASE("on ext4, a sync commits the journal only if its file needs that", "[sim][disk]") {
  CHECK(states(kExt4, "mkdir d; write d/g 0 n; fdatasync d/g") == Texts{"d/ d/g=n f=o"});
  CHECK(states(kExt4, "mkdir d; write f 0 n; fsync f") == Texts{"d/ f=n"});
  CHECK(states(kExt4, "mkdir d; write f 0 n; fdatasync f") == Texts{"f=n", "d/ f=n"});
  CHECK(states(kExt4, "mkdir d; fsync f") == Texts{"f=o", "d/ f=o"});
  CHECK(states(kExt4, "rename f g; fsync g") == Texts{"g=o"});
  CHECK(states(kExt4, "rename f g; fdatasync g") == Texts{"f=o", "g=o"});
  CHECK(states(kExt4, "write g 0 n; write f 1 n; fsync f") == Texts{"f=on g=", "f=on g=n"});
}

TEST_CASE("on ext4, appends survive as a prefix, and overwrites tear", "[sim][disk]") {
  CHECK(states(kExt4, "write f 1 aa; write f 3 bbbbbbb") == Texts{"f=o", "f=oaa", "f=oaabbbbb", "f=oaabbbbbbb"});
  CHECK(states(kExt4, "write f 1 o; fsync f; write f 0 nn") == Texts{"f=oo", "f=no", "f=on", "f=nn"});
  CHECK(states(kExt4, "truncate g 10; fsync g; write g 6 nnnn") ==
        Texts{"f=o g=..........", "f=o g=......nn..", "f=o g=........nn", "f=o g=......nnnn"});
  CHECK(states(kExt4, "mkdir d; write f 1 a") == Texts{"f=o", "d/ f=o", "d/ f=oa"});
}

TEST_CASE("on ext4, a commit exposes zeros after an append within the last block", "[sim][disk]") {
  CHECK(states(kExt4, "write f 1 a; fsync .") == Texts{"f=o.", "f=oa"});
}

TEST_CASE("ext4 writes a file back that replaces another, or is closed after a truncation", "[sim][disk]") {
  CHECK(states(kExt4, "write t 0 n; rename t f") == Texts{"f=o", "f=o t=", "f=o t=n", "f=n"});
  CHECK(states(kExt4, "write t 0 n; rename t g; fsync .") == Texts{"f=o g=", "f=o g=n"});
  CHECK(states(kExt4, "truncate f 0; write f 0 n; close f; mkdir d") == Texts{"f=o", "f=", "f=n", "d/ f=n"});
  CHECK(states(kExt4, "truncate f 0; write f 0 n; fsync .") == Texts{"f=", "f=n"});
}

TEST_CASE("ext4 commits after 5 s, and writes back after 30 s", "[sim][disk]") {
  CHECK(states(kExt4, "write g 0 n; wait 4") == Texts{"f=o", "f=o g=", "f=o g=n"});
  CHECK(states(kExt4, "write g 0 n; wait 29") == Texts{"f=o g=", "f=o g=n"});
  CHECK(states(kExt4, "write g 0 n; write f 0 n; wait 35") == Texts{"f=n g=n"});
  CHECK(states(kPosix, "write f 0 n; wait 600") == Texts{"f=o", "f=n"});
}

TEST_CASE("a sync of a range covers its pages and the size, and no other pages", "[sim][disk]") {
  for (const FileSystemKind kind : {kPosix, kExt4}) {
    CHECK(states(kind, "write f 0 a; dsync f 8 b") == Texts{"f=o.......b", "f=a.......b"});
    CHECK(states(kind, "write f 0 a; dsync f 1 b") == Texts{"f=ab"});
  }
  CHECK(states(kExt4, "write f 7 aa; dsync f 0 b") == Texts{"f=b......a", "f=b......aa"});
  CHECK(states(kPosix, "chmod f; fdatasync f") == Texts{"f=o", "f!=o"});
  CHECK(states(kPosix, "chmod f; fsync f") == Texts{"f!=o"});
}

TEST_CASE("each loss names the sync that would have saved it, and whether ext4 keeps it", "[sim][disk]") {
  CHECK(losses(kPosix, "mkdir d; write d/g 0 n; fsync d/g; fsync d") ==
        Texts{"the folder d, with 1 file: fsync of the data folder, or ext4"});
  CHECK(losses(kPosix, "write f 0 n; wait 60") ==
        Texts{"writes to f within bytes 0 to 511: fsync of the file, or ext4"});
  CHECK(losses(kExt4, "write f 1 n") == Texts{"the last 512 of 1024 bytes of f: fsync of the file"});
  CHECK(losses(kExt4, "mkdir d; fsync .; rename f d/g") == Texts{"the rename of f to d/g: fsync of the folder d"});
  CHECK(losses(kPosix, "write f 0 o").empty());
}

TEST_CASE("after any calls, what was synced survives, and a report changes nothing", "[sim][disk]") {
  for (uint64_t seed = 0; seed < 2000; ++seed) {
    const FileSystemKind kind = seed % 2 == 0 ? kExt4 : kPosix;
    const std::string script = random_script(seed);
    CAPTURE(seed, script);
    Losses recorded;
    ScriptedDisk disk(kind, seed, script, &recorded);
    const std::string before = disk.state(), after = disk.lose_power();
    REQUIRE(after == ScriptedDisk(kind, seed, script).lose_power());
    REQUIRE((after == before || !recorded.all.empty()));

    disk.run(script + "; fsync .; dsync f 7 zz");
    REQUIRE(disk.lose_power().substr(std::string_view("f=").size() + 7, 2) == "zz");
    disk.run(script + (kind == kExt4 ? "; wait 40" : "; fdatasync f; fdatasync g; fsync ."));
    const std::string synced = disk.state();
    REQUIRE(disk.lose_power() == synced);
  }
}
