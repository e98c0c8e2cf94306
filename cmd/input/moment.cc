#include "cmd/input/moment.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <fstream>
#include <optional>

#include "cmd/input/values.h"
#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

// Returns the value of TZ if this system lacks that zone, because the C library then silently uses UTC. Otherwise
// returns an empty view.
std::string_view unknown_zone() {
  const char* variable = std::getenv("TZ");
  std::string_view zone = variable != nullptr ? variable : "";
  if (zone.starts_with(':')) zone.remove_prefix(1);
  if (zone.empty() || zone == "UTC" || zone == "GMT" || zone == "Etc/UTC") return {};
  // A rule such as CET-1CEST,M3.5.0,M10.5.0/3 or <+03>-3 needs no file.
  const size_t offset_at = zone.starts_with('<') ? zone.find('>') + 1 : zone.find_first_of("+-0123456789");
  if (offset_at >= 3 && offset_at < zone.size() && !zone.substr(0, offset_at).contains('/') &&
      zone.find_first_of("0123456789", offset_at) <= offset_at + 1)
    return {};
  const char* folder = std::getenv("TZDIR");
  std::ifstream file(
      zone.starts_with('/')
          ? std::string(zone)
          : fmt::format("{}/{}", folder != nullptr && *folder != '\0' ? folder : "/usr/share/zoneinfo", zone));
  std::string magic(4, '\0');
  return file.read(magic.data(), std::ssize(magic)) && magic == "TZif" ? std::string_view() : zone;
}

// Reads the parts of a time from left to right. A function that fails consumes no input.
class MomentReader {
 public:
  explicit MomentReader(std::string text) : rest_(std::move(text)) {}

  std::optional<int64_t> read(std::time_t now) {
    std::tm date{}, time{}, zone{};
    const bool has_date = take(date, "%F");
    if (has_date) (void)take("t");
    const bool has_time = take(time, "%T") || take(time, "%R");
    const int64_t ms = has_time ? take_fraction() : 0;
    const bool is_utc = take("utc") || take("gmt") || take("z");
    if (take(zone, "%z") || is_utc) offset_ = zone.tm_gmtoff;
    if (!without_blanks(rest_).empty() || !(has_date || has_time)) return std::nullopt;
    if (has_date && !exists(date)) return std::nullopt;
    if (!has_date) date = date_of(now);
    if (!has_date && seconds_of(date, time) > now) --date.tm_mday;
    return 1000 * seconds_of(date, time) + ms;
  }
  bool is_local() const { return !offset_; }  // Valid after read().

 private:
  bool take(std::string_view word) {
    const std::string_view text = without_blanks(rest_);
    if (!text.starts_with(word)) return false;
    rest_ = std::string(text.substr(word.size()));
    return true;
  }

  bool take(std::tm& into, const char* format) {
    std::tm fields{};
    const char* end = ::strptime(rest_.c_str(), format, &fields);
    if (end == nullptr) return false;
    into = fields;
    rest_.erase(0, static_cast<size_t>(end - rest_.c_str()));
    return true;
  }

  int64_t take_fraction() {
    if (!take(".") && !take(",")) return 0;
    int64_t ms = 0;
    for (int64_t unit = 100; !rest_.empty() && is_digit(rest_.front()); unit /= 10) {
      ms += unit * (rest_.front() - '0');
      rest_.erase(0, 1);
    }
    return ms;
  }

  static bool exists(std::tm date) {
    const int day = date.tm_mday;
    return ::timegm(&date) >= 0 && date.tm_mday == day;
  }

  std::tm date_of(std::time_t time) const {
    std::tm date{};
    time += offset_.value_or(0);
    (offset_ ? ::gmtime_r : ::localtime_r)(&time, &date);
    return date;
  }

  // A local time that occurs twice means the earlier one, because a backup from before that is from before both.
  int64_t seconds_of(const std::tm& date, std::tm time) const {
    time.tm_year = date.tm_year;
    time.tm_mon = date.tm_mon;
    time.tm_mday = date.tm_mday;
    if (offset_) return ::timegm(&time) - *offset_;
    time.tm_isdst = -1;
    const std::time_t seconds = std::mktime(&time);
    return date_of(seconds - 3600).tm_hour == time.tm_hour ? seconds - 3600 : seconds;
  }

  std::string rest_;               // in lower case
  std::optional<int64_t> offset_;  // Seconds east of UTC, or nullopt for local time.
};

// Parses the forms that do not depend on a time zone: "now", "10m ago" and "@SECONDS".
std::optional<int64_t> milliseconds_of_moment(const std::string& text, WallTime now) {
  constexpr int64_t kNsPerMs = 1'000'000;
  if (text == "now") return now.ms;
  if (text.ends_with("ago"))
    if (const auto ago = parse_duration(text.substr(0, text.size() - 3))) return now.ms - *ago / kNsPerMs;
  if (text.starts_with('@') && is_digit(text.back()))
    if (const auto since_epoch = parse_duration(text.substr(1) + "s")) return *since_epoch / kNsPerMs;
  return std::nullopt;
}

}  // namespace

Result<WallTime> parse_moment(std::string_view text, WallTime now) {
  constexpr size_t kLongestMoment = 80;
  std::string lower(without_blanks(text));
  std::ranges::transform(lower, lower.begin(), to_lower);
  if (lower.size() <= kLongestMoment) {
    std::optional<int64_t> ms = milliseconds_of_moment(lower, now);
    if (MomentReader reader(lower); !ms) {
      ms = reader.read(now.ms / 1000);
      if (ms && reader.is_local() && !unknown_zone().empty())
        return fail(ErrorCode::kInvalid,
                    fmt::format("TZ names the zone '{}', which this system lacks; correct it, install tzdata, or add "
                                "the offset, as in '14:05 +01:00'",
                                printable(unknown_zone(), kLongestMoment)));
    }
    if (ms && *ms >= 0) return WallTime{*ms};
  }
  return fail(ErrorCode::kInvalid,
              fmt::format("'{}' is not a time; write it like 14:05, '10m ago' or '2027-01-03 14:05 +01:00'",
                          printable(text, kLongestMoment)));
}

}  // namespace mneme::cmd
