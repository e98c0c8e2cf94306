// Prices decide whether a script in the log has an effect, so every build must charge the same, whatever its cache
// holds. No reply shows a price. So each script here ends by wasting a given amount of work: it must succeed if it
// wastes the exact rest of its budget, and fail if it wastes one step more.
//
// The prices were recorded from the store. They show that a price has changed, not that it is adequate.
#include <fmt/format.h>

#include "sim/store/audit/small_node/trials.h"

namespace mneme::sim {

namespace {

struct PricedScript {
  int64_t price;  // beyond that of the frame
  std::string_view body;
};

struct PriceList {
  std::string_view frame;  // a script with places for the body, and for the amount to waste
  int64_t rest;            // of the budget, after a frame without a body
  int64_t step;            // of the amounts that the frame can waste
  std::span<const PricedScript> scripts;
};

// clang-format off
constexpr PricedScript kLuaScripts[] = {
    {0, ""},
    {8992, "local t = {} for i = 1, 70 do t[i], t[-i], t['k' .. i] = i, i, i end local n = #t + t[-7] + t.k7"},
    {9163, "local t = {} for i = 0, 70 do t[i / 3], t[{}] = 1, 1 end t[true] = t[0 / 0] for k in pairs(t) do t[k] = nil end"},
    {4046, "local t = {s:byte(1, 32)} for _ in pairs(t) do end t[33] = 1 for _ in pairs(t) do end t = {unpack(t)}"},
    {2511, "local t = {} for i = 1, 32 do t[-i] = i end table.sort{s .. 'b', s .. 'a', s}"},
    {2893, "local function f(...) local a, b, c = ... return function() return a end, ... end f(pcall(f, s:byte(1, 9)))"},
    {28597, "local t = {s:sub(1, 64), s:sub(1, 65), s:sub(1, 65)} for i = 1, 600 do t[1] = 'n' .. i end"},
    {2309, "s:upper():lower():reverse():format() tonumber(s) local n = '123456789' + 1 .. ('%5.2f %x'):format(0.5, 9)"},
    {4599, "local n = 3 n = n ^ 20 + n ^ 0 + (n - 1) ^ 64 + n ^ 64 + math.sin(n) + math.fmod(n, 2) + math.fmod(1e30, n)"},
    {2404, "local t = {'return ', '1 and 2 or 3'} load(function() return table.remove(t, 1) end)"},
    {1619, "loadstring('while a do if z and a or z then break elseif z then end end -- ora orz') pcall(error)"},
    {5603, "local t = setmetatable({}, {__mode = ('v'):rep(300)}) collectgarbage()"},
    {69434, "local long = s:rep(300) for i = 1, 25 do local garbage = long .. i end"},
    {5277, "s:find('c', 9, true) s:find('ba') s:match('^(.-)[c-z]') s:match('[ab]*') for _ in s:gmatch('b') do end"},
    {5196, "s:match('%f[b]%bba') s:match('^(.*)%1$') s:gsub('a', '<%0%0>') s:gsub('a', {a = 1}) s:gsub('b', type)"},
    {1982, "cjson.decode(cjson.encode{s, {a = 0.5}, {1, 2, true}, '\\n'})"},
    {1593, "cmsgpack.unpack(cmsgpack.pack{s, {a = 0.5}, {1, 2, true}})"},
    {1558, "struct.unpack('>i4c100s', struct.pack('>i4c100s', 7, s, s)) bit.tohex(bit.bxor(1, 2))"},
    {3080, "redis.call('echo', s) redis.call('mget', 1, 0.5) redis.pcall('none') redis.sha1hex(s) redis.error_reply(s)"},
    {1638, "reply = {s, 1, {ok = s}, {double = 0.5}, {map = {a = s}}}"},
};

constexpr PricedScript kCommandScripts[] = {
    {0, ""},
    {3048, "r('set', 'a', s) r('get', 'a') r('append', 'a', s) r('set', 'a', 1) r('del', 'a')"},
    {28048, "r('mset', 'a', s, 'b', s) r('lcs', 'a', 'b') r('bitop', 'or', 'c', 'a', 'b') r('rename', 'a', 'd')"},
    {16496, "r('rpush', 'a', s:byte(1, 9)) r('lindex', 'a', 7) r('sort', 'a', 'by', 'w*') r('sort', 'a', 'store', 'b')"},
    {24784, "r('hset', 'a', 'f', s:rep(21), s, 1) r('hget', 'a', s) r('hscan', 'a', 0, 'match', '*c') r('hdel', 'a', s)"},
    {43904, "r('zadd', 'a', 1, s:rep(21), 2, s) r('zrange', 'a', 0, -1) r('zpopmax', 'a') r('copy', 'a', 'b')"},
    {3248, "r('pfadd', 'a', 1, 2, 3) r('pfmerge', 'b', 'a') r('pfcount', 'a', 'b')"},
    {7960, "r('sadd', 'a', s, 1) r('restore', 'b', 0, r('dump', 'a')) r('sunionstore', 'c', 'a', 'b')"},
    {4824, "r('xadd', 'a', 1, 'f', s) r('xadd', 'a', 2, 'f', s) r('xrange', 'a', '-', '+') r('xdel', 'a', 1)"},
    {6464, "r('set', s, 1) r('keys', '*') r('publish', s, s) redis.acl_check_cmd('get', s)"},
    {263192, "r('flushdb')"},
    {61104, "r('sadd', 'a', 1) redis.pcall('srandmember', 'a', -1e9)"},
};
// clang-format on

// An error costs one unit for each level that it names. Each `or` costs one for each earlier one.
constexpr PriceList kLuaPrices{
    .frame =
        "local s, reply = ('ab'):rep(50) do {} end for i = 0, 63 do pcall(error, '', math.floor(({} + i) / 64)) end "
        "loadstring(('or '):rep(14070)) return {{reply}}",
    .rest = 824'196,
    .step = 1,
    .scripts = kLuaScripts};

// A message costs eight units for each byte.
constexpr size_t kPricedCommandWork = 300'000;
constexpr PriceList kCommandPrices{
    .frame = "local s, r = ('ab'):rep(50), redis.call {} r('publish', '', ('m'):rep({} / 8)) return {{}}",
    .rest = 298'952,
    .step = 8,
    .scripts = kCommandScripts};

Result<bool> costs_at_most(RespConnection& node, const PriceList& list, std::string_view body, int64_t price) {
  const std::string reply =
      TRY(node.ask({"EVAL", fmt::format(fmt::runtime(list.frame), body, list.rest - price), "0"}));
  if (reply.contains("had no effect")) return false;
  if (!reply.starts_with('*'))
    return fail(ErrorCode::kCorrupt, fmt::format("`{}` got {}", body, reply.substr(0, reply.find('\r'))));
  TRY(node.ask({"FLUSHALL"}));
  return true;
}

Result<int64_t> measure_price(RespConnection& node, const PriceList& list, std::string_view body) {
  int64_t too_low = -list.rest;
  int64_t enough = list.rest;
  while (enough - too_low > 1) {
    const int64_t middle = too_low + (enough - too_low) / 2;
    (TRY(costs_at_most(node, list, body, middle)) ? enough : too_low) = middle;
  }
  return enough + list.step - 1;
}

Result<void> check_prices(const PriceList& list, Env& env, const env::Address& address) {
  TRY(play_at(env, address, "ACL SETUSER default -randomkey -> +OK"));  // checks of permissions have a price, too
  RespConnection node = TRY(RespConnection::open(env, address, 10s));
  for (const auto& [price, body] : list.scripts) {
    if (TRY(costs_at_most(node, list, body, price)) && !TRY(costs_at_most(node, list, body, price - list.step)))
      continue;
    const int64_t measured = TRY(measure_price(node, list, body));
    return fail(ErrorCode::kCorrupt,
                fmt::format("the script `{}` costs {} units of work instead of {}", body, measured, price));
  }
  return {};
}

}  // namespace

CommandTrial trial_of_lua_prices(const Tuning& tuning) { return {tuning, std::bind_front(check_prices, kLuaPrices)}; }

CommandTrial trial_of_command_prices(Tuning tuning) {
  tuning.script_command_work = kPricedCommandWork;
  tuning.reply_bytes = kPricedCommandWork / 10;  // a reply that is too long costs twice this limit
  return {tuning, std::bind_front(check_prices, kCommandPrices)};
}

}  // namespace mneme::sim
