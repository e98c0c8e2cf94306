// Converts replies to Lua values and back, by the rules of Redis 7.0.
//
//   reply             Lua value
//   integer, bulk     number (rounded toward zero on return), string
//   array             {1, 2, 3}, up to the first nil
//   simple, error     {ok = text}, {err = text}
//   null              RESP2: false; RESP3: nil
//   boolean           RESP3: true, false; in RESP2 true is returned as 1
//   double            {double = number}
//   big number        {big_number = text}
//   verbatim          {verbatim_string = {format = "txt", string = text}}
//   map, set          {map = {key = value}}, {set = {member = true}}
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

struct lua_State;

namespace mneme::script {

enum class Resp : uint8_t { k2, k3 };

// Pushes the value of a canonical reply, as a client of `resp` would see it.
void push_reply(lua_State* lua, std::string_view reply, Resp resp, std::string& scratch);
// Pushes {err = text}. A text of one word gets the prefix ERR.
void push_error_table(lua_State* lua, std::string_view text);
// Pops a value and appends its canonical reply. Calls no metamethod and raises no Lua error.
void pop_reply(lua_State* lua, Resp resp, int digits, std::string& out);
// Appends a reply of one line. CR and LF become blanks, and the text is cut where other nodes would refuse it.
void put_line(std::string& out, char type, std::string_view text);

}  // namespace mneme::script
