// A register that is replicated by quorums (Attiya, Bar-Noy and Dolev, 1995), simulated by the library.
//
//   quorum sim                          every history is linearizable
//   quorum sim --set write_back=0       readers do not write back, so a later reader may see an older value
//
// Each replica stores a version and a value. A writer asks a majority for their versions and stores its value under a
// higher one on a majority. A reader takes the highest version of a majority, and stores it on a majority before it
// returns the value.
#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "mneme/core/fiber/scope.h"
#include "mneme/core/fiber/sync.h"
#include "mneme/sim/run/workload.h"

using namespace mneme;

namespace {

constexpr uint16_t kPort = 7000;
constexpr Duration kTimeout = 500ms;

struct Versioned {
  uint64_t version = 0;  // number of the write, and the writer in the lowest 8 bits, so that no two are equal
  uint64_t value = 0;
  auto operator<=>(const Versioned&) const = default;
};

// Both the request and the reply. A request stores its content if it is newer than the replica's.
struct Message {
  Versioned content;
  bool store = false;

  std::string encode() const {
    std::string out;
    Writer writer(out);
    writer.u64(content.version);
    writer.u64(content.value);
    writer.u64(store);
    return out;
  }
  static Result<Message> receive(env::Stream& stream) {
    uint8_t bytes[24];
    TRY(env::read_exactly(stream, bytes));
    Reader reader(as_text(ByteView(bytes)));
    const uint64_t version = reader.u64();
    const uint64_t value = reader.u64();
    return Message{{version, value}, reader.u64() != 0};
  }
};

// --- The servers

class Replica {
 public:
  Replica(Env& env, uint32_t number) : env_(env), number_(number) {}

  Result<void> run() {
    const auto saved = env::read_file(env_.disk, "register", 64);
    if (saved) {
      Reader reader(as_text(*saved));
      content_.version = reader.u64();
      content_.value = reader.u64();
    } else if (saved.error().code != ErrorCode::kNotFound) {
      return std::unexpected(saved.error());  // an unreadable file is not an empty register
    }
    const auto listener = TRY(env_.network.listen({fmt::format("r{}", number_), kPort}));
    return fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      for (;;) {
        std::shared_ptr<env::Stream> stream = TRY(listener->accept());
        scope.spawn("connection", [this, stream]() -> Result<void> {
          while (auto request = Message::receive(*stream)) {
            if (request->store) TRY(store(request->content));
            stream->name_message(fmt::format("has {}", content_.value));  // for traces and diagrams
            if (!stream->write(as_bytes(Message{content_}.encode()))) break;
          }
          return {};  // the client has gone
        });
      }
    });
  }

 private:
  // Returns when the content, or a newer one, is durable.
  Result<void> store(const Versioned& content) {
    saving_.acquire();  // one after the other: an older content must not replace a newer file
    Result<void> saved;
    if (content > content_) {
      saved = env::replace_file(env_.disk, "", "register", as_bytes(Message{content}.encode()));
      if (saved) content_ = content;
    }
    saving_.release();
    return saved;
  }

  Env& env_;
  uint32_t number_;
  Versioned content_;
  fiber::Semaphore saving_{env_.scheduler, 1};
};

// --- The clients

class Client {
 public:
  Client(Env& env, uint32_t number, int64_t replicas) : env_(env), number_(number), replicas_(replicas) {}

  std::optional<uint64_t> read(bool write_back) {
    const auto newest = ask_majority({});
    if (!newest || (write_back && !ask_majority({*newest, true}))) return {};
    return newest->value;
  }
  bool write(uint64_t value) {
    const auto newest = ask_majority({});
    if (!newest) return false;
    const uint64_t version = (((newest->version >> 8) + 1) << 8) + number_;
    return ask_majority({{version, value}, true}).has_value();
  }

 private:
  // The newest content among the replies of a majority; nothing if too few answer in time.
  std::optional<Versioned> ask_majority(const Message& request) {
    Versioned newest;
    int64_t replies = 0;
    (void)fiber::with_scope(env_.scheduler, [&](fiber::Scope& scope) {
      for (int64_t replica = 1; replica <= replicas_; ++replica)
        scope.spawn("ask", [&, replica] {
          const auto reply = fiber::with_deadline(
              env_.scheduler, env_.clock.timers(), env_.clock.now() + kTimeout, [&]() -> Result<Message> {
                const auto stream = TRY(env_.network.connect({fmt::format("r{}", replica), kPort}));
                stream->name_message(request.store ? fmt::format("store {}", request.content.value) : "ask");
                TRY(stream->write(as_bytes(request.encode())));
                return Message::receive(*stream);
              });
          if (!reply) return;
          newest = std::max(newest, reply->content);
          if (++replies > replicas_ / 2) scope.cancel();
        });
    });
    return replies > replicas_ / 2 ? std::optional(newest) : std::nullopt;
  }

  Env& env_;
  uint32_t number_;
  int64_t replicas_;
};

// --- The system

struct Operation {
  bool writes = false;
  uint64_t value = 0;

  static Operation draw(sim::Dice& dice) { return {dice.percent(50), dice.unique()}; }
  void describe(sim::Words& words) {  // "GET", "SET 7"
    words.choice(writes, {"GET", "SET"});
    if (writes) words.number(value);
  }
};
using Operations = sim::Operations<Operation>;

struct Quorum final : sim::System {
  static constexpr std::string_view kWhat = "a register that is replicated by quorums";
  static constexpr sim::OptionSpec kOptions[] = {
      sim::option("replicas", 1, 9, 3, 5, "number of servers, each with a replica"),
      sim::option("clients", 1, 16, 2, 6, "client processes"),
      sim::option("write_back", 0, 1, 1, 1, "0: a bug; readers do not write back what they read")};

  void build(sim::Builder& b) override {
    const int64_t replicas = b.option("replicas");
    b.servers("r", replicas, [](Env& env, uint32_t number) { return Replica(env, number).run(); });
    write_back = b.option("write_back") != 0;
    auto work = [this, replicas](Env& env, const Operations& operations) {
      Client client(env, operations.client(), replicas);
      return operations.perform(
          [&](const Operation& op) { return op.writes ? set(client, operations, op.value) : get(client, operations); });
    };
    sim::add_workload<Operation>(
        b, {.clients = b.option("clients"), .draw = Operation::draw, .closing = {{.writes = false}}, .client = work});
  }

  Result<std::string> get(Client& client, const Operations& operations) {
    const check::OpId id = history.invoke(check::get(operations.client(), key), operations.now());
    const auto value = client.read(write_back);
    if (!value) {
      history.did_not_happen(id, operations.now());
      return fail(ErrorCode::kTimeout, "no majority answers");
    }
    const check::ValueId seen = *value == 0 ? check::kAbsent : history.value(std::to_string(*value));
    history.complete(id, check::Reply::of(seen), operations.now());
    return check::describe_value(seen, history.values);
  }

  Result<std::string> set(Client& client, const Operations& operations, uint64_t value) {
    const check::ValueId text = history.value(std::to_string(value));
    const check::OpId id = history.invoke(check::set(operations.client(), key, text), operations.now());
    // After an error, a minority may have stored the value, so the outcome stays unknown.
    if (!client.write(value)) return fail(ErrorCode::kTimeout, "no majority answers");
    history.complete(id, check::Reply::nothing(), operations.now());
    return "OK";
  }

  sim::Verdict judge() override { return sim::linearizable(history); }

  bool write_back = true;
  check::History history;
  const check::KeyId key = history.key("register");
};

}  // namespace

int main(int argc, char** argv) { return sim::main(argc, argv, {sim::system<Quorum>("quorum")}); }
