// SPDX-License-Identifier: Apache-2.0
// Works out which part of the connectivity matrix is visible, and which node-to-node paths each
// cell covers. A row or column is called a "band". It represents one node or, in a large cluster, a
// group of nodes that are adjacent when sorted by name.
import { countOf, isFault, pathOf, rank } from "./cluster.js";
import { TONES, count, countPods, describePath, millis, number, shorten } from "./format.js";

const BANDS_MAX = 60;
const GROUPS_MAX = 32;
const GROUP_MIN = 6;
const CELL_MIN_PX = 9;

function bandsOf(nodes, step) {
  return d3.range(0, nodes.length, step).map(first => {
    const some = nodes.slice(first, first + step), [a, z] = [some[0], some.at(-1)];
    return { nodes: some, span: [a.index, z.index + 1], blamed: some.some(node => node.blamed),
             label: step > 1 ? `${shorten(a.name, 12)}…` : shorten(a.name),
             name: a === z ? a.name : `${a.name} … ${z.name}` };
  });
}

// If the user has zoomed in, `opened` holds the index ranges of the sending and the receiving
// nodes. Otherwise it is undefined, and all nodes are shown.
export function viewOf(cluster, opened, widthPx) {
  const [senders, receivers] = (opened ?? [[0], [0]]).map(span => cluster.nodes.slice(...span));
  const most = Math.max(senders.length, receivers.length);
  const fit = Math.max(GROUP_MIN, Math.min(BANDS_MAX, Math.floor(widthPx / CELL_MIN_PX)));
  const step = most <= fit ? 1 : Math.max(GROUP_MIN, Math.ceil(most / Math.min(fit, GROUPS_MAX)));
  const rows = bandsOf(senders, step), columns = bandsOf(receivers, step);
  const cells = rows.map(() => columns.map(() => []));
  const placeOf = path => [Math.floor((path.from.index - senders[0]?.index) / step),
                           Math.floor((path.to.index - receivers[0]?.index) / step)];
  for (const path of cluster.paths) {
    const [row, column] = placeOf(path);
    if (path.from.index <= senders.at(-1)?.index && path.to.index <= receivers.at(-1)?.index)
      cells[row]?.[column]?.push(path);
  }
  return { rows, columns, cells, placeOf, grouped: step > 1 };
}

// Summarises a cell's paths for drawing, using their median round-trip time and their worst state.
// If at least half of them work, the cell is drawn as reachable, with a dot for the `fault`.
export function barOf(paths) {
  if (paths.length <= 1)
    return paths[0] ?? { state: "unknown" };
  const worst = d3.greatest(paths, rank), us = d3.median(paths, path => path.us || undefined);
  if (!isFault(worst) || paths.filter(isFault).length > countOf(paths) / 2)
    return { state: worst.state, us };
  return { state: "reachable", us, fault: worst.state };
}

function describeGroup(paths) {
  const about = paths.some(path => path.weight > 1) ? "about " : "";
  const states = d3.rollups(paths.filter(isFault), some => some.length, path => path.state);
  const { us } = barOf(paths);
  return [["span", about + count(countOf(paths), "measured path")],
          ["span", us ? `, median ${millis(us)}` : ""],
          ...states.map(([state, n]) => ["span", `, ${number(n)} ${state}`, TONES[state]]),
          ["span", ". Click or press Enter to open.", "soft"]];
}

function describeNode({ underlay, liveness, pods, silent }) {
  return [underlay, liveness, countPods(pods), silent && "no answer"]
    .filter(Boolean).join(", ");
}

// Describes one cell in a sentence, in the [tag, text, class] format that setParts() expects.
export function describeCell(view, [row, column]) {
  const from = view.rows[row], to = view.columns[column], [a, b] = [from.nodes[0], to.nodes[0]];
  const title = ["b", `${from.name} → ${to.name} `];
  if (view.grouped)
    return [title, ...describeGroup(view.cells[row][column])];
  if (a === b)
    return [["b", `${a.name} `], ["span", describeNode(a)]];
  const path = pathOf(a, b);
  return [title, ["span", describePath(path), TONES[path.state]],
          ["span", path.reporter === b ? `, reported by ${b.name}` : "", "soft"]];
}
