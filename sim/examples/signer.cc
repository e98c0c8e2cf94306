// A server that signs a document on another core, while it goes on serving.
//
//   signer sim                  each signature belongs to the version that it names
//   signer sim --set copy=0     the job reads the document itself, and a client replaces it meanwhile
//
// A real process runs the job on a thread, where this bug would show once in a while. The simulator runs it at a drawn
// moment, so the seed that shows the bug shows it every time.
#include <fmt/format.h>

#include "mneme/core/base/hash.h"
#include "mneme/core/message/message.h"
#include "mneme/sim/run/workload.h"

using namespace mneme;
using message::Cluster;

namespace {

constexpr Duration kTimeout = 500ms;

std::string text_of(uint64_t version) { return fmt::format("version {} of the document", version); }
uint64_t signature_of(std::string_view text) { return xxh3(text); }  // stands for a computation that takes long

struct Replace {
  uint64_t version;
};
struct Signed {
  uint64_t version = 0;
  uint64_t signature = 0;
};
struct Sign {
  using Reply = Signed;
};

Result<void> serve(Env& env, const Cluster& cluster, bool copies) {
  uint64_t version = 0;
  std::string document = text_of(version);
  const auto replace = [&](const Replace& request) -> message::Handled<> {
    version = request.version;
    document = text_of(version);
    return message::Done{};
  };
  const auto sign = [&](const Sign&) -> message::Handled<Signed> {
    const uint64_t signed_version = version;
    const std::string copy = document;
    // Other fibers run until the job has ended.
    return Signed{signed_version, env.workers.run([&] { return signature_of(copies ? copy : document); })};
  };
  return message::serve(env, cluster.listen, {replace, sign});
}

struct Operation {
  enum Kind : uint8_t { kSign, kReplace } kind = kSign;
  uint64_t version = 0;

  void describe(sim::Words& words) {
    words.choice(kind, {"SIGN", "REPLACE"});
    if (kind == kReplace) words.number(version);
  }
};

struct Signer final : sim::System {
  static constexpr std::string_view kWhat = "a server that signs a document in jobs";
  static constexpr sim::OptionSpec kOptions[] = {sim::option("copy", 0, 1, 1, 1, "0: a bug; jobs get no copy")};

  void build(sim::Builder& b) override {
    run = &b;
    b.servers("s", 1,
              [&b](Env& env, uint32_t id) { return serve(env, Cluster::named("s", 1, id), b.option("copy") != 0); });
    const auto draw = [](sim::Dice& dice) {
      return dice.percent(50) ? Operation{} : Operation{Operation::kReplace, dice.unique()};
    };
    const auto client = [this](Env& env, const sim::Operations<Operation>& operations) {
      return operations.perform([&](const Operation& op) { return perform(env, op); });
    };
    sim::add_workload<Operation>(
        b, {.clients = 3, .pause = 100ms, .draw = draw, .closing = {Operation{}}, .client = client});
  }

  Result<std::string> perform(Env& env, const Operation& op) const {
    const env::Address server = Cluster::named("s", 1).servers[0];
    message::Client client(env);
    if (op.kind == Operation::kReplace) {
      TRY(client.call(server, Replace{op.version}, kTimeout));
      return "OK";
    }
    const Signed reply = TRY(client.call(server, Sign{}, kTimeout));
    if (reply.signature != signature_of(text_of(reply.version)))
      run->violated("signature", fmt::format("the signature of version {} is that of another text", reply.version));
    return fmt::format("version {}", reply.version);
  }

  sim::Verdict judge() override { return sim::Verdict::holds(); }  // perform() has checked each reply

  sim::Builder* run = nullptr;
};

}  // namespace

int main(int argc, char** argv) { return sim::main(argc, argv, {sim::system<Signer>("signer")}); }
