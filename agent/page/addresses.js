// SPDX-License-Identifier: Apache-2.0
// Shows each node's addresses: a grid of 8 by 8 squares for each block of 64 addresses.
import { count, countPods, number, setText, shorten } from "./format.js";

// In a larger cluster, only the nodes with the most pods are shown.
const NODES_MAX = 42;
const FEW = 8;
const PITCH = 9; // the width of a block, with its gap
const ALL = d3.range(64);

function squares(blocks, offsetsOf) {
  return blocks.flatMap((block, k) => offsetsOf(block).map(offset =>
    `M${k * PITCH + offset % 8} ${(offset >> 3) + 0.5}h.82`)).join("");
}

function drawBlocks(node) {
  // For a node with many blocks, the agent sends only the fullest ones.
  const { blocks } = node, hidden = node.n_blocks - blocks.length;
  const label = `${node.name}: ${countPods(node.pods)} in ${count(node.n_blocks, "block")}`;
  const layers = Object.entries({
    free: block => block.used ? ALL : [],
    unreported: block => block.used ? [] : ALL,
    quarantined: block => block.quarantined,
    used: block => block.used ?? [],
  });
  const item = d3.select(this).attr("class", node.blamed ? "bad" : null)
    .attr("title", [label, ...blocks.map(block =>
      block.prefix + (block.used ? "" : ": its use is not known here"))].join("\n"));
  item.select("svg").attr("role", "img").attr("aria-label", label)
    .attr("viewBox", `0 0 ${Math.max(blocks.length, 1) * PITCH - 1} 8`)
    .selectAll("path").data(layers).join("path")
    .attr("class", ([kind]) => kind).attr("d", ([, offsetsOf]) => squares(blocks, offsetsOf));
  item.select("span").text(shorten(node.name) + (hidden ? ` +${hidden}` : ""));
}

export function showAddresses({ nodes, range, blocks_total, blocks_free }) {
  const shown = nodes.length <= NODES_MAX ? nodes
    : d3.sort(nodes.filter(node => !node.abridged), node => -node.pods).slice(0, NODES_MAX);
  setText("#range", `${range}: ${number(blocks_free)} of ${count(blocks_total, "block")} are free` +
                    (shown.length < nodes.length ? `; ${shown.length} fullest nodes shown` : ""));
  d3.select("#blocks").classed("few", nodes.length <= FEW).selectAll("li").data(shown)
    .join(enter => enter.append("li").call(item => item.append("svg"))
      .call(item => item.append("span").attr("aria-hidden", true)))
    .each(drawBlocks);
}
