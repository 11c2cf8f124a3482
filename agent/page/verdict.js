// SPDX-License-Identifier: Apache-2.0
// Shows the top of the status page: a one-sentence summary of the cluster's health (the "verdict"),
// three key figures, and the faults with advice on fixing them.
import { countOf, isFault } from "./cluster.js";
import { clock, count, countPods, list, millis, number, setText, setParts } from "./format.js";

const capital = text => text.replace(/^./, letter => letter.toUpperCase());

// Builds the headline from the verdict, and capitalises it unless it begins with a node's name.
function headline(status, cluster) {
  const words = status.verdict.what.split(/([\s,;:]+)/);
  const nodes = new Map(cluster.nodes.map(node => [node.name, node]));
  if (!nodes.has(words[0]))
    words[0] = capital(words[0]);
  const culprit = words.findIndex(word => nodes.get(word)?.blamed);
  if (culprit < 0)
    return [["span", words.join(""), status.health === "broken" ? "bad" : null]];
  return [["span", words.slice(0, culprit).join("")], ["span", words[culprit], "bad"],
          ["span", words.slice(culprit + 1).join("")]];
}

const QUERY_REMARKS = {
  pending: "Querying the other nodes for their paths.",
  "too large": "The cluster is too large to query from this page: run weftctl status --all.",
  isolated: "This node is not connected to any other, so it cannot query them.",
};

function lead({ query }, { nodes }) {
  const names = some => list(some.map(node => node.name));
  const pods = some => countPods(d3.sum(some, node => node.pods));
  const blamed = nodes.filter(node => node.blamed), unheard = nodes.filter(node => !node.answered);
  return [
    `${pods(nodes)} on ${count(nodes.length, "node")}` +
      (blamed.length ? `; ${names(blamed)} ${blamed.length > 1 ? "have" : "has"} ${pods(blamed)}.`
                     : "."),
    QUERY_REMARKS[query] ?? (unheard.length ? `No answer from ${names(unheard)}.` : ""),
  ].join(" ");
}

function showFacts({ query }, { nodes, paths, times }) {
  const measured = countOf(paths), reachable = measured - paths.filter(isFault).length;
  const sampled = measured < nodes.length * (nodes.length - 1);
  const answered = nodes.filter(node => node.answered).length;
  const facts = [
    query === "done" && nodes.length &&
      [`${number(answered)} of ${number(nodes.length)}`, "nodes answer"],
    paths.length && [`${number(reachable)} of ${number(measured)}`,
                     `${sampled ? "measured " : ""}paths are healthy`],
    times.length && [millis(d3.quantileSorted(times, 0.5)), "median round trip"],
  ].filter(Boolean);
  d3.select("#facts").selectAll("div").data(facts).join("div").each(function ([figure, label]) {
    setParts(this, [["dt", label], ["dd", figure]]);
  });
}

// Formats commands, which the agent puts in single quotes, as code. An opening quote must follow
// white space or start the text, which distinguishes it from an apostrophe.
const withCommands = text => text.split(/(?:^|\s)'([^']+)'/)
  .map((part, k) => k % 2 ? ["code", part] : ["span", `${part} `]);

function faultParts({ what, effect, next, check, since_s, witness }, tone) {
  const remarks = [since_s && `since ${clock(since_s, "short")}`,
                   witness && `reported by ${witness}`, effect && `so ${effect}`];
  return [["strong", what, tone], ["span", ` ${remarks.filter(Boolean).join(", ")}`, "soft"],
          ["br", ""], ...withCommands(next), ...check ? [["br", ""], ...withCommands(check)] : []];
}

// Warnings are only counted here, because their text may have details that not every local user
// should read.
function showFaults({ name, health, verdict, faults, more_faults, n_warnings }) {
  const others = faults.filter(fault => fault.what !== verdict.what);
  const tone = health === "broken" ? "bad" : "warn";
  const rows = [
    ...verdict.next ? [faultParts(verdict, tone)] : [],
    // Omit the generic advice for a symptom, as it could contradict the cause listed above it.
    ...others.map(fault => fault.symptom && fault !== faults[0]
      ? [["strong", fault.what, "bad"]] : faultParts(fault, "bad")),
    ...more_faults ? [[["span", "There are more faults: run weftctl status --all", "soft"]]] : [],
    ...n_warnings ? [[["strong", count(n_warnings, "warning"), "warn"],
                      ["span", `: run weftctl status on ${name}`]]] : [],
  ];
  d3.select("#advice").property("hidden", rows.length === 0);
  d3.select("#faults").selectAll("li").data(rows).join("li").each(function (parts) {
    setParts(this, parts);
  });
}

export function showVerdict(status, cluster) {
  document.title = `${status.health === "broken" ? "⚠ " : ""}${status.verdict.what} · Weft`;
  setParts("#verdict", headline(status, cluster));
  setText("#lead", cluster.nodes.length ? lead(status, cluster) : "");
  setText("#version", `weftd ${status.agent_version} · read-only, and served to this host only`);
  showFacts(status, cluster);
  showFaults(status);
}
