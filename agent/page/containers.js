// SPDX-License-Identifier: Apache-2.0
// Shows the cluster's containers in a table, with one row per container and network.
import { setParts, setText, shorten } from "./format.js";

function fillRow({ network, names, address, node, down, ports }) {
  setParts(this, [
    ["td", shorten(network, 20)],
    ["td", shorten(names.join(", "), 32)],
    ["td", address],
    ["td", shorten(node, 20) + (down ? " (down)" : ""), down ? "bad" : null],
    ["td", ports || "–"],
  ]);
}

export function showContainers({ more, containers }) {
  d3.select("#containers-part").attr("hidden", containers.length ? null : "");
  setText("#containers-of", more
    ? `${containers.length} shown; weftctl names lists them all` : "by network");
  d3.select("#containers").selectAll("tr").data(containers).join("tr")
    .attr("title", container => container.names.join(", ")).each(fillRow);
}
