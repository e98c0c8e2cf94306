#include "core/fiber/fiber.h"

#include <cxxabi.h>

#include <boost/context/detail/fcontext.hpp>
#include <cstdlib>
#include <cstring>
#include <exception>
#include <utility>

#include "core/base/hash.h"

#if MNEME_ADDRESS_SANITIZER
#include <pthread.h>
#include <sanitizer/common_interface_defs.h>
#endif

namespace __cxxabiv1 {
struct __cxa_eh_globals {
  void* caughtExceptions;
  unsigned int uncaughtExceptions;
};
}  // namespace __cxxabiv1

namespace mneme::fiber {

namespace context = boost::context::detail;

namespace {
thread_local Scheduler* running = nullptr;                // for handlers of signals and of std::terminate()
std::terminate_handler next_terminate_handler = nullptr;  // the one that CancelContext::kill() has replaced
}  // namespace

struct FiberEntry {
  static void enter(context::transfer_t transfer) {
    auto* scheduler = static_cast<Scheduler*>(transfer.data);
    scheduler->after_switch(transfer.fctx);
    scheduler->run_entry();
  }
};

// --- CancelContext

CancelContext::CancelContext(Scheduler& scheduler) : scheduler_(&scheduler), owner_(scheduler.current_) {
  parent_ = owner_->cancel_context_;
  uncaught_ = scheduler.uncaught_in(*owner_);
  in_destructor_ = uncaught_ > 0 && scheduler.is_unwinding(*owner_);
  killed_ = parent_->killed_;
  cancelled_ = killed_ || parent_cancelled();
  if (killed_ && in_destructor_) scheduler.throw_unless_unwinding();  // counts as a call that fails
  next_sibling_ = parent_->first_child_;
  if (next_sibling_) next_sibling_->previous_sibling_ = this;
  parent_->first_child_ = this;
  parent_->remove(owner_);
  add(owner_);
}

void CancelContext::leave() {
  if (!owner_) return;
  CHECK(owner_ == scheduler_->current_);
  CHECK(owner_->cancel_context_ == this);
  CHECK(!first_child_);
  remove(owner_);
  CHECK(!first_fiber_);  // a fiber that outlives its scope would use a destroyed context
  parent_->add(owner_);
  owner_ = nullptr;
  if (next_sibling_) next_sibling_->previous_sibling_ = previous_sibling_;
  (previous_sibling_ ? previous_sibling_->next_sibling_ : parent_->first_child_) = next_sibling_;
}

CancelContext::~CancelContext() {
  if (parent_) leave();
}

void CancelContext::cancel() {
  if (cancelled_) return;
  cancelled_ = true;
  wake_fibers();
  for (CancelContext* child = first_child_; child; child = child->next_sibling_)
    if (!child->in_destructor_) child->cancel();
}

void CancelContext::kill() {
  if (std::get_terminate() != Scheduler::abandon_or_terminate)
    next_terminate_handler = std::set_terminate(Scheduler::abandon_or_terminate);
  cancelled_ = killed_ = true;
  wake_fibers();
  for (CancelContext* child = first_child_; child; child = child->next_sibling_) child->kill();
}

// kill() also wakes fibers with a Shield. Their waits return early, because no event reaches a killed process.
void CancelContext::wake_fibers() {
  for (Fiber* fiber = first_fiber_; fiber; fiber = fiber->next_in_context_)
    if (fiber->wake_on_cancel_ && (killed_ || !scheduler_->is_protected(*fiber))) scheduler_->wake(*fiber);
}

size_t CancelContext::count_fibers(uint32_t actor) const {
  size_t count = 0;
  for (const Fiber* fiber = first_fiber_; fiber; fiber = fiber->next_in_context_) count += fiber->actor_ == actor;
  for (const CancelContext* child = first_child_; child; child = child->next_sibling_)
    count += child->count_fibers(actor);
  return count;
}

void CancelContext::add(Fiber* fiber) {
  fiber->cancel_context_ = this;
  fiber->previous_in_context_ = nullptr;
  fiber->next_in_context_ = first_fiber_;
  if (first_fiber_) first_fiber_->previous_in_context_ = fiber;
  first_fiber_ = fiber;
}

void CancelContext::remove(Fiber* fiber) {
  if (fiber->next_in_context_) fiber->next_in_context_->previous_in_context_ = fiber->previous_in_context_;
  (fiber->previous_in_context_ ? fiber->previous_in_context_->next_in_context_ : first_fiber_) =
      fiber->next_in_context_;
  fiber->next_in_context_ = fiber->previous_in_context_ = nullptr;
}

// --- Scheduler

const Fiber* Scheduler::current_on_thread() { return running ? running->current_ : nullptr; }

Scheduler::Scheduler(size_t stack_bytes) : stacks_(stack_bytes) { root_.scheduler_ = this; }
Scheduler::~Scheduler() { CHECK(live_ == 0); }

void Scheduler::begin(EventSource& events, SchedulingPolicy* policy) {
  CHECK(!current_);
  running = this;
  events_ = &events;
  policy_ = policy;
  current_ = &main_;
  main_.state_ = Fiber::State::kRunning;
  main_.id_ = spawned_++;
  root_.add(&main_);
#if MNEME_ADDRESS_SANITIZER
  pthread_attr_t attributes;
  void* base = nullptr;
  size_t size = 0;
  CHECK(pthread_getattr_np(pthread_self(), &attributes) == 0);
  pthread_attr_getstack(&attributes, &base, &size);
  pthread_attr_destroy(&attributes);
  main_.stack_ = {static_cast<std::byte*>(base), size};
#endif
}

void Scheduler::end() {
  CHECK(current_ == &main_);
  CHECK(live_ == 0);
  root_.remove(&main_);
  current_ = nullptr;
  running = nullptr;
}

void Scheduler::spawn(const char* name, CancelContext& cancel, std::move_only_function<void()> entry) {
  Stack stack = stacks_.take();
  // The Fiber object lives at the top of its own stack, which saves an allocation.
  static_assert(alignof(Fiber) <= 64);
  std::byte* place = stack.top() - ((sizeof(Fiber) + 63) / 64) * 64;
  Fiber* fiber = new (place) Fiber();
  fiber->stack_ = stack;
  fiber->name_ = name;
  fiber->id_ = spawned_++;
  fiber->actor_ = current_->actor_;
  fiber->entry_ = std::move(entry);
  fiber->registers_ = context::make_fcontext(place, static_cast<size_t>(place - stack.base), &FiberEntry::enter);
  cancel.add(fiber);
  fiber->lineage_ = fold(current_->lineage_, ++current_->spawned_);
  ++live_;
  make_ready(*fiber);
}

void Scheduler::make_ready(Fiber& fiber) {
  fiber.state_ = Fiber::State::kReady;
  ++fiber.turns_;
  ready_.push_back(&fiber);
}

void Scheduler::set_actor(uint32_t actor) {
  current_->actor_ = actor;
  current_->lineage_ = mix(actor);
  current_->spawned_ = 0;
}

void Scheduler::wake(Fiber& fiber) {
  if (fiber.state_ != Fiber::State::kParked) return;
  make_ready(fiber);
}

unsigned int Scheduler::uncaught_in(const Fiber& fiber) const {
  return &fiber == current_ ? __cxxabiv1::__cxa_get_globals()->uncaughtExceptions : fiber.exceptions_.uncaught;
}

bool Scheduler::is_unwinding(const Fiber& fiber) const {
  // The call that has created the innermost context catches Cancelled, so only later exceptions count.
  const CancelContext& innermost = *fiber.cancel_context_;
  return uncaught_in(fiber) > (innermost.owner_ == &fiber ? innermost.uncaught_ : 0);
}

bool Scheduler::is_protected(const Fiber& fiber) const {
  return fiber.shields_ > 0 || (!fiber.cancel_context_->killed_ && is_unwinding(fiber));
}

void Scheduler::throw_unless_unwinding() {
  if (!is_unwinding(*current_) || current_->spared_ == kMaxSparedCalls) throw Cancelled{};
  ++current_->spared_;
}

void Scheduler::park(bool cancellable) {
  if (cancellable && cancelled()) return;
  current_->state_ = Fiber::State::kParked;
  current_->wake_on_cancel_ = cancellable;
  switch_to_next();
  current_->wake_on_cancel_ = false;
}

void Scheduler::yield() {
  runs_since_poll_ = 0;
  events_->poll();
  make_ready(*current_);
  switch_to_next();
}

Fiber* Scheduler::wait_for_next() {
  if (++runs_since_poll_ >= kRunsBetweenPolls) {
    runs_since_poll_ = 0;
    events_->poll();
  }
  for (;;) {
    if (!ready_.empty()) {
      size_t choice = policy_ ? policy_->choose(ready_) : 0;
      if (choice == 0) {
        Fiber* next = ready_.front();
        ready_.pop_front();
        return next;
      }
      if (choice != SchedulingPolicy::kNone) {
        Fiber* next = ready_[choice];
        ready_.erase(ready_.begin() + static_cast<std::ptrdiff_t>(choice));
        return next;
      }
    }
    runs_since_poll_ = 0;
    bool alive = events_->wait();
    CHECK(alive);  // a deadlock: every fiber is parked and no event can wake one
  }
}

void Scheduler::switch_to_next() {
  operations_since_switch_ = 0;
  Fiber* next = wait_for_next();
  next->state_ = Fiber::State::kRunning;
  if (next != current_) switch_to(next);
}

void Scheduler::switch_to(Fiber* next) {
  previous_ = current_;
  current_ = next;
  ++switches_;
  auto* globals = reinterpret_cast<__cxxabiv1::__cxa_eh_globals*>(__cxxabiv1::__cxa_get_globals());
  previous_->exceptions_ = {globals->caughtExceptions, globals->uncaughtExceptions};
  globals->caughtExceptions = next->exceptions_.caught;
  globals->uncaughtExceptions = next->exceptions_.uncaught;
#if MNEME_ADDRESS_SANITIZER
  bool ending = previous_->state_ == Fiber::State::kDone;
  __sanitizer_start_switch_fiber(ending ? nullptr : &previous_->fake_stack_, next->stack_.base, next->stack_.size);
#endif
  context::transfer_t transfer = context::jump_fcontext(next->registers_, this);
  after_switch(transfer.fctx);
}

// The first code that runs on the new stack after a switch. Frees the previous fiber's stack if that fiber has ended.
void Scheduler::after_switch(void* previous_registers) {
#if MNEME_ADDRESS_SANITIZER
  __sanitizer_finish_switch_fiber(current_->fake_stack_, nullptr, nullptr);
#endif
  Fiber* previous = std::exchange(previous_, nullptr);
  if (previous->state_ == Fiber::State::kDone) {
    Stack stack = previous->stack_;
    previous->~Fiber();
    stacks_.give_back(stack);
  } else {
    previous->registers_ = previous_registers;
  }
}

void Scheduler::run_entry() {
  try {
    current_->entry_();
  } catch (const Cancelled&) {
  } catch (...) {
    std::terminate();  // as for a thread: no other fiber may go on with what this one has left half done
  }
  current_->entry_ = nullptr;
  end_current(Fiber::State::kDone);
}

// A crash can strike while a destructor waits for the disk at the ordinary end of its block. The call cannot know that
// it must not throw, so std::terminate() is the first place that learns of the destructor.
void Scheduler::abandon_or_terminate() {
  Fiber* fiber = running ? running->current_ : nullptr;
  if (!fiber || fiber == &running->main_ || fiber->state_ != Fiber::State::kRunning || !fiber->context().killed()) {
    next_terminate_handler();
    std::abort();
  }
  while (FinalStep* step = fiber->final_step_) {
    while (fiber->cancel_context_ != step->context) fiber->cancel_context_->leave();
    fiber->final_step_ = step->outer;
    step->run(*step);
  }
  // The stack is never used again, because timers and other objects may still point into it.
  running->end_current(Fiber::State::kAbandoned);
}

void Scheduler::end_current(Fiber::State state) {
  current_->cancel_context_->remove(current_);
  current_->state_ = state;
  --live_;
  switch_to_next();
  __builtin_unreachable();
}

}  // namespace mneme::fiber
