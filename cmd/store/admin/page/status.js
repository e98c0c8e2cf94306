// Asks the node for an overview every second, and keeps the page up to date.
const PAUSE_MS = 1000, TIMEOUT_MS = 6000, KEPT_CHANGES = 200;

const state = {
  cluster: null,     // from the last overview
  receivedAt: null,  // of that overview
  failure: null,     // a verdict, if the last request has failed
  chosen: null,      // the group that the user has selected
  rates: new Map(),  // commands per second by node, oldest first
  changes: [],       // newest first
  latencies: new Map(),  // the last latency_counts by node, oldest first
};

// Without a choice, the shard that most deserves a look.
function selectedShard() {
  const {shards, dataShards} = state.cluster;
  return shards.find((shard) => shard.group === state.chosen) ?? dataShards.find((shard) => !shard.leader) ??
         shards.find((shard) => shard.pending) ?? shards.find((shard) => shard.behind >= VISIBLE_LAG) ?? dataShards[0];
}

function problem({text, others}) {
  return html("li", {}, text.split(/`(mneme [a-z0-9 -]+)`/).map((part, i) => (i % 2 ? html("code", {}, part) : part)),
              others.length > 0 && html("small", {}, ` (also ${shardList(others)})`));
}

function backupText({last_backup_ms: backupMs, nodeById, seen_from: own}) {
  const nowMs = nodeById.get(own)?.vitals?.time_ms ?? Date.now();
  return backupMs ? `last backup ${durationText(Math.max(0, nowMs - backupMs) / 1000)} ago` : "no backup";
}

function factsOf(cluster) {
  return joined(counted(cluster.nodes.length, "node"), counted(cluster.dataShards.length, "shard"),
                `${counted(cluster.copies, "replica")} of each`,
                cluster.dataShards.every((shard) => shard.leader) &&
                    `${sizeText(sumOf(cluster.dataShards, (shard) => shard.bytes))} of data`,
                backupText(cluster),
                `cluster ${cluster.cluster}, version ${cluster.cluster_version}`,
                cluster.estimated && "the lag and problems of other nodes are unknown here; open their own pages");
}

function drawHeader() {
  const {cluster, failure, receivedAt} = state;
  const {tone, badge, text} = failure ?? verdictOf(cluster);
  document.title = `${badge} · Mneme ${location.host}`;
  $("#badge").className = tone;
  show("#badge", badge);
  show("#verdict", text);
  if (!cluster) return;
  $("#source").className = failure ? "bad" : "good";
  show("#source", failure ? `outdated: the state of ${clockText(receivedAt)}; still trying`
                          : joined(cluster.ready ? `live from n${cluster.seen_from}` : "live", clockText(receivedAt)));
  show("#facts", cluster.ready ? factsOf(cluster) : cluster.obstacle);
}

function draw() {
  const {cluster, failure, rates, latencies, changes} = state;
  if (cluster || failure) drawHeader();
  if (!cluster) return;
  $("main").classList.toggle("outdated", failure !== null);
  $("#problems").className = verdictOf(cluster).tone;
  show("#problems", problemsOf(cluster).map(problem));
  const highest = Math.max(1, ...[...rates.values()].map((list) => Math.max(...list)));
  show("#nodes", cluster.nodes.map((node) => nodeCard(node, rates.get(node.id), highest, latencies.get(node.id))));
  $("#panes").hidden = !cluster.ready;
  if (!cluster.ready) return;
  const selected = selectedShard();
  show("#matrix", matrix(cluster, selected.group, $("#matrix").clientWidth));
  show("#details", shardDetails(selected));
  show("#movements ul", cluster.shards.filter((shard) => shard.pending).map(movement));
  show("#changes ol", changes.map(({at, tone = "", text}) =>
      html("li", {class: tone}, html("time", {}, clockText(at)), html("span", {}, text))));
}

function take(overview) {
  const cluster = clusterOf(overview);
  const at = new Date();
  const news = changesBetween(state.cluster, cluster).map((change) => ({...change, at}));
  const ratesOf = (node) => [...(state.rates.get(node.id) ?? []), node.vitals?.commands_per_second ?? 0];
  const latenciesOf = (node) => [...(state.latencies.get(node.id) ?? []), node.vitals?.latency_counts];
  Object.assign(state, {
    cluster, receivedAt: at, failure: null,
    changes: [...news.reverse(), ...state.changes].slice(0, KEPT_CHANGES),
    rates: new Map(cluster.nodes.map((node) => [node.id, ratesOf(node).slice(-TREND_SAMPLES)])),
    latencies: new Map(cluster.nodes.map((node) => [node.id, latenciesOf(node).slice(-LATENCY_SAMPLES)])),
  });
}

async function refresh() {
  const overview = await fetch("status.json", {signal: AbortSignal.timeout(TIMEOUT_MS)})
      .then((response) => (response.ok ? response.json() : null))
      .catch(() => null);
  setTimeout(refresh, PAUSE_MS);
  if (overview) take(overview);
  else state.failure = {tone: "bad", badge: "NO ANSWER", text: "This page's node does not answer; try another node's"};
  draw();
}

function choose(group) {
  state.chosen = group;
  draw();
}

addEventListener("resize", draw);
addEventListener("click", ({target}) => {
  const shard = target.closest("[data-group]");
  if (shard) choose(Number(shard.dataset.group));
});
addEventListener("keydown", ({key}) => {
  const direction = {ArrowLeft: -1, ArrowRight: 1}[key];
  if (!direction || !state.cluster?.ready) return;
  const {shards} = state.cluster;
  choose(shards.at((shards.indexOf(selectedShard()) + direction) % shards.length).group);
});
refresh();
