// One call of Client: choose a node, send the command, interpret the reply, and decide whether to send it again.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/base/check.h"
#include "core/client/client.h"
#include "core/kv/rows/command.h"
#include "core/protocol/request.h"
#include "core/store/sites.h"
#include "core/store/tuning.h"

namespace mneme::client {

namespace {

constexpr uint64_t kRedirectionsAtOnce = 5;  // per call; further redirections are followed after a pause
constexpr Duration kFirstPause = 10ms;       // between attempts; doubles each time, and up to half of it is random
constexpr uint64_t kMaxRetryDoublings = 6;

// Commands that change the state of a connection.
constexpr std::string_view kOfConnections[] = {
    "asking",    "auth", "discard",      "exec",         "hello",       "monitor", "multi",   "psubscribe",
    "psync",     "quit", "readonly",     "readwrite",    "reset",       "select",  "session", "ssubscribe",
    "subscribe", "sync", "sunsubscribe", "punsubscribe", "unsubscribe", "unwatch", "watch",   "mneme.import"};

bool belongs_to_connection(kv::Args args) {
  if (args.size() > 1 && equals_ignoring_case(args[0], "client") && equals_ignoring_case(args[1], "reply")) return true;
  return std::ranges::any_of(kOfConnections,
                             [&](std::string_view other) { return equals_ignoring_case(args[0], other); });
}

std::string text_of(std::string_view error_reply) {
  return std::string(error_reply.substr(1, error_reply.find_first_of("\r\n") - 1));
}

}  // namespace

std::string why_refused(std::span<const std::string_view> args) {
  if (args.empty()) return "a command needs a name";
  size_t bytes = 0;
  for (std::string_view arg : args) bytes += arg.size();
  // A node closes the connection after such a command, and the requests of other callers would fail.
  if (args.size() > limits::kMaxLargeCommandArgs)
    return fmt::format("the command has {} arguments; the limit is {}", args.size(), limits::kMaxLargeCommandArgs);
  if (bytes > limits::kMaxLargeCommandBytes)
    return fmt::format("the command has {} bytes; the limit is {}", bytes, limits::kMaxLargeCommandBytes);
  if (belongs_to_connection(args))
    return fmt::format("{} changes the state of a connection, but the client library shares its connections", args[0]);
  return {};
}

struct Client::Call {
  // The command; constant during the call.
  uint64_t nth;  // number of this call of the client, from 1; a key for random draws
  std::string bytes;
  uint16_t slot = kv::kNoSlot;  // of the first key
  Repeatable repeatable = Repeatable::kNo;
  bool wants_number = false;  // must have a session number
  Instant deadline;
  uint64_t tag = 0;
  // The session number of the command. The destructor releases it, and later commands then acknowledge it.
  struct Number {
    std::shared_ptr<Session> session;
    uint64_t value = 0;
    Number() = default;
    Number(std::shared_ptr<Session> of, uint64_t n) : session(std::move(of)), value(n) {}
    Number(Number&& other) noexcept : session(std::move(other.session)), value(std::exchange(other.value, 0)) {}
    Number& operator=(Number&& other) noexcept {
      std::swap(session, other.session);
      std::swap(value, other.value);
      return *this;
    }
    ~Number() {
      if (value != 0) session->done_with(value);
    }
  } number = {};
  // History of the call.
  uint64_t attempts = 0;
  uint64_t redirections = 0;
  uint64_t pauses = 0;
  bool may_have_happened = false;  // the outcome of an attempt is unknown
  bool over = false;               // no further attempt is safe
  // Settings of the next attempt.
  std::optional<env::Address> directed_to = {};  // target of a MOVED or ASK
  bool asking = false;                           // follows an ASK
  bool at_once = false;                          // without a pause
  std::optional<env::Address> avoid = {};        // the node that failed last
};

Answer Client::call(std::span<const std::string_view> args, const CallOptions& options) {
  CHECK(scope_);
  ++counters_.calls;
  std::string ignored;  // the client sends unknown commands too, and returns the error of the node
  const kv::CommandSpec* spec = kv::store_commands().check(args, ignored);
  if (std::string why = why_refused(args); !why.empty()) return {.why = std::move(why)};
  Call call{.nth = counters_.calls,
            .deadline = options.deadline.value_or(env_.clock.now() + options_.timeout),
            .tag = options.tag};
  protocol::put_command(call.bytes, args);
  if (spec) call.slot = kv::slot_of_command(*spec, args, {});  // any node forwards the keys of placement rules
  call.wants_number = options_.sessions && spec && spec->is(kv::kWrite);
  if (spec && spec->is(kv::kRead))
    call.repeatable = Repeatable::kRead;
  else if (call.wants_number)
    call.repeatable = Repeatable::kNumbered;
  return perform(call);
}

Answer Client::perform(Call& call) {
  std::string why;
  for (;;) {
    if (auto ready = prepare(call); !ready) {
      why = std::move(ready).error().message;
      break;
    }
    Answer answer = attempt(call);
    if (answer.outcome == Outcome::kDone) return answer;
    call.may_have_happened |= answer.outcome == Outcome::kUnknown;
    why = std::move(answer.why);
    if (call.over || !may_repeat(answer.outcome, call.repeatable) || !pause(call)) break;
  }
  return {.outcome = call.may_have_happened ? Outcome::kUnknown : Outcome::kNotDone, .why = std::move(why)};
}

// Waits for the first topology refresh and takes a session number if necessary. An error ends the call.
Result<void> Client::prepare(Call& call) {
  if (!asked_once_) {
    auto asked = fiber::with_deadline(env_.scheduler, env_.clock.timers(), call.deadline, [this]() -> Result<void> {
      asked_.wait_until([this] { return asked_once_; });
      return {};
    });
    if (!asked) return fail(ErrorCode::kUnavailable, "no node has answered yet");
  }
  if (call.wants_number && call.number.value == 0) return enter_session(call);
  return {};
}

Answer Client::attempt(Call& call) {
  ++counters_.attempts;
  ++call.attempts;
  Link* link = choose(call);
  if (!link) return {.why = "the client has reached its limit of connected nodes"};
  const env::Address node = link->address();
  Request request(env_.scheduler, call.bytes);
  request.session = call.number.session.get();
  request.number = call.number.value;
  request.asking = std::exchange(call.asking, false);
  request.tag = call.tag;
  exchange(*link, request, call.deadline);
  using State = Request::State;
  if (request.state == State::kAnswered) return interpret(call, node, std::move(request.reply));
  if (!request.is_settled())
    return {.outcome = request.state == State::kSent ? Outcome::kUnknown : Outcome::kNotDone,
            .why = fmt::format("{}: {} in time", env::to_string(node),
                               request.state == State::kSent ? "no answer" : "it could not be sent")};
  failed(node);
  call.avoid = node;
  call.over |= request.number_refused;
  return {.outcome = request.state == State::kNotSent ? Outcome::kNotDone : Outcome::kUnknown,
          .why = std::move(request.why)};
}

Answer Client::interpret(Call& call, const env::Address& from, std::string reply) {
  switch (judge(reply)) {
    case Verdict::kUncertain:
      call.may_have_happened = true;
      // Some of the command's shards have forgotten the session, so no retry in it can succeed.
      if (call.number.value != 0 && reply.contains("EXPIRED")) return expired(call, reply);
      return {.outcome = Outcome::kUnknown, .why = text_of(reply)};
    case Verdict::kMoved: return redirect(call, from, reply, false);
    case Verdict::kAsk: return redirect(call, from, reply, true);
    case Verdict::kTryAgain: return {.why = text_of(reply)};
    case Verdict::kNodeUnavailable:
      failed(from);
      call.avoid = from;
      return {.why = text_of(reply)};
    case Verdict::kExpired:
      if (call.number.value != 0) return expired(call, reply);
      break;
    case Verdict::kRefused:
      if (call.may_have_happened) return {.why = text_of(reply)};
      break;
    case Verdict::kDone:
    case Verdict::kTooManyConnections: break;
  }
  if (!topology_.owner(call.slot)) home_ = from;
  return {.outcome = Outcome::kDone, .raw = std::move(reply)};
}

Answer Client::redirect(Call& call, const env::Address& from, const std::string& reply, bool asking) {
  ++counters_.redirections;
  auto target = parse_redirection(reply, from);
  if (!target) {
    call.avoid = from;
    return {.why = fmt::format("{} sent an unexpected reply: {}", env::to_string(from), text_of(reply))};
  }
  if (!asking) {
    topology_.moved(target->slot, target->to);
    refresh_soon();
  }
  call.asking = asking;
  call.at_once = ++call.redirections <= kRedirectionsAtOnce;
  call.directed_to = std::move(target->to);
  return {.why = text_of(reply)};
}

Answer Client::expired(Call& call, const std::string& reply) {
  if (session_ == call.number.session) session_.reset();
  if (call.may_have_happened) {
    // The nodes have forgotten the number, so they could execute another attempt a second time.
    call.over = true;
    return {.outcome = Outcome::kUnknown, .why = text_of(reply)};
  }
  call.number = Call::Number();
  return {.why = text_of(reply)};
}

// Suspends until the next attempt is due. Returns false if the deadline comes first.
bool Client::pause(Call& call) {
  if (std::exchange(call.at_once, false)) return env_.clock.now() < call.deadline;
  const Duration longest = kFirstPause * (int64_t{1} << std::min(call.pauses++, kMaxRetryDoublings));
  const Duration drawn = env_.random.draw_below(longest / 2, Site::kClientPause, call.nth, call.attempts);
  const Instant until = env_.clock.now() + longest / 2 + drawn;
  if (until >= call.deadline) return false;
  env_.clock.sleep_until(env_.scheduler, until);
  return true;
}

// --- Choosing a node

Link* Client::choose(Call& call) {
  if (call.directed_to) return link_to(*std::exchange(call.directed_to, std::nullopt));
  const env::Address* first = topology_.owner(call.slot);
  if (!first && home_) first = &*home_;
  const bool good = first && *first != call.avoid && !failing(*first);
  Link* link = link_to(good ? *first : any_node(call));
  call.avoid.reset();
  return link;
}

// A random node, if possible one that is not known to fail. If that node does not serve the slot, it answers MOVED.
env::Address Client::any_node(const Call& call) const {
  std::vector<env::Address> nodes = known_nodes();
  auto keep = [&](auto&& good) {
    if (std::any_of(nodes.begin(), nodes.end(), good)) std::erase_if(nodes, [&](auto& node) { return !good(node); });
  };
  keep([&](const env::Address& node) { return node != call.avoid; });
  keep([&](const env::Address& node) { return !failing(node); });
  return nodes[env_.random.draw(Site::kClientNode, call.nth, call.attempts) % nodes.size()];
}

// --- Sessions

Result<void> Client::enter_session(Call& call) {
  while (!session_) TRY(open_session(call.deadline));
  std::shared_ptr<Session> session = session_;
  auto taken = fiber::with_deadline(env_.scheduler, env_.clock.timers(), call.deadline,
                                    [&]() -> Result<uint64_t> { return session->take(); });
  if (!taken) return fail(ErrorCode::kTimeout, "the session has too many unfinished commands");
  call.number = Call::Number(std::move(session), *taken);
  return {};
}

// One caller opens a session, the others wait for it. After success the caller must check session_ again, because the
// other caller may have failed.
Result<void> Client::open_session(Instant deadline) {
  if (opening_) {
    auto waited = fiber::with_deadline(env_.scheduler, env_.clock.timers(), deadline, [this]() -> Result<void> {
      opened_.wait_until([this] { return !opening_; });
      return {};
    });
    if (!waited) return fail(ErrorCode::kTimeout, "no session could be opened in time");
    return {};
  }
  struct Opening {
    Client& client;
    explicit Opening(Client& of) : client(of) { client.opening_ = true; }
    ~Opening() {
      client.opening_ = false;
      client.opened_.notify_all();
    }
  } opening(*this);
  // kRead, because a second execution only opens a session that stays unused.
  Call call{.nth = ++counters_.calls, .repeatable = Repeatable::kRead, .deadline = deadline};
  protocol::put_command(call.bytes, {"SESSION", "OPEN"});
  Answer answer = perform(call);
  if (answer.outcome != Outcome::kDone)
    return fail(ErrorCode::kUnavailable, fmt::format("no session could be opened: {}", answer.why));
  auto reply = TRY(answer.reply());
  if (reply.kind != protocol::Reply::Kind::kInteger || reply.integer <= 0)
    return fail(ErrorCode::kUnsupported, fmt::format("no session could be opened: {}", reply.text));
  ++counters_.sessions;
  session_ = std::make_shared<Session>(env_.scheduler, SessionId(static_cast<uint64_t>(reply.integer)),
                                       env_.tuning.session_replies);
  return {};
}

}  // namespace mneme::client
