// SPDX-License-Identifier: Apache-2.0
// Shows a card for each application, which is a Compose project, a namespace or a network, and for
// each set of published ports.
import { count, countPods, list, setParts, setText, shorten } from "./format.js";

// With more workloads than this, the cards show only their names.
const CROWDED = 48;

const nodesOf = ({ nodes }) => nodes.length > 3 ? "several nodes"
  : list(nodes.map(node => shorten(node)));

function placeOf(workload) {
  const { n, down } = workload;
  return nodesOf(workload) + (down === n ? ", down" : down ? `, ${down} down` : "");
}

function fillWorkload(workload) {
  const { name, n, down, address, ports } = workload;
  this.title = `${name} on ${placeOf(workload)}` + (n === 1 ? `, at ${address}` : "");
  setParts(this, [["b", name, down ? "bad" : null], ["span", n > 1 ? ` ×${n}` : "", "soft"],
                  ["code", ports], ["small", placeOf(workload), down ? "bad" : "soft"]]);
}

function fillApplication(workloads) {
  const card = d3.select(this);
  setParts(card.select(".title").node(), [["h3", workloads[0].application],
                                          ["span", countPods(d3.sum(workloads, ({ n }) => n))]]);
  card.select("ul").selectAll("li").data(workloads).join("li").each(fillWorkload);
}

export function showWorkloads({ more, workloads }) {
  const applications = d3.rollups(workloads, some => some, ({ application }) => application)
    .sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true })).map(([, some]) => some);
  setText("#workloads-of", more ? `the first ${workloads.length} workloads`
    : workloads.length ? countPods(d3.sum(workloads, ({ n }) => n)) : "nothing runs on Weft yet");
  d3.select("#workloads").classed("crowded", workloads.length > CROWDED).selectAll("li.card")
    .data(applications)
    .join(enter => enter.append("li").attr("class", "card")
      .call(card => card.append("div").attr("class", "title")).call(card => card.append("ul")))
    .each(fillApplication);
}

function fillPublication({ ports, route, targets, why }) {
  setParts(this, [["b", `${route.through || "no node"}: ${ports.replaceAll(",", ", ")}`,
                   route.through ? null : "bad"],
                  ["small", why || `→ ${targets}`, why ? "bad" : "soft"]]);
}

export function showPublished({ publications = [] }) {
  d3.select("#published-part").attr("hidden", publications.length ? null : "");
  d3.select("#published").selectAll("li").data(publications).join("li").attr("class", "card")
    .each(fillPublication);
}

// Moves the applications before the network or after it. A move would take away the keyboard's
// focus, so it happens only if the order changes.
export function putApplicationsFirst(isFirst) {
  const part = document.querySelector("#applications");
  const next = document.querySelector(isFirst ? ".column" : "footer");
  if (part.nextElementSibling !== next)
    next.before(part);
}
