// SPDX-License-Identifier: Apache-2.0
// The entry point of the status page. It polls the agent every 2 s, and passes the results to the
// modules that draw each section. To prevent script injection, strings from the agent and its peers
// are inserted only with d3's text(), never as HTML.
import { showAddresses } from "./addresses.js";
import { hasOpenGroup, showMatrix } from "./matrix.js";
import { readCluster } from "./cluster.js";
import { showAccess } from "./access.js";
import { putApplicationsFirst, showPublished, showWorkloads } from "./containers.js";
import { showEvents } from "./events.js";
import { showMap } from "./map.js";
import { fetchFlows } from "./recording.js";
import { showNodes } from "./nodes.js";
import { showTrace } from "./trace.js";
import { showVerdict } from "./verdict.js";
import { clock, setText, words } from "./format.js";

const POLL_MS = 2000;
const TIMEOUT_MS = 5000;
const BUSY_RETRIES = 3;
// How often to reload the nodes and events while the status is unchanged.
const DETAILS_MS = 10000;
// The minimum reload interval grows with the cluster, by this much for each node.
const DETAILS_MS_PER_NODE = 10;
const MAP_SHARE = 10;

const last = { status: "", cluster: null, detailsAt: -Infinity, answeredAt: 0, stale: true };

// Fetches a JSON document. The browser revalidates its cached copy with the ETag, so an unchanged
// document is not transferred again.
async function ask(path, retries = BUSY_RETRIES) {
  const answer = await fetch(path, { cache: "no-cache", signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (answer.status === 429 && retries > 0) {
    await new Promise(resume => setTimeout(resume, 1000));
    return ask(path, retries - 1);
  }
  if (!answer.ok)
    throw new Error((await answer.text()).trim());
  return answer.json();
}

// Fetches the paginated list of nodes. Returns null if the list changed between pages, because the
// nodes refer to each other by index. Until the user zooms in on a group of nodes, we fetch the
// abridged outline.json, which in a large cluster is a fifth of the size.
async function askNodes() {
  const path = hasOpenGroup() ? "nodes.json" : "outline.json", all = await ask(path);
  while (all.nodes.length < all.count) {
    const part = await ask(`${path}?from=${all.nodes.length}`);
    if (part.rows !== all.rows || part.nodes.length === 0)
      return null;
    all.nodes.push(...part.nodes);
  }
  return all;
}

function detailsAreDue() {
  if (hasOpenGroup() && last.cluster.outline)
    return true;
  const age = performance.now() - last.detailsAt;
  return age >= (last.cluster?.nodes.length ?? 0) * DETAILS_MS_PER_NODE &&
    (last.stale || age >= DETAILS_MS);
}

async function refreshDetails(status) {
  const [nodes, events] = await Promise.all([askNodes(), ask("events.json")])
    .finally(() => last.detailsAt = performance.now());
  if (!nodes)
    return;
  Object.assign(last, { cluster: readCluster(nodes, status), stale: false });
  showMatrix(last.cluster);
  showAddresses(last.cluster);
  showNodes(last.cluster, status);
  showEvents(events.events, status);
  const access = status.n_access ? await ask("access.json") : {};
  showAccess(access);
  showPublished(access);
  showWorkloads(await ask("containers.json"));
}

// Fetching flows puts load on every node, so the slower it is, the longer the pause after it.
async function refreshMap() {
  const begun = performance.now();
  last.mapDueAt = Infinity;
  await fetchFlows(ask).then(showMap, error => setText("#flows-of", error.message));
  last.mapDueAt = begun + Math.max(DETAILS_MS, MAP_SHARE * (performance.now() - begun));
}

async function refresh() {
  const status = await ask("status.json"), text = JSON.stringify(status);
  const changed = text !== last.status;
  last.stale ||= changed;
  const due = detailsAreDue();
  words.pod = status.names ? "container" : "pod";
  putApplicationsFirst(status.health !== "broken" && !status.verdict.next && !status.faults.length);
  // Show a new status immediately: fetching a large cluster's nodes takes seconds, and may fail.
  if (changed)
    showVerdict(status, last.cluster ?? readCluster({ nodes: [] }, status));
  d3.select("#flows-part").attr("hidden", status.flows ? null : "");
  d3.select("#flows-off").attr("hidden", status.flows ? "" : null);
  if (status.flows && performance.now() >= (last.mapDueAt ?? 0))
    refreshMap();
  if (due)
    await refreshDetails(status);
  if ((changed || due) && last.cluster) {
    showVerdict(status, last.cluster);
    showTrace(status, last.cluster);
  }
  Object.assign(last, { status: text, answeredAt: Date.now() / 1000 });
  setText("#where",
          `${status.cluster_name} · seen from ${status.name} at ${clock(last.answeredAt)}`);
}

function showLoss(error) {
  const silent = error.name === "TimeoutError" || error.message.match(/fetch|load failed/i);
  const what = silent ? "The agent does not answer. Check weftd, and your port-forward or tunnel."
                      : `This page cannot be updated: ${error.message}.`;
  setText("#lost",
          what + (last.answeredAt ? ` Showing data from ${clock(last.answeredAt)}.` : ""));
  document.title = "No answer · Weft";
  last.status = "";
}

// Polling pauses while the tab is hidden, so that the agent stops querying the other nodes.
async function poll() {
  try {
    if (!document.hidden) {
      await refresh();
      setText("#lost", "");
    }
  } catch (error) {
    showLoss(error);
  }
  setTimeout(poll, POLL_MS);
}

poll();
