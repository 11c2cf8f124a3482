// SPDX-License-Identifier: Apache-2.0
// Shows the table of WireGuard clients, routes and multicast groups.
import { setParts, shorten } from "./format.js";

const ofClient = ({ name, address, node, networks }) =>
  ({ kind: "client", what: `${name}, ${address}`, scopes: networks, state: `on ${node}` });

function ofRoute({ prefix, scopes, gateways, through }) {
  const dead = gateways.filter(({ down }) => down).map(({ node }) => `; ${node} is unavailable`);
  const waiting = gateways.filter(({ waits }) => waits).map(({ node }) => `; waiting for ${node}`);
  const remarks = [...dead, ...waiting].join("");
  const state = (through ? `through ${through}` : "no gateway") + remarks;
  return { kind: "route", what: prefix, scopes, state, bad: remarks !== "" };
}

const ofHost = ({ node, scopes, guests, waits }) => (
  { kind: "route", what: node, scopes: [scopes, guests].filter(Boolean).join(","),
    state: waits ? `waiting for ${node}` : "the host", bad: waits });

const ofMulticast = ({ scope, groups }) =>
  (groups.length ? groups : [{ address: "no group", listeners: 0 }]).map(group => (
    { kind: "multicast", what: group.address, scopes: scope, state: `${group.listeners} joined` }));

function fillRow({ kind, what, scopes, state, bad }) {
  setParts(this, [["td", kind], ["td", shorten(what, 44)], ["td", shorten(scopes, 32)],
                  ["td", shorten(state, 60), bad ? "bad" : null]]);
}

export function showAccess({ clients = [], routes = [], open_hosts = [], multicast = [] }) {
  const rows = [clients.map(ofClient), routes.map(ofRoute), open_hosts.map(ofHost),
                multicast.flatMap(ofMulticast)].flat();
  d3.select("#access-part").attr("hidden", rows.length ? null : "");
  d3.select("#access").selectAll("tr").data(rows).join("tr").each(fillRow);
}
