// SPDX-License-Identifier: Apache-2.0
// Draws a view of the cloth in plain weave: each thread lies over one neighbour and under the next.
import { isFault } from "./cluster.js";
import { threadOf } from "./view.js";
import { count, shorten } from "./words.js";

export const SWATCH_NODES_MAX = 6; // so few get a swatch of threads for each path
const THREADS_ACROSS = 36;
const CELL_MAX_PX = 190;
const LETTER_WIDTH = 0.61; // of a monospaced font's size

const style = name => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

// The scale spans a factor of four at least, so that noise does not look like a difference.
export function timeRange(times) {
  const low = (d3.quantileSorted(times, 0.02) ?? 100) * 0.8;
  return [low, Math.max(d3.quantileSorted(times, 0.998) ?? 0, low * 4)];
}

function paletteOf(times) {
  const [low, high] = timeRange(times);
  const dye = d3.piecewise(d3.interpolateLab, ["--fast", "--middle", "--slow"].map(style));
  const share = us => Math.log(us / low) / Math.log(high / low);
  const names = ["ink", "soft", "line", "bad", "knot", "linen", "mono", "sans"];
  return { ...Object.fromEntries(names.map(name => [name, style(`--${name}`)])),
           dye: us => d3.lab(us ? dye(Math.max(0, Math.min(1, share(us)))) : style("--undyed")) };
}

function fillBar(pen, colour, x, length, thickness) {
  pen.fillStyle = colour;
  pen.beginPath();
  pen.roundRect(x - length / 2, -thickness / 2, length, thickness,
                Math.min(length, thickness) * 0.27);
  pen.fill();
}

function fillDot(pen, colour, radius) {
  pen.fillStyle = colour;
  pen.beginPath();
  pen.arc(0, 0, radius, 0, 2 * Math.PI);
  pen.fill();
}

// Around the origin, from left to right, in a cell of size 1.
function drawThread(pen, palette, { state, us, flaw = state }) {
  if (state === "unknown")
    return fillBar(pen, palette.line, 0, 0.9, 0.16);
  if (state === "unreachable" || state === "silent") {
    for (const end of [-0.4, 0.4])
      fillBar(pen, state === "unreachable" ? palette.bad : palette.knot, end, 0.24, 0.52);
    return;
  }
  const colour = palette.dye(us), sheen = pen.createLinearGradient(0, -0.4, 0, 0.4);
  sheen.addColorStop(0, colour.darker(0.3));
  sheen.addColorStop(0.4, colour.brighter(0.3));
  sheen.addColorStop(1, colour.darker(0.45));
  fillBar(pen, sheen, 0, 1.18, 0.8);
  if (isFault({ state: flaw })) {
    fillDot(pen, palette.linen, 0.3);
    fillDot(pen, flaw === "unreachable" ? palette.bad : palette.knot, 0.23);
  }
}

function weave(pen, palette, size, row, column, thread) {
  pen.save();
  pen.translate((column + 0.5) * size, (row + 0.5) * size);
  pen.scale(size, size);
  pen.rotate((row + column) % 2 * Math.PI / 2);
  if (thread)
    drawThread(pen, palette, thread);
  else
    fillDot(pen, palette.line, 0.16);
  pen.restore();
}

// The past has one column of threads for each reading, and the present all others: half of them
// at least, and the whole swatch unless the path works.
function drawSwatch(pen, palette, { cell, threads }, row, column, present, past) {
  const works = !isFault(present) && present.state !== "unknown";
  const shown = works ? past.slice(-Math.floor(threads / 2)) : [];
  for (const [down, across] of d3.cross(d3.range(threads), d3.range(threads)))
    weave(pen, palette, cell / threads, row * threads + down, column * threads + across,
          shown[across] ?? present);
}

function drawNode(pen, palette, cell, place, node) {
  const middle = (place + 0.5) * cell, size = Math.max(10, Math.min(13, cell / 9));
  const lines = [node.address, node.away ? node.state : count(node.pods, "pod")];
  pen.textAlign = "center";
  pen.fillStyle = node.blamed ? palette.bad : palette.ink;
  pen.font = `600 ${size * 1.45}px ${palette.sans}`;
  pen.fillText(shorten(node.name), middle, middle - size * 1.4, cell - 8);
  pen.fillStyle = palette.soft;
  pen.font = `${size}px ${palette.sans}`;
  lines.forEach((line, k) => pen.fillText(line, middle, middle + size * (0.4 + 1.4 * k), cell - 8));
}

function drawLabels(pen, palette, { cell, font }, view) {
  const write = (band, x, y) => {
    pen.fillStyle = band.blamed ? palette.bad : palette.soft;
    pen.font = `${band.blamed ? 700 : 400} ${font}px ${palette.mono}`;
    pen.fillText(band.label, x, y);
  };
  pen.textAlign = "right";
  view.rows.forEach((band, k) => write(band, -7, (k + 0.5) * cell));
  pen.save();
  pen.rotate(-Math.PI / 2);
  pen.textAlign = "left";
  view.columns.forEach((band, k) => write(band, 7, (k + 0.5) * cell));
  pen.restore();
}

// margin: room for the labels, at the left and above; threads: across one cell.
function measure(view, widthPx, swatches) {
  const bands = Math.max(view.rows.length, view.columns.length, 1);
  const letters = d3.max([...view.rows, ...view.columns], band => band.label.length) ?? 0;
  const font = Math.max(8, Math.min(11.5, widthPx / bands * 0.66));
  const margin = swatches ? 3 : Math.ceil(letters * font * LETTER_WIDTH) + 9;
  return { font, margin, swatches, threads: Math.floor(THREADS_ACROSS / bands),
           cell: Math.min(swatches ? CELL_MAX_PX : 44, (widthPx - margin - 3) / bands) };
}

// readingsOf(from, to): the path's past, oldest first. Returns the layout.
export function drawCloth(canvas, widthPx, cluster, view, readingsOf) {
  const layout = measure(view, widthPx, cluster.nodes.length <= SWATCH_NODES_MAX);
  const palette = paletteOf(cluster.times), { cell, margin } = layout;
  const [width, height] = [view.columns, view.rows].map(bands => margin + bands.length * cell + 3);
  Object.assign(canvas, { width: width * devicePixelRatio, height: height * devicePixelRatio });
  Object.assign(canvas.style, { width: `${width}px`, height: `${height}px` });
  const pen = canvas.getContext("2d");
  pen.scale(devicePixelRatio, devicePixelRatio);
  pen.translate(margin, margin);
  pen.textBaseline = "middle";
  if (!layout.swatches)
    drawLabels(pen, palette, layout, view);
  view.cells.forEach((cells, row) => cells.forEach((paths, column) => {
    const from = view.rows[row].nodes[0], to = view.columns[column].nodes[0];
    const isNode = from === to && !view.grouped;
    if (!layout.swatches)
      weave(pen, palette, cell, row, column, isNode ? null : threadOf(paths));
    else if (isNode)
      drawNode(pen, palette, cell, row, from);
    else
      drawSwatch(pen, palette, layout, row, column, threadOf(paths), readingsOf(from, to));
  }));
  return layout;
}
