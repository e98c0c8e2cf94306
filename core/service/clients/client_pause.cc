#include "core/service/clients/client_pause.h"

#include "core/kv/commands/scripting/libraries.h"
#include "core/kv/rows/acl_categories.h"
#include "core/replica/replica.h"
#include "core/script/shebang.h"

namespace mneme::node {

void ClientPause::begin(Duration duration, bool holds_all) {
  holds_all_ = holds_all || (is_on() && holds_all_);
  until_ = env_.clock.now() + std::max(duration, is_on() ? left() : Duration(0));
}

void ClientPause::end() {
  until_ = Instant();
  wake();
}

bool ClientPause::declares_no_writes(kv::Args script_call, bool names_script) const {
  const auto says_so = [](std::string_view source) {
    return script::take_shebang(source).value_or(script::Traits()).no_writes;
  };
  if (!names_script) return says_so(script_call[1]);
  for (const auto& [group, replica] : replicas_.all()) {
    const kv::ScriptTable::Scripts& known = replica->machine().scripts().all();
    if (const auto function = kv::find_function(known, script_call[1]))
      return (function->flags & script::Function::kNoWrites) != 0;
    if (const auto found = known.find(script_call[1]); found != known.end()) return says_so(*found->second.source);
  }
  return false;
}

// Publishing and PFCOUNT count as writes, as in Valkey.
bool ClientPause::holds(const kv::CommandSpec& spec, kv::Args args) const {
  if (holds_all_) return !spec.is(kv::kAdmin) || spec.group == "connection";
  if (spec.is(kv::kScript)) return spec.is(kv::kWrite) && !declares_no_writes(args, spec.is(kv::kNamesScript));
  return spec.publishes() || (acl::categories_of(spec) & acl::categories({"write", "hyperloglog"})) != 0;
}

void ClientPause::wait(const bool& gives_up) {
  struct Counted {
    size_t& count;
    ~Counted() { --count; }
  } const counted{++waiting_};
  while (is_on() && !gives_up) ended_.wait_until(env_.clock.timers(), until_, [&] { return !is_on() || gives_up; });
}

}  // namespace mneme::node
