// The model of the scripts that the generator sends.
#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

Expected dump_and_restore(Call& c) {
  if (c.stored(3) == nullptr) return {};
  c.store(4, c.stored(3)->value, c.number(5));
  return Expected::status();
}

}  // namespace

Expected run_script(Call& c) {
  c.state.may_have_script |= c[1] == "return";
  if (c[1] == "return") return {};
  if (c[1] != kRunCommandsLua) return dump_and_restore(c);
  if (c[4] == "greedy") return Expected::error("ERR Script exceeded");
  const int64_t selected = c.state.selected;
  Array replies;
  for (size_t at = 5; at < c.size(); at += 1 + c.number(at)) {
    const auto words = c.from(at + 1).first(c.number(at));
    Expected& reply = replies.emplace_back(execute(c.state, Words(words.begin(), words.end())));
    if (reply.is_error("NOPERM")) reply = Expected::error("ERR ");
    reply.pass_through_lua();
  }
  c.state.selected = selected;
  return c[4] == "fails" ? Expected::error("ERR Unknown Redis command") : replies;
}

Rows script_rows() {
  static constexpr Row kRows[] = {
      {kWrites, 2,
       "EVAL `local\tv=redis.call('DUMP',KEYS[1])\treturn\tv\tand\tredis.call('RESTORE',KEYS[2],ARGV[1],v,'REPLACE')` "
       "2 <own key> <key> (0|<seconds>000)",
       run_script},
      {kReads, 0, "EVAL_RO", run_script},  // see Generator::draw_script()
  };
  return kRows;
}

}  // namespace mneme::sim::types
