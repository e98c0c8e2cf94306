// The client library against a server that is no node: one that answers as only Redis does, or breaks the protocol.
// The server gives scripted replies and notes the commands that arrive, which shows what the library has repeated.
#include <fmt/format.h>

#include "core/client/client.h"
#include "core/protocol/request.h"
#include "sim/store/clients/transcript.h"
#include "tests/test.h"
#include "tests/unit/store/process.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

constexpr uint16_t kOddPort = 7;

// One call of INCR k, whose slot is 7629. In replies, `|` ends a line and `@` is the server's host.
struct OddDialogue {
  std::vector<std::string_view> replies = {":1|"};  // to all but CLUSTER and CLIENT; empty: closes the connection
  std::string_view heard = "INCR";                  // the names of those commands
  client::Outcome outcome = client::Outcome::kDone;
  std::string_view slots = "-ERR cluster support is disabled|";
  bool knows_owner = false;  // the library ends with an owner of slot 0
  bool sessions = false;
  const char* password = "";
  std::string_view answer = "...";  // a pattern for the parsed reply, or for the reason why there is none
};

std::string within_arrays(size_t depth, std::string reply) {
  for (; depth > 0; --depth) reply.insert(0, "*1|");
  return reply;
}

// Replies of all types of RESP3, and each way in which a reply can be malformed.
void add_odd_replies(std::vector<OddDialogue>& all) {
  constexpr size_t kDepth = protocol::kMaxReplyDepth;
  static const std::pair<std::string, std::string_view> kValid[] = {
      {"*7|,nan|,-nan|,inf|,-inf|,1E+3|,-.5e-1|(-12|", "[,nan ,-nan ,inf ,-inf ,1E+3 ,-.5e-1 '-12']"},
      {"~5|!3|a b|=4|txt:|=5|txt:a|(+1|_|", "set[-a b '' 'a' '+1' nil]"},
      {"*4|&2|:1|:2|:3|:4|%1|+a|>1|*-1|%0|$2|||", R"([[[:1 :2] [:3 :4]] {+a push[nil]} {} '\r\n'])"},
      {within_arrays(kDepth, ":1|"), "[...[:1]...]"},
      {within_arrays(kDepth - 2, "&1|:1|:2|"), "[...[:1 :2]...]"}};
  static const std::string kMalformed[] = {"|",
                                           " |",
                                           "\x7f|",
                                           "+a\rb|",
                                           "+a\nb|",
                                           ":|",
                                           ":1a|",
                                           "_a|",
                                           "#a|",
                                           ",|",
                                           ",e|",
                                           ",1a|",
                                           "(|",
                                           "(-|",
                                           "(1a|",
                                           "$|",
                                           "$-2|",
                                           "!-1|",
                                           "$9999999999|",
                                           "$1|ab\n",
                                           "$1|a\rb",
                                           "=3|txt|",
                                           "=4|txta|",
                                           "*|",
                                           "*-2|",
                                           "%-1|",
                                           "*9999999999|",
                                           "%9223372036854775807|",
                                           "&1|*0|:1|",
                                           within_arrays(kDepth + 1, ":1|"),
                                           within_arrays(kDepth - 1, "&1|:1|:2|"),
                                           std::string(limits::kMaxInlineBytes + 1, '+')};
  for (const auto& [reply, tree] : kValid) all.push_back({.replies = {reply}, .answer = tree});
  for (const std::string& reply : kMalformed)
    all.push_back({.replies = {reply}, .outcome = client::Outcome::kUnknown, .answer = "...malformed reply..."});
}

std::vector<OddDialogue> odd_dialogues() {
  using enum client::Outcome;
  std::vector<OddDialogue> all{
      {{"-ASK 7629 @:7|", "+OK|", ":1|"}, "INCR ASKING INCR"},
      {{"-ASK 7629 [@]:7|", "+OK|", "-ASK 7629 :7|", "+OK|", ":1|"}, "INCR ASKING INCR ASKING INCR"},
      {{"-EXPIRED for other reasons|"}},
      {{":1|:2|"}},
      {{"?|"}, "INCR", kUnknown},
      {.replies = {"-ERR unknown command|"}, .heard = "SESSION", .outcome = kNotDone, .sessions = true},
      {.replies = {":0|"}, .heard = "SESSION", .outcome = kNotDone, .sessions = true},
      {.replies = {":5|", "+OK|", "-ERR no numbers|", ":1|"},
       .heard = "SESSION SESSION SESSION INCR",
       .outcome = kUnknown,
       .sessions = true},
      {.replies = {":5|", "+OK|", "+OK|", "-UNCERTAIN EXPIRED|"},
       .heard = "SESSION SESSION SESSION INCR",
       .outcome = kUnknown,
       .sessions = true},
      {.replies = {":5|", "+OK|", "+OK|", "-UNCERTAIN|", "+OK|", "-OOM|", "+OK|",
                   "-ERR session 5 holds too many replies|", "+OK|", ":1|"},
       .heard = "SESSION SESSION SESSION INCR SESSION INCR SESSION INCR SESSION INCR",
       .sessions = true},
      {.replies = {"", "-LOADING now|", "-DENIED here|", "+OK|", ":1|"},
       .heard = "AUTH AUTH AUTH AUTH INCR",
       .password = "p"},
      {.slots = "*1|*3|:0|:16383|*2|$0||:7|", .knows_owner = true},
      {.slots = "*1|*3|:0|:0|*2|$-1|:7|", .knows_owner = true}};
  // A library that accepted one of these would send ASKING.
  for (const std::string_view redirection :
       {"-ASK|", "-ASK 1|", "-ASK x @:7|", "-ASK -1 @:7|", "-ASK 16384 @:7|", "-ASK 1 @|", "-ASK 1 @:x|", "-ASK 1 @:0|",
        "-ASK 1 @:65543|", "-ASK 1 [@ :7|"})
    all.push_back({{redirection, ":1|"}, "INCR INCR"});
  for (const std::string_view slots :
       {":1|", "*1|:1|", "*1|*2|:0|:1|", "*1|*3|+a|:1|*2|$-1|:7|", "*1|*3|:0|+a|*2|$-1|:7|", "*1|*3|:-1|:1|*2|$-1|:7|",
        "*1|*3|:2|:1|*2|$-1|:7|", "*1|*3|:0|:16384|*2|$-1|:7|", "*1|*3|:0|:1|:7|", "*1|*3|:0|:1|*1|$-1|",
        "*1|*3|:0|:1|*2|$-1|+7|", "*1|*3|:0|:1|*2|:1|:7|", "*1|*3|:0|:1|*2|$1|\x7f|:7|", "*1|*3|:0|:1|*2|$-1|:0|"})
    all.push_back({.slots = slots});
  add_odd_replies(all);
  return all;
}

class OddServer {
 public:
  OddServer(const OddDialogue& dialogue, std::string host) : dialogue_(dialogue), host_(std::move(host)) {}

  // Serves one connection after the other, until it is cancelled.
  Result<void> run(env::Listener& listener) {
    for (;;) serve(*TRY(listener.accept()));
  }
  std::string heard() const { return fmt::format("{}", fmt::join(heard_, " ")); }

 private:
  void serve(env::Stream& stream) {
    protocol::RequestParser parser;
    for (std::string in; env::read_more(stream, in, 1).value_or(0) > 0;) {
      for (auto step = parser.next(in); step.progress == protocol::Progress::kDone; step = parser.next(in)) {
        const std::string reply = reply_to(step.args[0]);
        if (reply.empty()) return;
        in.erase(0, step.consumed);
        unsent_ += reply;
      }
      // A numbered command is answered together with its number, so the library cannot close the connection between.
      if (heard_.size() > 1 && heard_.back() == "SESSION") continue;
      if (unsent_.empty()) continue;
      const std::string replies = std::exchange(unsent_, {});
      if (!stream.write(as_bytes(replies))) return;
    }
  }

  std::string reply_to(std::string_view command) {
    std::string_view script = dialogue_.slots;
    if (command == "CLIENT") {
      script = "-ERR unknown subcommand 'NO-ORDER'|";
    } else if (command != "CLUSTER") {
      script = heard_.size() < dialogue_.replies.size() ? dialogue_.replies[heard_.size()] : "";
      heard_.emplace_back(command);
    }
    std::string reply;
    for (const char c : script) reply += c == '|' ? "\r\n" : c == '@' ? host_ : std::string(1, c);
    return reply;
  }

  const OddDialogue& dialogue_;
  std::string host_;
  std::vector<std::string> heard_;
  std::string unsent_;
};

Result<void> check_dialogue(Env& env, const env::Address& address, const OddDialogue& dialogue) {
  const auto listener = TRY(env.network.listen(address));
  OddServer server(dialogue, address.host);
  client::Client client(env, {.seeds = {address}, .sessions = dialogue.sessions, .password = dialogue.password});
  return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
    scope.spawn_daemon("odd server", [&] { return server.run(*listener); });
    client.start(scope);
    const client::Answer answer = client.call({"INCR", "k"});
    const bool knows_owner = client.topology().owner(0) != nullptr;
    const auto tree = answer.reply();
    const std::string ending = tree ? transcribed(*tree) : answer.why;
    if (answer.outcome == dialogue.outcome && reply_matches(dialogue.answer, ending) &&
        server.heard() == dialogue.heard && knows_owner == dialogue.knows_owner)
      return {};
    return fail(
        ErrorCode::kCorrupt,
        fmt::format(
            "the client library mishandles the slots {} and the replies {:.200}: it sends {}, and ends with '{}'",
            dialogue.slots, fmt::join(dialogue.replies, ""), server.heard(), ending));
  });
}

}  // namespace

TEST_CASE("the client library copes with servers that are no nodes") {
  for (const OddDialogue& dialogue : odd_dialogues())
    CHECK(error_of_process(kRealTuning, [&](Env& env) { return check_dialogue(env, {"host", kOddPort}, dialogue); }) ==
          "");
}
