// Tests that this release opens the data directories of earlier releases with all their data, or refuses them with a
// clear error. tests/golden/data/N is a data directory of format N (core/node/data_format.h).
//
// After the introduction of a format, MNEME_UPDATE_GOLDEN=1 unit_node "[golden]" writes its directory. An existing
// directory never changes, because it represents the directories that users have. That of format 1 is from before
// the first release.
#include <bit>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>

#include "core/cluster/identity.h"
#include "core/kv/stored/manifest.h"
#include "core/node/data_format.h"
#include "tests/unit/forms.h"
#include "tests/unit/node/cluster.h"
#include "tests/unit/node/files.h"

using namespace mneme;
using namespace mneme::node;

namespace {

namespace fs = std::filesystem;

// Each directory has the keys k0 to k39 with the values "value 0" to "value 39", and the key `city`.
constexpr int kKeys = 40;

// From format 5 on it also has these.
constexpr std::string_view kMakeLargeValues =
    "for i = 1, 200 do redis.call('ZADD', '{large}z', i, i) end redis.call('SETRANGE', '{large}s', 9000, 'end')";

std::string golden_directory(uint32_t format) { return fmt::format(MNEME_SOURCE_DIR "/tests/golden/data/{}", format); }

Files read_golden(uint32_t format) {
  Files files;
  const fs::path root = golden_directory(format);
  for (const auto& entry : fs::recursive_directory_iterator(root)) {
    if (!entry.is_regular_file()) continue;
    std::ifstream in(entry.path(), std::ios::binary);
    files[fs::relative(entry.path(), root).string()] = {std::istreambuf_iterator<char>(in), {}};
  }
  return files;
}

void write_golden(uint32_t format, const Files& files) {
  for (const auto& [path, content] : files) {
    const fs::path target = fs::path(golden_directory(format)) / path;
    fs::create_directories(target.parent_path());
    std::ofstream(target, std::ios::binary) << content;
  }
}

// A simulated node on machine n1 whose data directory begins with `files`, and a client on another machine.
class OneNode {
 public:
  explicit OneNode(Files files) : files_(std::move(files)) {}

  // Starts the node, calls body(env) with the client's Env, and kills the node when `body` has returned. Returns the
  // node's error if the node ends before that; `body` is then stopped.
  Result<void> run(const std::function<void(Env&)>& body) {
    Result<void> ended;
    world_.run([&] {
      auto done = fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
        sim::Machine& machine = world_.add_machine("n1", {});
        sim::Machine& client = world_.add_machine("c", {});
        // Runs a program on the node's machine while the node does not run.
        auto run_on_machine = [&](const sim::Machine::Program& program) {
          bool over = false;
          machine.boot(scope, program, [&](Result<void> result) {
            CHECK((result ? "" : result.error().message) == "");
            over = true;
          });
          while (!over) world_.sleep_for(1'000'000);
        };
        run_on_machine([&](Env& env) { return put_files(env, files_); });
        bool over = false;
        machine.boot(
            scope, [&](Env& env) { return run_node(env, config_); },
            [&](Result<void> result) {
              ended = std::move(result);
              over = true;
            });
        client.boot(
            scope,
            [&](Env& env) -> Result<void> {
              body(env);
              over = true;
              return {};
            },
            [](Result<void>) {});
        while (!over) world_.sleep_for(1'000'000);
        for (sim::Machine* each : {&machine, &client}) each->crash(sim::CrashKind::kKill);
        world_.sleep_for(1);
        run_on_machine([&](Env& env) -> Result<void> {
          files_ = TRY(get_files(env));
          return {};
        });
      });
      CHECK(done.has_value());
    });
    return ended;
  }
  // The data directory after the last run().
  const Files& files() const { return files_; }

 private:
  sim::World world_{1, {}, nullptr};
  Config config_{.id = NodeId(1),
                 .listen = {"n1", 6399},
                 .shards = 2,
                 .balance = false,
                 .segment_bytes = 8 * limits::kKiB,
                 .checkpoint_log_bytes = 4 * limits::kKiB};
  Files files_;
};

// Repeats the command until the reply is no error, because a node that starts refuses commands. Returns the text of the
// reply.
std::string answer(Env& env, const std::vector<std::string_view>& words) {
  for (int i = 0; i < 1000; ++i, env.clock.sleep_for(env.scheduler, 10ms))
    if (const auto reply = ask(env, 1, words); reply && reply->kind != Reply::Kind::kError) return reply->text;
  return "no answer";
}

// Asks outside of CHECK, which would report the cancellation of this fiber when the node ends.
void check_keys(Env& env) {
  for (int i = 0; i < kKeys; ++i) {
    const std::string value = answer(env, {"GET", fmt::format("k{}", i)});
    CHECK(value == fmt::format("value {}", i));
  }
  const std::string city = answer(env, {"GET", "city"});
  CHECK(city == "Oslo");
}

}  // namespace

TEST_CASE("every format has a golden data directory", "[node][golden]") {
  if (std::getenv("MNEME_UPDATE_GOLDEN") && !fs::exists(golden_directory(kDataFormat))) {
    OneNode node({});
    REQUIRE(node.run([](Env& env) {
                  answer(env, {"EVAL", kMakeLargeValues, "1", "{large}"});
                  for (int i = 0; i < kKeys; ++i)
                    CHECK(answer(env, {"SET", fmt::format("k{}", i), fmt::format("value {}", i)}) == "OK");
                  CHECK(answer(env, {"SET", "city", "Oslo"}) == "OK");
                  env.clock.sleep_for(env.scheduler, 1s);  // gives the node time to save its shard map
                })
                .has_value());
    write_golden(kDataFormat, node.files());
  }
  for (uint32_t format = 1; format <= kDataFormat; ++format) {
    INFO("format " << format);
    CHECK_FALSE(read_golden(format).empty());
  }
}

TEST_CASE("a data directory of format 2 is opened with its data, with or without a format in its identity",
          "[node][golden]") {
  const Files golden = read_golden(2);
  for (uint32_t format : {2, 0}) {  // 0: as written by 3ccb7c5
    INFO("format in the identity: " << format);
    Files files = golden;
    Identity identity = *decode_identity(as_bytes(files["identity"]));
    CHECK(identity.data_format == 2);
    identity.data_format = format;
    files["identity"] = as_text(encode(identity));
    OneNode node(files);
    CHECK(node.run(check_keys).has_value());
    identity.data_format = kDataFormat;
    CHECK(node.files().at("identity") == as_text(encode(identity)));
    CHECK(OneNode(node.files()).run(check_keys).has_value());
  }
}

TEST_CASE("a data directory of format 3 is opened with its data, and its checkpoints are converted", "[node][golden]") {
  OneNode node(read_golden(3));
  CHECK(node.run(check_keys).has_value());
  size_t manifests = 0;
  for (const auto& [path, content] : node.files()) {
    if (!path.contains("checkpoint-") || path.ends_with(".part")) continue;
    CHECK(kv::decode_manifest(content).value().version == kv::kManifestVersion);
    ++manifests;
  }
  CHECK(manifests >= 2);
  CHECK(OneNode(node.files()).run(check_keys).has_value());
}

TEST_CASE("a data directory of format 5 is opened with its pages", "[node][golden]") {
  std::vector<std::string> answers;
  CHECK(OneNode(read_golden(5))
            .run([&](Env& env) {
              check_keys(env);
              answers = {answer(env, {"ZSCORE", "{large}z", "77"}),
                         answer(env, {"GETRANGE", "{large}s", "9000", "-1"})};
            })
            .has_value());
  CHECK(answers == std::vector<std::string>{"77", "end"});
}

TEST_CASE("whichever files are missing, a node has all its data or names one of them", "[node][golden]") {
  const Files golden = read_golden(kFirstFormatWithManifests);
  const uint64_t all = (uint64_t{1} << golden.size()) - 1;
  for (uint64_t set = 0; set < all; ++set) {
    if (std::cmp_greater(std::popcount(set), quick_or_full(2, golden.size()))) continue;  // too many missing files
    Files files;
    std::vector<std::string> missing;
    uint64_t bit = 1;
    for (const auto& [path, content] : golden) {
      if (set & std::exchange(bit, 2 * bit))
        missing.push_back(path);
      else
        files[path] = content;
    }
    CAPTURE(missing);
    const auto ended = OneNode(files).run(check_keys);
    if (ended) continue;
    const std::string& message = ended.error().message;
    INFO(message);
    CHECK(ended.error().code == ErrorCode::kCorrupt);
    CHECK((message.contains("wal: the log is missing") ||
           std::ranges::any_of(missing, [&](const std::string& path) { return message.contains(path); })));
    CHECK((missing.size() > 1 || missing.at(0).contains("wal-") || missing.at(0).contains("checkpoint") ||
           missing.at(0).starts_with("sorted/")));
  }
}

TEST_CASE("a data directory of format 1 is refused, and keeps its data", "[node][golden]") {
  const Files golden = read_golden(1);
  OneNode node(golden);
  const auto ended = node.run([](Env& env) { env.clock.sleep_for(env.scheduler, 60s); });
  REQUIRE_FALSE(ended.has_value());
  CHECK(ended.error().code == ErrorCode::kUnsupported);
  CHECK_THAT(ended.error().message, Catch::Contains("format 1") && Catch::Contains("start the build that wrote it"));
  for (const auto& [path, content] : golden) {
    INFO(path);
    // A log segment that was prepared but never used has only zeros, and the node may remove it.
    if (content.find_first_not_of('\0') != content.npos) CHECK(node.files().at(path) == content);
  }
  for (const auto& [path, content] : node.files()) CHECK((golden.contains(path) || path.contains("anchor")));
}
