// System calls about users and owners, in containers.
//
// Without privileges, a namespace has only one user. So a process only believes that it changes its user, and keeps the
// rights of root. Every file seems to belong to the process that asks.
#include "sim/guest/kernel/call.h"
#include "sim/guest/leniency.h"

namespace mneme::sim::guest {

namespace {

constexpr uint32_t kSameId = ~0u;

template <Identity Process::* kWhose, uint32_t Identity::* kWhich>
int64_t get_id(Call& c) {
  return *c.thread.process.*kWhose.*kWhich;
}

template <Identity Process::* kWhose>
int64_t get_all_ids(Call& c) {
  const Identity& ids = *c.thread.process.*kWhose;
  return c.put(c[0], ids.real), c.put(c[1], ids.effective), c.put(c[2], ids.saved), 0;
}

// Refuses as Linux does, because programs check that they cannot become root again. But group ids can always be
// changed, because setpriv(1) changes its group after its user.
int64_t change_ids(Process& process, Identity& ids, Identity wanted) {
  const bool is_free = process.user.effective == 0 || &ids == &process.group;
  for (const uint32_t id : {wanted.real, wanted.effective, wanted.saved})
    if (!is_free && id != kSameId && id != ids.real && id != ids.effective && id != ids.saved) return -EPERM;
  for (uint32_t Identity::* which : {&Identity::real, &Identity::effective, &Identity::saved})
    if (wanted.*which != kSameId) ids.*which = wanted.*which;
  return 0;
}

// Answers setuid(), setreuid() or setresuid(), or its variant for groups, for 1, 2 or 3 arguments respectively.
template <Identity Process::* kWhose, int kArguments>
int64_t set_ids(Call& c) {
  Process& process = *c.thread.process;
  const auto id = [&](size_t i) { return static_cast<uint32_t>(c[i]); };
  if (const uint32_t wanted = id(kArguments > 1); kWhose == &Process::user && wanted != 0 && wanted != kSameId)
    leniency::note(c.kernel.machine, leniency::kUsers);
  if (kArguments == 3) return change_ids(process, process.*kWhose, {id(0), id(1), id(2)});
  if (kArguments == 2) return change_ids(process, process.*kWhose, {id(0), id(1), id(0) == kSameId ? kSameId : id(1)});
  const uint32_t others = process.user.effective == 0 ? id(0) : kSameId;
  return change_ids(process, process.*kWhose, {others, id(0), others});
}

// Changes no owner, but lets Linux check the path. `kAt` is the index of the argument with the user; the group follows.
template <size_t kAt>
int64_t change_owner(Call& c) {
  c.arguments[kAt] = c.arguments[kAt + 1] = kSameId;
  return c.execute();
}

constexpr CallKind kUserCalls[] = {
    {SYS_getuid, get_id<&Process::user, &Identity::real>, false},
    {SYS_geteuid, get_id<&Process::user, &Identity::effective>, false},
    {SYS_getgid, get_id<&Process::group, &Identity::real>, false},
    {SYS_getegid, get_id<&Process::group, &Identity::effective>, false},
    {SYS_getresuid, get_all_ids<&Process::user>, false},
    {SYS_getresgid, get_all_ids<&Process::group>, false},
    {SYS_setuid, set_ids<&Process::user, 1>},
    {SYS_setgid, set_ids<&Process::group, 1>},
    {SYS_setreuid, set_ids<&Process::user, 2>},
    {SYS_setregid, set_ids<&Process::group, 2>},
    {SYS_setresuid, set_ids<&Process::user, 3>},
    {SYS_setresgid, set_ids<&Process::group, 3>},
    {SYS_setfsuid, get_id<&Process::user, &Identity::effective>},
    {SYS_setfsgid, get_id<&Process::group, &Identity::effective>},
    {SYS_setgroups, always<0>},
    {SYS_chown, change_owner<1>},
    {SYS_lchown, change_owner<1>},
    {SYS_fchown, change_owner<1>},
    {SYS_fchownat, change_owner<2>},
};

}  // namespace

std::span<const CallKind> user_calls() { return kUserCalls; }

}  // namespace mneme::sim::guest
