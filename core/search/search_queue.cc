#include "core/search/search_queue.h"

#include <algorithm>

#include "core/base/check.h"

namespace mneme::search {

namespace {

// A slice takes about 0.1 ms. So the levels begin at about 6, 50 and 400 ms, and the last has the rest.
constexpr uint64_t kSlicesOfLevels[] = {64, 512, 4096};
// A slice that takes longer than longest_search divided by this is a pause of the whole process. The excess extends the
// deadline, because such a pause must not stop a short search.
constexpr int kLeastSlicesInTime = 64;

size_t level_of(const SearchQueue::Standing& standing) {
  return static_cast<size_t>(std::ranges::upper_bound(kSlicesOfLevels, standing.slices) - std::begin(kSlicesOfLevels));
}

}  // namespace

std::shared_ptr<SearchQueue::Standing> SearchQueue::standing_of(std::optional<uint64_t> search) {
  if (standings_.size() > 2 * standings_after_sweep_) {
    std::erase_if(standings_, [](const auto& one) { return one.second.expired(); });
    standings_after_sweep_ = standings_.size();
  }
  std::shared_ptr<Standing> standing = search ? standings_[*search].lock() : nullptr;
  if (standing) return standing;
  standing = std::make_shared<Standing>(++arrivals_);
  if (search) standings_[*search] = standing;
  return standing;
}

void SearchQueue::choose_long_search() {
  const auto place_of = [](const Run* run) {
    return std::tuple(run->standing_.is_refused, level_of(run->standing_), run->standing_.number);
  };
  const uint64_t first =
      long_runs_.empty() ? 0 : (*std::ranges::min_element(long_runs_, {}, place_of))->standing_.number;
  if (chosen_ != first) changed_.notify_all();
  chosen_ = first;

  size_t runs = 0;
  size_t bytes = 0;
  const Run* last = nullptr;
  for (const Run* run : long_runs_) {
    if (run->standing_.is_refused) continue;
    ++runs;
    bytes += run->memory.shared_bytes();
    if (last == nullptr || place_of(run) > place_of(last)) last = run;
  }
  if ((runs <= max_waiting_runs() && bytes <= memory.shared_bytes / 2) || last->standing_.number == chosen_) return;
  last->standing_.is_refused = true;
  changed_.notify_all();
}

SearchQueue::Run::Run(SearchQueue& queue, Standing& standing, Instant arrived, storage::Pace& pace,
                      std::function<bool()> is_wanted)
    : memory(queue.memory),
      queue_(queue),
      standing_(standing),
      pace_(pace),
      is_wanted_(std::move(is_wanted)),
      earlier_(std::move(pace.after_slice)),
      // A search that has waited for its fiber or its index still gets some time.
      deadline_(std::max(arrived + queue.longest_search, queue.env_.clock.now() + queue.longest_search / 8)),
      slice_began_(queue.env_.clock.now()) {
  ++queue.runs_;
  ++standing.runs;
  pace.after_slice = [this] { end_slice(); };
  memory.before_waiting = [this] { return begin_wait_for_memory(); };
}

SearchQueue::Run::~Run() {
  leave_long_runs();
  pace_.after_slice = std::move(earlier_);
  CHECK(standing_.runs > 0);
  CHECK(standing_.runs <= queue_.runs_);
  --standing_.runs;
  --queue_.runs_;
}

void SearchQueue::Run::leave_long_runs() {
  if (!is_long_) return;
  is_long_ = false;
  queue_.long_runs_.remove(this);
  queue_.choose_long_search();
}

// WorkingMemory's large holder may be a long search, which must get to run while this one waits.
Instant SearchQueue::Run::begin_wait_for_memory() {
  if (queue_.runs_ - standing_.runs >= queue_.max_waiting_runs()) throw Stop::kCrowded;
  leave_long_runs();
  slice_began_.reset();
  return deadline_;
}

void SearchQueue::Run::end_slice() {
  if (earlier_) earlier_();
  env::Clock& clock = queue_.env_.clock;
  const Duration taken = clock.now() - slice_began_.value_or(clock.now());
  deadline_ = deadline_ + std::max(taken - queue_.longest_search / kLeastSlicesInTime, Duration::zero());
  ++standing_.slices;
  if (level_of(standing_) > 0) {
    if (!is_long_) queue_.long_runs_.push_back(this);
    is_long_ = true;
    queue_.choose_long_search();
    queue_.changed_.wait_until(clock.timers(), deadline_,
                               [this] { return standing_.is_refused || queue_.chosen_ == standing_.number; });
  }
  if (standing_.is_refused) throw Stop::kCrowded;
  if (!is_wanted_()) throw Stop::kUnwanted;
  if (clock.now() >= deadline_) throw Stop::kLate;
  slice_began_ = clock.now();
}

}  // namespace mneme::search
