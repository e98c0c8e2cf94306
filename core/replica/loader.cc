#include "core/replica/loader.h"

#include <algorithm>

#include "core/base/tuning.h"

namespace mneme::replica {

namespace {
constexpr Duration kPauseAfterFailedJob = 100ms;
}  // namespace

Loader::Loader(Env& env, std::function<void()> loaded)
    : env_(env),
      loaded_(std::move(loaded)),
      keys_{.most_fibers = env.tuning.loaders},
      listings_{.most_fibers = std::max<size_t>(env.tuning.loaders / 4, 1)} {}

void Loader::start(fiber::Scope& scope) {
  scope_ = &scope;
  add_fiber(keys_);
  add_fiber(listings_);
}

void Loader::load(const std::shared_ptr<kv::Demand>& demand, const std::shared_ptr<kv::StateMachine>& machine,
                  const std::function<void()>& done) {
  for (kv::Demand::Job& job : demand->take_jobs()) {
    Queue& queue = std::holds_alternative<std::unique_ptr<kv::Demand::ListCommand>>(job) ? listings_ : keys_;
    queue.tasks.push_back({demand, machine, std::move(job), done});
    ++demand->running;
    add_fiber(queue);
  }
}

// One new fiber at a time is enough: it adds the next one before it may suspend.
void Loader::add_fiber(Queue& queue) {
  if (scope_ == nullptr || queue.tasks.empty() || queue.has_new_fiber || queue.fibers == queue.most_fibers) return;
  queue.has_new_fiber = true;
  ++queue.fibers;
  scope_->spawn("loader", [this, &queue] { return work(queue); });
}

Result<void> Loader::work(Queue& queue) {
  queue.has_new_fiber = false;
  storage::Pace pace(env_.scheduler);
  while (!queue.tasks.empty()) {
    env_.scheduler.throw_if_cancelled();
    Task task = std::move(queue.tasks.front());
    queue.tasks.pop_front();
    add_fiber(queue);
    const kv::Miss* miss = std::get_if<kv::Miss>(&task.job);
    if (miss == nullptr || miss->need != kv::Need::kElements) {
      TRY(run(task, pace));
      continue;
    }
    const auto [followers, is_first] = followers_.try_emplace(kv::hash_of_key(miss->key));
    if (!is_first) {
      followers->second.push_back(std::move(task));
      continue;
    }
    TRY(run(task, pace));
    for (Task& follower : followers->second) queue.tasks.push_front(std::move(follower));
    followers_.erase(followers);
  }
  --queue.fibers;
  return {};
}

Result<void> Loader::run(Task& task, storage::Pace& pace) {
  const std::shared_ptr<kv::Demand> demand = task.demand.lock();
  if (!demand) return {};
  if (auto done = demand->run(task.job, task.machine->table(), pace); !done) {
    if (done.error().code == ErrorCode::kInvalid) return fail(ErrorCode::kCorrupt, std::move(done.error().message));
    env::log(env_.trace, env::Level::kWarn, "storage", "{}", done.error().message);
    env_.clock.sleep_for(env_.scheduler, kPauseAfterFailedJob);
  }
  loaded_();
  if (--demand->running == 0) task.done();
  return {};
}

}  // namespace mneme::replica
