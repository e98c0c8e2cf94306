// Draws the card of a node.
const TREND_SAMPLES = 120, LATENCY_SAMPLES = 11;
const FIRST_LATENCY_MS = 0.125;  // each further count has twice the bound

// `rates`: oldest first. All nodes share `highest`, so their curves can be compared.
function trend(rates, highest) {
  const points = rates.map((rate, i) => `${i},${98 - (94 * rate) / highest}`).join(" ");
  const width = Math.max(rates.length - 1, 1);
  return svg("svg", {class: "trend", viewBox: `0 0 ${width} 100`, preserveAspectRatio: "none", role: "img"},
             svg("title", {}, `commands per second, from 0 to ${grouped(highest)}`),
             rates.length > 1 && svg("polygon", {points: `0,100 ${points} ${width},100`}), svg("polyline", {points}));
}

function meter(label, part, whole, text, isBad = false) {
  const percent = whole ? Math.min(100, Math.ceil((100 * part) / whole)) : 0;
  return html("p", {class: isBad ? "meter bad" : "meter"}, html("small", {}, label),
              svg("svg", {}, svg("rect", {width: `${percent}%`, height: "100%"})), html("span", {}, text));
}

// `samples`: a node's latency_counts, oldest first. They fall with a restart, and an older release has none.
function latencyText(samples) {
  if (!samples.at(-1)) return null;
  const counts = samples.at(-1).map((count, i) => count - (samples[0]?.[i] ?? 0));
  const total = sumOf(counts, Number);
  if (!total || counts.some((count) => count < 0)) return "latency: no recent commands";
  const bound = (share) =>
    FIRST_LATENCY_MS * 2 ** counts.findIndex((_, i) => sumOf(counts.slice(0, i + 1), Number) >= share * total);
  return `latency: p50 < ${grouped(bound(0.5))} ms, p99 < ${grouped(bound(0.99))} ms`;
}

function nodeFigures(node, rates, highest, latencies) {
  if (!node.answers) return html("p", {class: "silence"}, `silent for ${durationText(node.silent_ms / 1000)}`);
  const leads = meter("leads", node.leads, node.replicas, `${node.leads} of ${counted(node.replicas, "replica")}`);
  if (!node.vitals) return leads;
  const {commands_per_second: rate, clients, memory_bytes: memory, memory_limit_bytes: limit} = node.vitals;
  const used = node.vitals.disk_bytes, free = node.disk_free_bytes ?? null;
  return [
    html("p", {class: "spread"}, html("span", {}, html("b", {}, grouped(rate)), " commands/s"),
         html("small", {}, counted(clients, "client"))),
    trend(rates, highest),
    html("p", {title: "of this node's clients in the last ten seconds"}, html("small", {}, latencyText(latencies))),
    leads,
    meter("memory", memory, limit, sizeText(memory) + (limit ? ` of ${sizeText(limit)}` : "")),
    free !== null && meter("disk", used, used + free, `${sizeText(used)} of ${sizeText(used + free)}`, node.disk_full),
  ];
}

function nodeCard(node, rates, highest, latencies) {
  const {tone, text} = nodeState(node);
  const process = node.vitals && joined(`up ${durationText(node.vitals.uptime_s)}`, `release ${node.vitals.release}`);
  return html("article", {class: `node ${tone}`, "data-node": node.id},
              html("p", {class: "spread"}, html("b", {class: "name"}, `n${node.id}`),
                   html("small", {class: "address", title: node.address}, node.address),
                   html("b", {class: "chip"}, text)),
              nodeFigures(node, rates, highest, latencies),
              html("small", {}, joined(process, node.rack && `rack ${node.rack}`,
                                       node.behind >= VISIBLE_LAG && `${grouped(node.behind)} entries behind`)));
}
