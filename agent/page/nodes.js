// SPDX-License-Identifier: Apache-2.0
// Shows the table of nodes, with the least healthy ones first.
import { setParts, setText, shorten, words } from "./format.js";

const ROWS_MAX = 200;

const lossOf = node => d3.max(node.paths.values(), path => path.loss);

function cellsOf(node, status) {
  const state = node.away ? node.liveness
    : node.blamed ? "has a fault" : node.silent ? "no answer"
    : node.relay ? `relayed by ${shorten(node.relay, 26)}` : "alive";
  const loss = lossOf(node), version = node.agent_version;
  return [
    [shorten(node.name, 26) + (node.name === status.leader ? " (leader)" : "")],
    [state, node.blamed ? "bad" : node.silent ? "warn" : null],
    [node.underlay],
    [String(node.pods)],
    [loss ? `up to ${loss}%` : loss === 0 && "0%", loss ? "warn" : null],
    // If the version is missing, the agent does not know the node's encryption setting either.
    [node.name === status.name ? status.encryption.rule : version && node.encrypt],
    [version, version && version !== status.agent_version ? "warn" : null],
  ].map(([text, tone]) => ["td", text || "–", tone]);
}

// In a large cluster, the agent omits the details of most nodes. These `abridged` nodes are listed
// only if they have a fault or do not answer.
export function showNodes({ nodes }, status) {
  const known = nodes.filter(node => !node.abridged || node.blamed || node.silent);
  const shown = d3.sort(known, node => -2 * node.blamed - node.silent, node => -(lossOf(node) ?? 0))
    .slice(0, ROWS_MAX);
  setText("#pods-heading", words.pod === "pod" ? "Pods" : "Containers");
  setText("#nodes-of", shown.length < nodes.length
    ? `${shown.length} shown; weftctl status --all lists them all` : "worst first");
  d3.select("#nodes").selectAll("tr").data(shown).join("tr").attr("title", node => node.name)
    .each(function (node) {
      setParts(this, cellsOf(node, status));
    });
}
