// Fuzz target for all commands on data. Two replicas execute the same commands: one has everything in memory, the other
// flushes, compacts and evicts. Their replies must be well-formed and equal, and so must their digests.
//
// An input has one command in each line, with blanks between the words and \xHH for any byte. The corpus consists of
// the simulator's transcripts, in which every command occurs. Each command is followed by a variant with extreme
// arguments.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>

#include "core/base/hash.h"
#include "core/protocol/reply_reader.h"
#include "tests/fuzz/target.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;
using fuzz::require;

namespace {

constexpr size_t kMaxLines = 100;
// clang-format off
constexpr std::string_view kExtremes[] = {
  "", "0", "1", "-1", "2", "-2", "64", "300", "2147483648", "-2147483649", "4611686018427387904", "9223372036854775807",
  "-9223372036854775807", "-9223372036854775808", "18446744073709551615", "18446744073709551615-18446744073709551615",
  "nan", "inf", "-inf", "1e308", "5e-324", "-0", "(", "(1", "[", "-", "+", "*", "$", ">", "~", "#9223372036854775807",
  "i64", "u63", "*->", "*a*a*a*a*a*[", "\r\n", {"\0", 1}};
// clang-format on

std::vector<Words> parse_commands(std::string_view text) {
  std::vector<Words> commands{{""}};
  for (size_t at = 0; at < text.size() && commands.size() <= kMaxLines; ++at) {
    const std::string_view ahead = text.substr(at, 4);
    if (ahead[0] == '\n') {
      commands.push_back({""});
    } else if (ahead[0] == ' ') {
      commands.back().emplace_back();
    } else if (ahead.size() == 4 && ahead.starts_with("\\x")) {
      commands.back().back() += static_cast<char>(16 * hex_value(ahead[2]) + hex_value(ahead[3]));
      at += 3;
    } else {
      commands.back().back() += ahead[0];
    }
  }
  return commands;
}

// Returns null unless the words are a valid command on data.
const CommandSpec* spec_of(const Words& words) {
  std::string error;
  const CommandSpec* spec = store_commands().check(views(words), error, Sender::kNode);
  const bool is_on_data =
      spec != nullptr && !spec->is(kLocal) && !std::holds_alternative<MachineFunction>(spec->execute);
  return is_on_data ? spec : nullptr;
}

// Changes an argument to an extreme or to a word of `other`, or the name to that of any command.
Words variant_of(Words words, const Words& other, SplitMix& random) {
  do {
    const size_t at = random.below(words.size() + 1);
    if (at == words.size()) words.emplace_back();
    if (at == 0) {
      words[at] = data_commands()[random.below(data_commands().size())].name;
    } else if (random.one_in(3)) {
      words[at] = other[random.below(other.size())];
    } else {
      words[at] = kExtremes[random.below(std::size(kExtremes))];
    }
  } while (random.one_in(3));
  return words;
}

// The same command, called by a script that declares no keys.
Words in_script(Words words) {
  words.insert(words.begin(), {"EVAL", "return redis.pcall(unpack(ARGV))", "0"});
  return words;
}

class TwoReplicas {
 public:
  explicit TwoReplicas(size_t packed_fields)
      : resident_(with_shared_limits({}, packed_fields)), evicting_(with_shared_limits(tiny_tuning(), packed_fields)) {}

  // In a transaction, a key that is not in memory also makes the earlier commands roll back.
  void execute(std::vector<Words> commands, bool as_transaction) {
    std::erase_if(commands, [](const Words& words) { return spec_of(words) == nullptr; });
    // Nodes learn of a new cluster version at different times, so entries of both versions may alternate.
    resident_.cluster_version = kLeastVersionInBatch;
    for (const Words& words : commands) {
      // A row does not tell the version of an old option, such as SET IFEQ, so some commands get one that has them all.
      const bool gets_all_options = xxh3(words.back()) % 4 == 0;
      resident_.cluster_version = std::max({resident_.cluster_version, needed_version(*spec_of(words), views(words)),
                                            gets_all_options ? kLeastPeerClusterVersion : 0});
    }
    evicting_.cluster_version = resident_.cluster_version;  // Its reads use this version.
    Batch batch = resident_.batch();
    if (as_transaction) batch.transaction(commands);
    for (const Words& words : commands) {
      if (!as_transaction) batch.add(words);
      if (!as_transaction && spec_of(words)->is(kRead)) compare(resident_.read(words), evicting_.read(words), words);
    }
    const std::string payload = batch.finish();
    const Words expected = resident_.apply(payload).replies;
    const Words replies = evicting_.apply(payload).replies;
    require(expected.size() == commands.size() && replies.size() == commands.size(), "each command has a reply");
    for (size_t i = 0; i < commands.size(); ++i) compare(expected[i], replies[i], commands[i]);
    require(resident_.machine().digest() == evicting_.machine().digest(), "the replicas have the same digest");
    ++resident_.now;
  }

  void evict() {
    evicting_.flush();
    evicting_.compact();
  }

  void verify_files() { require(verify(evicting_.machine()).has_value(), "the files agree with the digest"); }

 private:
  // Sets the limits that must be the same on all replicas.
  static Tuning with_shared_limits(Tuning tuning, size_t packed_fields) {
    tuning.packed_fields = packed_fields;
    tuning.script_work = 100'000;
    return tuning;
  }

  static void compare(const std::string& expected, const std::string& reply, const Words& words) {
    if (protocol::reply_length(reply) == reply.size() && reply == expected) return;
    fmt::print(stderr, "{}\nin memory: {}\nfrom files: {}\n", fmt::join(words, " "), expected, reply);
    require(false, "the replicas give the same well-formed reply");
  }

  Driver resident_;
  Driver evicting_;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  SplitMix random(xxh3(ByteView(data, size)));
  const std::vector<Words> commands = parse_commands(as_text({data, size}));
  TwoReplicas replicas(random.one_in(2) ? 2 : 16);
  for (const Words& words : commands) {
    const Words variant = variant_of(words, commands[random.below(commands.size())], random);
    replicas.execute({random.one_in(8) ? in_script(words) : words, random.one_in(8) ? in_script(variant) : variant},
                     random.one_in(2));
    if (random.one_in(3)) replicas.evict();
  }
  replicas.verify_files();
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  using Files = std::filesystem::directory_iterator;
  std::vector<std::string> inputs{""};
  for (const auto& path :
       std::set<std::filesystem::path>(Files(MNEME_SOURCE_DIR "/sim/store/scripts/commands"), Files())) {
    if (path.extension() != ".txt") continue;
    std::ifstream file(path);
    for (std::string line; std::getline(file, line);) {
      if (line.starts_with("==") && !inputs.back().empty()) inputs.emplace_back();
      const std::string request = line.substr(0, line.find(" ->"));
      if (store_commands().find(request.substr(0, request.find(' '))) != nullptr) inputs.back() += request + '\n';
    }
  }
  return inputs;
}
