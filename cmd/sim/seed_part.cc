#include "cmd/sim/seed_part.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <vector>

namespace mneme::cmd {

namespace {

// Returns the number in an environment variable. None if the variable is not set or is not a number.
std::optional<uint64_t> number_in(const char* variable) {
  const char* text = std::getenv(variable);
  if (!text) return std::nullopt;
  const auto number = parse_seeds(text);
  if (!number || number->count() != 1) return std::nullopt;
  return number->first;
}

// What a parallel job knows about itself.
struct Job {
  const char* variable;  // the environment variable with the index of this job
  uint64_t index;        // from 0
  std::optional<uint64_t> count;
  std::vector<const char*> count_variables;  // from which `count` follows, as far as they are set
};

// Returns "NAME=VALUE" of each variable that describes the job.
std::vector<std::string> variables_of(const Job& job) {
  std::vector<const char*> names = {job.variable};
  names.insert(names.end(), job.count_variables.begin(), job.count_variables.end());
  std::vector<std::string> variables;
  for (const char* name : names)
    if (const auto number = number_in(name)) variables.push_back(fmt::format("{}={}", name, *number));
  return variables;
}

// GitLab names the jobs of parallel:matrix like "test: [storm, gcc]", and those of `parallel: 3` like "test 1/3".
bool is_matrix_job(const Job& job) {
  const char* name = std::getenv("CI_JOB_NAME");
  return std::string_view(job.variable) == "CI_NODE_INDEX" && name && std::string_view(name).contains(": [");
}

// Returns "--shard 1/3", or "MNEME_SIM_SHARD=1/3" if that variable has set the flag.
std::string source_of(std::string_view flag) {
  const char* variable = std::getenv("MNEME_SIM_SHARD");
  return fmt::format("{}{}", variable && variable == flag ? "MNEME_SIM_SHARD=" : "--shard ", flag);
}

// An array such as 1-19:2 begins at any number and has equal steps. From the list 1,3,4 a task cannot find out how many
// tasks come before it.
Result<Job> slurm_job(uint64_t id) {
  const uint64_t first = number_in("SLURM_ARRAY_TASK_MIN").value_or(0);
  const auto last = number_in("SLURM_ARRAY_TASK_MAX");
  const uint64_t step = std::max<uint64_t>(1, number_in("SLURM_ARRAY_TASK_STEP").value_or(1));
  const auto tasks = number_in("SLURM_ARRAY_TASK_COUNT");
  if (!last)
    return Job{
        "SLURM_ARRAY_TASK_ID", id - std::min(first, id), tasks, {"SLURM_ARRAY_TASK_MIN", "SLURM_ARRAY_TASK_COUNT"}};
  const uint64_t count = *last < first ? 0 : (*last - first) / step + 1;
  if (id < first || id > *last || (id - first) % step != 0 || tasks.value_or(count) != count)
    return fail(ErrorCode::kInvalid,
                "the numbers of this Slurm array have unequal steps; use an array such as 0-9, or give --shard I/N");
  return Job{"SLURM_ARRAY_TASK_ID",
             (id - first) / step,
             count,
             {"SLURM_ARRAY_TASK_MIN", "SLURM_ARRAY_TASK_MAX", "SLURM_ARRAY_TASK_STEP"}};
}

Result<std::optional<Job>> find_job() {
  if (const auto index = number_in("JOB_COMPLETION_INDEX"))
    return Job{"JOB_COMPLETION_INDEX", *index, number_in("JOB_COMPLETIONS"), {"JOB_COMPLETIONS"}};
  if (const auto id = number_in("SLURM_ARRAY_TASK_ID")) return TRY(slurm_job(*id));
  if (const auto index = number_in("CI_NODE_INDEX"); index && *index > 0)
    return Job{"CI_NODE_INDEX", *index - 1, number_in("CI_NODE_TOTAL"), {"CI_NODE_TOTAL"}};
  if (const auto index = number_in("BUILDKITE_PARALLEL_JOB"))
    return Job{
        "BUILDKITE_PARALLEL_JOB", *index, number_in("BUILDKITE_PARALLEL_JOB_COUNT"), {"BUILDKITE_PARALLEL_JOB_COUNT"}};
  return std::nullopt;
}

}  // namespace

Result<SeedRange> SeedPart::of(const SeedRange& seeds) const {
  // The first parts have one seed more if the seeds cannot be divided equally.
  const uint64_t each = seeds.count() / count;
  const uint64_t more = seeds.count() % count;
  const uint64_t size = each + (index < more);
  if (size == 0)
    return fail(ErrorCode::kInvalid,
                fmt::format("part {} of {} has no seeds, because there are only {}", index, count, seeds.count()));
  const uint64_t first = seeds.first + each * index + std::min(index, more);
  return SeedRange{first, first + size - 1};
}

Result<SeedPart> find_seed_part(std::string_view flag) {
  auto wrong = [&] {
    return fail(ErrorCode::kInvalid, fmt::format("--shard {}: write I/N with I from 0 to N-1, such as 0/4", flag));
  };
  std::optional<uint64_t> count;
  if (!flag.empty()) {
    const size_t slash = flag.find('/');
    if (slash == flag.npos) return wrong();
    const auto given = parse_seeds(flag.substr(slash + 1));
    if (!given || given->count() != 1 || given->first == 0) return wrong();
    count = given->first;
    if (slash > 0) {
      const auto index = parse_seeds(flag.substr(0, slash));
      if (!index || index->count() != 1 || index->first >= *count) return wrong();
      return SeedPart{index->first, *count, source_of(flag)};
    }
  }
  const std::optional<Job> job = TRY(find_job());
  if (!job) {
    if (!count) return SeedPart{};
    return fail(ErrorCode::kInvalid,
                fmt::format("--shard {}: this is not a parallel job, so the index is unknown; write I/N", flag));
  }
  if (!count) count = job->count;
  if (!count)
    return fail(ErrorCode::kInvalid,
                fmt::format("{} is {}, but the number of parallel jobs is unknown; give it with --shard /N, or run all "
                            "seeds here with --shard 0/1",
                            job->variable, job->index));
  if (job->index >= *count || job->count.value_or(*count) != *count)
    return fail(ErrorCode::kInvalid, fmt::format("{} and --shard contradict each other: job {} of {}, from 0",
                                                 job->variable, job->index, *count));
  std::vector<std::string> sources = variables_of(*job);
  if (!flag.empty()) sources.push_back(source_of(flag));
  return SeedPart{job->index, *count, fmt::format("{}", fmt::join(sources, " and ")),
                  flag.empty() && is_matrix_job(*job)};
}

}  // namespace mneme::cmd
