#include "core/replica/loader.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/kv/table/demand.h"
#include "core/store/tuning.h"

namespace mneme::replica {

namespace {
constexpr Duration kPauseAfterFailedJob = 100ms;

size_t loading_bytes(const kv::Cache& cache) { return std::max(cache.limit / 4, cache.tuning().loading_bytes); }
}  // namespace

struct Loader::Task {
  std::weak_ptr<kv::Demand> demand;
  std::shared_ptr<kv::StateMachine> machine;
  kv::Demand::Job job;
  std::function<void()> done;
};

Loader::~Loader() = default;

Loader::Loader(Env& env, std::function<void()> loaded)
    : env_(env),
      loaded_(std::move(loaded)),
      keys_{.max_fibers = env.tuning.loaders},
      listings_{.max_fibers = std::max<size_t>(env.tuning.loaders / 4, 1)},
      searches_{.max_fibers = 8 * env.tuning.loaders},
      large_(env.scheduler, 1) {}

void Loader::start(fiber::Scope& scope) {
  scope_ = &scope;
  add_fiber(keys_);
  add_fiber(listings_);
  add_fiber(searches_);
}

Loader::Queue& Loader::queue_for(const Task& task) {
  const auto* listings = std::get_if<kv::Demand::Listings>(&task.job);
  if (listings == nullptr) return keys_;
  return listings->front().is_search ? searches_ : listings_;
}

void Loader::load(const std::shared_ptr<kv::Demand>& demand, const std::shared_ptr<kv::StateMachine>& machine,
                  const std::function<void()>& done) {
  for (kv::Demand::Job& job : demand->take_jobs()) {
    Task task{demand, machine, std::move(job), done};
    Queue& queue = queue_for(task);
    queue.tasks.push_back(std::move(task));
    ++demand->running;
    add_fiber(queue);
  }
}

// One new fiber at a time is enough: it adds the next one before it may suspend.
void Loader::add_fiber(Queue& queue) {
  if (scope_ == nullptr || queue.tasks.empty() || queue.has_new_fiber || queue.fibers == queue.max_fibers) return;
  const kv::Cache& cache = *queue.tasks.front().machine->table().cache();
  // A fiber holds a block, and the record made of it. A search reserves that memory by itself.
  if (&queue != &searches_ && queue.fibers * 2 * cache.longest.entry > loading_bytes(cache)) return;
  queue.has_new_fiber = true;
  ++queue.fibers;
  scope_->spawn("loader", [this, &queue] { return work(queue); });
}

Result<void> Loader::work(Queue& queue) {
  CHECK(queue.has_new_fiber);
  CHECK(queue.fibers <= queue.max_fibers);
  queue.has_new_fiber = false;
  storage::Pace pace = &queue == &keys_ ? storage::Pace::urgent(env_) : storage::Pace(env_);
  while (!queue.tasks.empty()) {
    env_.scheduler.throw_if_cancelled();
    Task task = std::move(queue.tasks.front());
    queue.tasks.pop_front();
    add_fiber(queue);
    const kv::Miss* miss = std::get_if<kv::Miss>(&task.job);
    if (miss == nullptr || miss->need != kv::Need::kElements || miss->pages) {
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
  CHECK(keys_.fibers > 0 || followers_.empty());  // no fiber would run these tasks
  return {};
}

// Loads one large flat collection at a time. Its head tells how large it is.
Result<void> Loader::run_job(kv::Demand& demand, Task& task, storage::Pace& pace) {
  kv::Table& table = task.machine->table();
  const kv::Miss* miss = std::get_if<kv::Miss>(&task.job);
  if (miss == nullptr || miss->need != kv::Need::kElements || miss->pages) return demand.run(task.job, table, pace);
  kv::Demand::Job for_head = kv::Miss{miss->key, kv::Need::kValue, miss->space};
  TRY(demand.run(for_head, table, pace));
  const kv::Record* record = table.contents.keys.record_of(kv::HashedKey(miss->key, miss->space, table.slot_rules));
  if (!kv::is_key(record) || kv::generation_of(record).is_paged() ||
      record->head().size <= loading_bytes(*table.cache()) / keys_.max_fibers)
    return demand.run(task.job, table, pace);
  large_.acquire();
  CHECK(!has_large_job_);
  has_large_job_ = true;
  struct Release {
    Loader& loader;
    ~Release() {
      loader.has_large_job_ = false;
      loader.large_.release();
    }
  } const release{*this};
  return demand.run(task.job, table, pace);
}

Result<void> Loader::run(Task& task, storage::Pace& pace) {
  const std::shared_ptr<kv::Demand> demand = task.demand.lock();
  if (!demand) return {};
  // Long jobs report as they go. Otherwise the first to end would report the work of all, as if done without a pause.
  constexpr uint64_t kUnreportedWork = 1'000'000;
  const uint64_t& loading_work = task.machine->table().loading_work;
  uint64_t reported = loading_work;
  const auto report_work = [&] {
    reported = loading_work;
    env_.clock.spend(task.machine->take_work());
  };
  pace.after_slice = [&] {
    if (loading_work - reported > kUnreportedWork) report_work();
  };
  if (auto done = run_job(*demand, task, pace); !done) {
    if (done.error().code == ErrorCode::kInvalid) return fail(ErrorCode::kCorrupt, std::move(done.error().message));
    env::log(env_.trace, env::Level::kWarn, "storage", "{}", done.error().message);
    env_.clock.sleep_for(env_.scheduler, kPauseAfterFailedJob);
  }
  report_work();
  loaded_();
  CHECK(demand->running > 0);
  if (--demand->running == 0) task.done();
  return {};
}

}  // namespace mneme::replica
