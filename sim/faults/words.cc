#include "sim/faults/words.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>

#include "core/base/text.h"

namespace mneme::sim {

namespace {

using Type = FaultParameter::Type;

constexpr WorldTime kSecond = 1000 * kMillisecond;
constexpr WorldTime kMaxTime = 1'000'000'000 * kSecond;

// "3.287s": as many decimals as are needed.
std::string seconds_text(WorldTime ns) {
  std::string text = fmt::format("{}.{:09}", ns / kSecond, ns % kSecond);
  text.resize(text.find_last_not_of('0') + 1);
  if (text.back() == '.') text.pop_back();
  return text + "s";
}

std::optional<WorldTime> seconds_from(std::string_view text) {
  if (!text.ends_with('s')) return {};
  text.remove_suffix(1);
  const size_t point = std::min(text.find('.'), text.size());
  std::string decimals(text.substr(std::min(point + 1, text.size())));
  if (decimals.size() > 9) return {};
  decimals.resize(9, '0');
  const auto seconds = whole_number<uint64_t>(text.substr(0, point));
  const auto rest = whole_number<uint32_t>(decimals);
  if (!seconds || !rest || *seconds >= static_cast<uint64_t>(kMaxTime / kSecond)) return {};
  return static_cast<WorldTime>(*seconds) * kSecond + *rest;
}

// Names are written without blanks.
std::string one_word(std::string_view name) {
  std::string word(name);
  std::ranges::replace(word, ' ', '-');
  return word;
}

// The machine from 1 to `last` with this name, or 0.
uint32_t machine_named(std::string_view name, const MachineNames& names, uint32_t last) {
  for (uint32_t machine = 1; machine <= last; ++machine)
    if (names.of(machine) == name) return machine;
  return 0;
}

std::optional<int64_t> machines_from(std::string_view text, const MachineNames& names, uint32_t last) {
  uint64_t machines = 0;
  while (!text.empty()) {
    const size_t comma = std::min(text.find(','), text.size());
    const uint32_t machine = machine_named(text.substr(0, comma), names, last);
    if (machine == 0) return {};
    machines |= uint64_t{1} << machine;
    text.remove_prefix(std::min(comma + 1, text.size()));
  }
  return static_cast<int64_t>(machines);
}

// The reverse of text_of(). Nothing: the parameter cannot have this value.
std::optional<int64_t> value_from(std::string_view text, const FaultParameter& parameter, const FaultTargets& targets) {
  const MachineNames names = targets.machine_names();
  const uint32_t all = std::min(targets.servers + targets.clients, 63u);
  auto found = [](uint32_t machine, uint32_t before = 0) {
    return machine > before ? std::optional<int64_t>(machine - before) : std::nullopt;
  };
  switch (parameter.type) {
    case Type::kTime: return seconds_from(text);
    case Type::kServer: return found(machine_named(text, names, targets.servers));
    case Type::kMachine: return found(machine_named(text, names, all));
    case Type::kClient: return found(machine_named(text, names, all), targets.servers);
    case Type::kMachines: return machines_from(text, names, all);
    case Type::kFlag: return text == "yes" ? std::optional<int64_t>(1) : std::nullopt;
    case Type::kChoice: {
      const auto choice = whole_number<uint64_t>(text);
      return choice ? std::optional(static_cast<int64_t>(*choice)) : std::nullopt;
    }
    case Type::kName: {
      const auto name = std::ranges::find(parameter.names, text, one_word);
      return name == parameter.names.end() ? std::nullopt : std::optional<int64_t>(name - parameter.names.begin());
    }
    case Type::kNumber: {
      const auto number = whole_number<int64_t>(text);
      return number && *number >= parameter.lowest && *number <= parameter.highest ? number : std::nullopt;
    }
  }
  return {};
}

std::string words_of(const Cue& cue, const MachineNames& names) {
  std::string words = fmt::format(" after={}:", cue.what);
  for (const char c : cue.path)
    words += c > ' ' && c <= '~' && c != '%' ? std::string(1, c) : fmt::format("%{:02x}", static_cast<uint8_t>(c));
  words += fmt::format(" after_nth={}", cue.nth);
  if (cue.delay != 0) words += " after_delay=" + seconds_text(cue.delay);
  return cue.server == 0 ? words : words + " after_on=" + names.of(cue.server);
}

// Removes the parameters of the cue from the line. Nothing: the line has no cue.
Result<std::optional<Cue>> take_cue(PlanLine& line, const FaultTargets& targets) {
  constexpr std::string_view kChanges[] = {"creation", "write", "truncation", "rename", "removal", "change", "sync"};
  const auto after = line.values.extract("after");
  if (!after) return std::nullopt;
  const std::string_view text = after.mapped();
  const size_t colon = text.find(':');
  Cue cue{.what = std::string(text.substr(0, colon))};
  if (colon == text.npos || std::ranges::count(kChanges, cue.what) == 0)
    return fail(ErrorCode::kInvalid,
                fmt::format("write after=CHANGE:PATH, with one of these as the change: {}", fmt::join(kChanges, ", ")));
  for (size_t at = colon + 1; at < text.size(); ++at) {
    const bool is_escape =
        text[at] == '%' && at + 2 < text.size() && hex_value(text[at + 1]) >= 0 && hex_value(text[at + 2]) >= 0;
    cue.path += is_escape ? static_cast<char>(hex_value(text[at + 1]) * 16 + hex_value(text[at + 2])) : text[at];
    if (is_escape) at += 2;
  }
  cue.path = without_numbers(cue.path);
  cue.nth = static_cast<uint32_t>(TRY(line.take("after_nth", 1, 1, UINT32_MAX)));
  if (const auto given = line.values.extract("after_delay")) {
    const std::optional<WorldTime> delay = seconds_from(given.mapped());
    if (!delay) return fail(ErrorCode::kInvalid, "after_delay must be seconds, such as 0.5s");
    cue.delay = *delay;
  }
  if (const auto given = line.values.extract("after_on")) {
    cue.server = machine_named(given.mapped(), targets.machine_names(), targets.servers);
    if (cue.server == 0) return fail(ErrorCode::kInvalid, "after_on must be the name of a server");
  }
  return cue;
}

}  // namespace

Result<int64_t> PlanLine::take(std::string_view name, int64_t missing, int64_t lowest, int64_t highest) {
  const auto value = values.find(name);
  if (value == values.end()) return missing;
  const auto number = whole_number<int64_t>(value->second);
  if (!number || *number < lowest || *number > highest)
    return fail(ErrorCode::kInvalid,
                fmt::format("{} must be a whole number from {} to {}, not '{}'", name, lowest, highest, value->second));
  values.erase(value);
  return *number;
}

Result<PlanLine> parse_words(std::string_view line) {
  PlanLine result;
  for (size_t end; !line.empty(); line.remove_prefix(std::min(end + 1, line.size()))) {
    end = std::min(line.find(' '), line.size());
    const std::string_view word = line.substr(0, end);
    if (word.empty()) continue;
    const size_t equals = word.find('=');
    if (equals == word.npos)
      result.words.push_back(word);
    else if (!result.values.emplace(word.substr(0, equals), word.substr(equals + 1)).second)
      return fail(ErrorCode::kInvalid, fmt::format("'{}' is there twice", word.substr(0, equals)));
  }
  if (result.words.empty()) return fail(ErrorCode::kInvalid, "a line of a plan is empty");
  return result;
}

Result<PlanLine> parse_line(std::string_view line) {
  PlanLine result = TRY(parse_words(line));
  const std::optional<WorldTime> at = seconds_from(result.words[0]);
  if (!at)
    return fail(ErrorCode::kInvalid, fmt::format("'{}' is not a time; write seconds, such as 3.5s", result.words[0]));
  if (result.words.size() == 1) return fail(ErrorCode::kInvalid, "a line of a plan has only a time");
  result.at = *at;
  result.words.erase(result.words.begin());
  return result;
}

std::string time_text(WorldTime at) { return fmt::format("{:>3}.{:09}s", at / kSecond, at % kSecond); }

std::string text_of(const FaultParameter& parameter, const MachineNames& names) {
  const auto machine = static_cast<uint32_t>(parameter.value);
  switch (parameter.type) {
    case Type::kTime: return seconds_text(parameter.value);
    case Type::kServer:
    case Type::kMachine: return names.of(machine);
    case Type::kClient: return names.of(names.servers + machine);
    case Type::kMachines: return names.of_set(static_cast<uint64_t>(parameter.value));
    case Type::kFlag: return "yes";
    case Type::kName: return one_word(parameter.names[static_cast<size_t>(parameter.value)]);
    case Type::kChoice: return std::to_string(static_cast<uint64_t>(parameter.value));
    case Type::kNumber: break;
  }
  return std::to_string(parameter.value);
}

std::vector<FaultParameter> parameters_of(const Fault& fault) {
  std::vector<FaultParameter> all;
  FaultParameters collect([&](FaultParameter& parameter) { all.push_back(parameter); });
  const_cast<Fault&>(fault).parameters(collect);  // collecting changes nothing
  return all;
}

void set_parameter(Fault& fault, std::string_view name, int64_t value) {
  FaultParameters set([&](FaultParameter& parameter) {
    if (parameter.name == name) parameter.value = value;
  });
  fault.parameters(set);
}

std::string words_of(const Fault& fault, WorldTime at) {
  std::string words = fmt::format("{} {} id={}", time_text(at), fault.kind->count.name, fault.item);
  for (const FaultParameter& parameter : parameters_of(fault))
    if (parameter.value != 0 || parameter.type == Type::kName)
      words += fmt::format(" {}={}", parameter.name, text_of(parameter, fault.names));
  return fault.cue ? words + words_of(*fault.cue, fault.names) : words;
}

Result<std::shared_ptr<Fault>> fault_from(std::string_view line, std::span<const FaultKind> kinds,
                                          const FaultTargets& targets) {
  PlanLine parsed = TRY(parse_line(line));
  std::vector<std::string_view> known;
  for (const FaultKind& kind : kinds) known.push_back(kind.count.name);
  const auto kind = std::ranges::find(known, parsed.words[0]);
  if (kind == known.end() || parsed.words.size() > 1)
    return fail(ErrorCode::kInvalid, fmt::format("there is no fault '{}'{}", fmt::join(parsed.words, " "),
                                                 suggestion(parsed.words[0], known)));
  const std::shared_ptr<Fault> fault = kinds[static_cast<size_t>(kind - known.begin())].make();
  fault->kind = &kinds[static_cast<size_t>(kind - known.begin())];
  fault->names = targets.machine_names();
  fault->at = parsed.at;
  fault->item = static_cast<uint64_t>(
      TRY(parsed.take("id", static_cast<int64_t>(fault->kind->number * 1000), 0, int64_t{1} << 32)));
  fault->cue = TRY(take_cue(parsed, targets));

  std::string wrong;
  std::vector<std::string_view> names{"id"};
  FaultParameters read([&](FaultParameter& parameter) {
    names.push_back(parameter.name);
    const auto given = parsed.values.find(parameter.name);
    if (given == parsed.values.end()) {
      // Machines have no number 0.
      if ((parameter.type == Type::kServer || parameter.type == Type::kMachine || parameter.type == Type::kClient) &&
          parameter.value == 0)
        wrong = fmt::format("{} needs {}=", *kind, parameter.name);
      return;
    }
    const std::optional<int64_t> value = value_from(given->second, parameter, targets);
    if (value)
      parameter.value = *value;
    else
      wrong = fmt::format("{} cannot have {}={}", *kind, parameter.name, given->second);
    parsed.values.erase(given);
  });
  fault->parameters(read);
  if (!wrong.empty()) return fail(ErrorCode::kInvalid, wrong);
  if (!parsed.values.empty()) {
    const std::string_view name = parsed.values.begin()->first;
    return fail(ErrorCode::kInvalid, fmt::format("{} has no parameter '{}'{}", *kind, name, suggestion(name, names)));
  }
  return fault;
}

}  // namespace mneme::sim
