// SPDX-License-Identifier: Apache-2.0
// Helpers that format numbers, times and probe results, and put text on the page.

export const number = n => n.toLocaleString("en");
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;
// What this node's user calls a pod. main.js sets it.
export const words = { pod: "pod" };
export const countPods = n => count(n, words.pod);
export const millis = us => `${(us / 1000).toFixed(us < 1000 ? 2 : us < 100000 ? 1 : 0)} ms`;

// Formats a Unix time in the browser's time zone. The date is included unless it is today.
export function clock(seconds, timeStyle = "medium") {
  const at = new Date(seconds * 1000), time = at.toLocaleTimeString("en-GB", { timeStyle });
  if (at.toDateString() === new Date().toDateString())
    return time;
  return `${at.toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${time}`;
}

export function list(names) {
  if (names.length > 3)
    return `${names.slice(0, 2).join(", ")} and ${count(names.length - 2, "other")}`;
  return new Intl.ListFormat("en-GB").format(names);
}

// Shortens a long host name by removing its domain and then its beginning, because the names in a
// cluster usually differ at the end, as in "worker-17".
export function shorten(name, most = 14) {
  const label = name.length > most ? name.replace(/\.[a-z].*/i, "") : name;
  return label.length > most ? `…${label.slice(1 - most)}` : label;
}

export const TONES = {
  unreachable: "bad", lossy: "bad", "no tcp": "bad", silent: "warn", small: "warn",
};

export function describePath({ state, us, mtu, loss }) {
  return {
    reachable: us ? `a round trip takes ${millis(us)}` : "packets arrive, but none come back",
    small: `packets above ${number(mtu ?? 0)} bytes do not arrive`,
    lossy: `${loss}% of the packets are lost`,
    "no tcp": "probes arrive, but TCP does not",
    silent: "no answer; the path or the agent is down",
    unreachable: "nothing arrives",
  }[state] ?? "not measured";
}

// setText() and setParts() leave the element alone if its text is unchanged. Rewriting it would
// make a screen reader repeat it, and would clear the user's selection.
export function setText(target, text) {
  setParts(target, text ? [["span", text]] : []);
}

// Replaces the target's children. Each part is an array of [tag name, text, CSS class].
export function setParts(target, parts) {
  const element = d3.select(target), key = JSON.stringify(parts);
  if (element.property("shownParts") === key)
    return;
  element.property("shownParts", key).text("");
  for (const [name, text, kind] of parts)
    element.append(name).attr("class", kind ?? null).text(text);
}
