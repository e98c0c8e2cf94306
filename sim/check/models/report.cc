#include "sim/check/models/report.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/printable.h"
#include "sim/check/report_parts.h"

namespace mneme::check {
namespace {

// "line 7, 0.120 s .. 0.135 s"
std::string whereabouts(const ModelOperation& op) {
  const std::string span = span_of({.call = op.call, .ret = op.ret, .call_ns = op.call_ns, .return_ns = op.return_ns});
  return op.line == 0 ? span : fmt::format("line {}, {}", op.line, span);
}

std::string call_with_client(const ModelOperation& op) { return fmt::format("c{} {}", op.client, describe_call(op)); }

// Transactions are boxes below each other, so long texts wrap. The last edge goes back up on the left.
constexpr std::string_view kCycleStyle = R"css(
.cycle{--edge:#d1434f;position:relative;max-width:44rem;margin:8px 14px 16px;padding-left:28px;font-size:13px;
line-height:19px;overflow-wrap:anywhere}
.cycle::before{content:"";position:absolute;box-sizing:border-box;inset:16px auto 0 0;width:22px;
border:2px solid var(--edge);border-right:0;border-radius:10px 0 0 10px}
.cycle::after,.cycle .edge::after{content:"";position:absolute;border:6px solid transparent}
.cycle::after{top:11px;left:18px;border-left:10px solid var(--edge)}
.cycle .txn{padding:7px 10px 7px 38px;border:1px solid #8888;border-radius:8px;background:#8881;text-indent:-28px}
.cycle b{display:inline-block;min-width:28px;text-indent:0}
.cycle .edge{position:relative;padding:12px 0 14px 60px;text-indent:-28px}.cycle .edge b{color:var(--edge)}
.cycle .edge::before{content:"";position:absolute;box-sizing:border-box;inset:0 auto 8px -6px;width:26px;
border-right:2px solid var(--edge)}
.cycle .edge::after{left:13px;bottom:-6px;border-top:10px solid var(--edge)}
.cycle .edge:last-child::before{bottom:0;border-bottom:2px solid var(--edge);border-radius:0 0 10px}
.cycle .edge:last-child::after{display:none}
)css";

constexpr std::string_view kSpansStyle = R"css(
.spans{padding:4px 14px 14px;border:1px solid var(--line);border-radius:8px;font-size:13px;overflow-wrap:anywhere}
.spans p{margin:10px 0 3px;color:inherit}.spans small{margin-left:1em;color:var(--dim)}
.spans div{height:10px;border:1px solid var(--coreedge);border-radius:4px;background:var(--core)}
.spans .maybe{border-style:dashed;background:var(--maybe)}
)css";

// One bar for each witness, from its call to its return.
std::string witness_spans(const ModelHistory& history, const ModelVerdict& verdict) {
  std::vector<Position> events;
  for (const Witness& witness : verdict.witnesses) {
    events.insert(events.end(), {history[witness.id].call, history[witness.id].ret});
  }
  std::ranges::sort(events);
  events.erase(std::ranges::unique(events).begin(), events.end());
  const auto percent = [&](Position at) {
    return 100 * (std::ranges::lower_bound(events, at) - events.begin()) / (std::ssize(events) - 1);
  };
  std::string out = fmt::format(
      "<style>{}</style>\n<p>From call to return, left to right in the order of events</p>\n<div class=spans>\n",
      kSpansStyle);
  for (size_t i = 0; i < verdict.witnesses.size(); ++i) {
    const ModelOperation& op = history[verdict.witnesses[i].id];
    const std::string label = verdict.has_cycle()
                                  ? fmt::format("<b>T{}</b>", i + 1)
                                  : fmt::format("{} &rarr; {} &ensp;<b>{}</b>", escape(call_with_client(op)),
                                                escape(describe_reply(op)), escape(verdict.witnesses[i].note));
    out += fmt::format("<p>{}<small>{}</small></p><div{} style=\"margin:0 {}% 0 {}%\"></div>\n", label, whereabouts(op),
                       op.ok() ? "" : " class=maybe", 100 - percent(op.ret), percent(op.call));
  }
  return out + "</div>\n";
}

std::string_view verdict_word(const ModelVerdict& verdict) {
  if (verdict.validity == Validity::kValid) return "valid";
  return verdict.validity == Validity::kViolation ? "violation" : "inconclusive";
}

std::string first_line(const ModelHistory& history, const BuiltInModel& model, const ModelVerdict& verdict) {
  return fmt::format("{}: {}, {}; {}, {} of unknown outcome", verdict_word(verdict), model.name, model.consistency,
                     counted(history.operations.size(), "operation"),
                     std::ranges::count(history.operations, Outcome::kUnknown, &ModelOperation::outcome));
}

}  // namespace

std::string headline(const ModelVerdict& verdict) {
  std::string subject = verdict.anomaly;
  if (!verdict.key.empty()) subject += (subject.empty() ? "key " : ", key ") + printable(verdict.key);
  return subject.empty() ? verdict.summary : subject + ": " + verdict.summary;
}

std::string witness_lines(const ModelHistory& history, const ModelVerdict& verdict) {
  size_t widest = 0;
  for (const Witness& witness : verdict.witnesses) widest = std::max(widest, whereabouts(history[witness.id]).size());
  std::string out;
  for (size_t i = 0; i < verdict.witnesses.size(); ++i) {
    const Witness& witness = verdict.witnesses[i];
    const ModelOperation& op = history[witness.id];
    const std::string line =
        fmt::format("{:{}}  {} -> {}", whereabouts(op), widest, call_with_client(op), describe_reply(op));
    if (verdict.has_cycle()) {
      out += fmt::format("    T{}  {}\n      {}: {}\n", i + 1, line, witness.dependency, witness.note);
    } else {
      out += fmt::format("    {}{}{}\n", line, witness.note.empty() ? "" : "   <- ", witness.note);
    }
  }
  return out;
}

std::string account(const ModelHistory& history, const BuiltInModel& model, const ModelVerdict& verdict) {
  std::string out = first_line(history, model, verdict) + "\n";
  if (!verdict.summary.empty()) out += fmt::format("  {}\n", headline(verdict));
  return out + witness_lines(history, verdict);
}

std::string json_report(const ModelHistory& history, const BuiltInModel& model, const ModelVerdict& verdict) {
  Data::Members out = {{"verdict", verdict_word(verdict)}, {"model", model.name},
                       {"consistency", model.consistency}, {"operations", history.operations.size()},
                       {"steps", verdict.steps},           {"summary", verdict.summary}};
  if (!verdict.key.empty()) out.emplace_back("key", printable(verdict.key));
  if (verdict.validity == Validity::kValid) out.emplace_back("judged", verdict.judged);
  if (verdict.validity == Validity::kViolation) {
    std::vector<Data> witnesses;
    for (const Witness& witness : verdict.witnesses) {
      const ModelOperation& op = history[witness.id];
      witnesses.push_back(Data::map({{"operation", witness.id},
                                     {"line", op.line},
                                     {"client", op.client},
                                     {"call", describe_call(op)},
                                     {"reply", describe_reply(op)},
                                     {"note", witness.note},
                                     {"dependency", witness.dependency}}));
    }
    out.emplace_back("anomaly", verdict.anomaly);
    out.emplace_back("witnesses", Data::list(witnesses));
  }
  return Data::map(std::move(out)).json() + "\n";
}

std::string cycle_figure(std::span<const CycleLink> links) {
  std::string out =
      fmt::format("<style>{}</style>\n<figure class=cycle aria-label=\"A cycle of dependencies\">\n", kCycleStyle);
  for (size_t i = 0; i < links.size(); ++i) {
    out += fmt::format("<div class=txn><b>T{}</b>{} &rarr; {}</div>\n<div class=edge><b>{}</b>{}</div>\n", i + 1,
                       escape(links[i].call), escape(links[i].reply), escape(links[i].dependency),
                       escape(links[i].reason));
  }
  return out + "</figure>\n";
}

std::string html_page(const ModelHistory& history, const BuiltInModel& model, const ModelVerdict& verdict,
                      std::string_view title) {
  std::string out = page_head(title, first_line(history, model, verdict), verdict.validity == Validity::kValid);
  if (!verdict.summary.empty()) out += fmt::format("<h4>{}</h4>\n", escape(headline(verdict)));
  if (verdict.has_cycle()) {
    std::vector<CycleLink> links;
    for (const Witness& witness : verdict.witnesses) {
      const ModelOperation& op = history[witness.id];
      links.push_back({call_with_client(op), describe_reply(op), witness.dependency, witness.note});
    }
    out += cycle_figure(links);
  }
  if (!verdict.witnesses.empty()) out += witness_spans(history, verdict);
  return out + "</html>\n";
}

}  // namespace mneme::check
