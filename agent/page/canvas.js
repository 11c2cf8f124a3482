// SPDX-License-Identifier: Apache-2.0
// Draws the connectivity matrix, with a row for each sending node and a column for each receiving
// node. The path between two nodes appears as a bar, coloured by its round-trip time. Adjacent bars
// are rotated by 90 degrees, which gives a woven look. In a small cluster, each path gets a "tile"
// instead: a square of many bars that also shows recent measurements.
import { isFault } from "./cluster.js";
import { barOf } from "./view.js";
import { TONES, countPods, millis, shorten } from "./format.js";

// Tiles are used in clusters of up to this many nodes.
export const TILE_NODES_MAX = 6;
const BARS_ACROSS = 36;
const CELL_MAX_PX = 190;
// The width of a monospaced character, as a fraction of the font size.
const LETTER_WIDTH = 0.61;

const style = name => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

// The round-trip times at the ends of the colour scale. They are fixed, so that a colour means the
// same in every cluster. The legend is in index.html.
const FAST_US = 100, SLOW_US = 1000000;
const NUMBER_MIN_PX = 26; // a smaller cell has no room for a number

function paletteOf() {
  const ramp = d3.piecewise(d3.interpolateLab, ["--fast", "--middle", "--slow"].map(style));
  const share = us => Math.log(us / FAST_US) / Math.log(SLOW_US / FAST_US);
  const names = ["ink", "soft", "line", "bad", "amber", "page", "mono", "sans"];
  return { ...Object.fromEntries(names.map(name => [name, style(`--${name}`)])),
           ramp: us => d3.lab(us ? ramp(Math.max(0, Math.min(1, share(us))))
                                 : style("--untimed")) };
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

// Draws one horizontal bar around the origin, in a cell of size 1.
function drawBar(pen, palette, { state, us, fault = state }) {
  if (state === "unknown")
    return fillBar(pen, palette.line, 0, 0.9, 0.16);
  if (state === "unreachable" || state === "silent") {
    for (const end of [-0.4, 0.4])
      fillBar(pen, state === "unreachable" ? palette.bad : palette.amber, end, 0.24, 0.52);
    return;
  }
  const colour = palette.ramp(us), gradient = pen.createLinearGradient(0, -0.4, 0, 0.4);
  gradient.addColorStop(0, colour.darker(0.3));
  gradient.addColorStop(0.4, colour.brighter(0.3));
  gradient.addColorStop(1, colour.darker(0.45));
  fillBar(pen, gradient, 0, 1.18, 0.8);
  if (isFault({ state: fault })) {
    fillDot(pen, palette.page, 0.3);
    fillDot(pen, TONES[fault] === "bad" ? palette.bad : palette.amber, 0.23);
  }
}

function placeBar(pen, palette, size, row, column, bar) {
  pen.save();
  pen.translate((column + 0.5) * size, (row + 0.5) * size);
  pen.scale(size, size);
  pen.rotate((row + column) % 2 * Math.PI / 2);
  if (bar)
    drawBar(pen, palette, bar);
  else
    fillDot(pen, palette.line, 0.16);
  pen.restore();
}

// Each past reading gets one column of bars, and the present state gets at least half of the tile.
// A path that does not work fills the whole tile with its present state.
function drawTile(pen, palette, { cell, bars }, row, column, present, past) {
  const works = !isFault(present) && present.state !== "unknown";
  const shown = works ? past.slice(-Math.floor(bars / 2)) : [];
  for (const [down, across] of d3.cross(d3.range(bars), d3.range(bars)))
    placeBar(pen, palette, cell / bars, row * bars + down, column * bars + across,
          shown[across] ?? present);
}

// Labels a cell with the path's packet loss, if any, and otherwise with its round-trip time.
function drawNumber(pen, palette, { cell, tiled }, row, column, { state, us, loss }) {
  if (!us || cell < NUMBER_MIN_PX || (isFault({ state }) && !loss && !tiled))
    return;
  const size = tiled ? Math.min(14, cell / 6) : 10.5, [x, y] = [column, row].map(k => k + 0.5);
  const text = loss ? `${loss}%${tiled ? " lost" : ""}`
    : tiled ? millis(us) : (us / 1000).toFixed(us < 9950 ? 1 : 0);
  const ground = state === "lossy" ? palette.bad : tiled ? palette.page : null;
  pen.save();
  pen.translate(x * cell, y * cell);
  pen.font = `${ground ? 600 : 400} ${size}px ${palette.sans}`;
  pen.textAlign = "center";
  if (ground)
    fillBar(pen, ground, 0, pen.measureText(text).width + size / 2, size * 1.9);
  pen.fillStyle = d3.lab(ground ?? palette.ramp(us)).l > 52 ? "#000" : "#fff";
  pen.fillText(text, 0, 1);
  pen.restore();
}

function drawNode(pen, palette, cell, place, node) {
  const middle = (place + 0.5) * cell, size = Math.max(10, Math.min(13, cell / 9));
  const lines = [node.underlay, node.away ? node.liveness : countPods(node.pods)];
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

// Computes the layout. `margin` is the space for the labels at the left and top, and `bars` is the
// number of bars across a tile.
function measure(view, widthPx, tiled) {
  const bands = Math.max(view.rows.length, view.columns.length, 1);
  const letters = d3.max([...view.rows, ...view.columns], band => band.label.length) ?? 0;
  const font = Math.max(8, Math.min(11.5, widthPx / bands * 0.66));
  const margin = tiled ? 3 : Math.ceil(letters * font * LETTER_WIDTH) + 9;
  return { font, margin, tiled, bars: Math.floor(BARS_ACROSS / bands),
           cell: Math.min(tiled ? CELL_MAX_PX : 44, (widthPx - margin - 3) / bands) };
}

// Draws the matrix and returns its layout. readingsOf(from, to) must return a path's earlier
// measurements, oldest first.
export function drawMatrix(canvas, widthPx, cluster, view, readingsOf) {
  const layout = measure(view, widthPx, cluster.nodes.length <= TILE_NODES_MAX);
  const palette = paletteOf(), { cell, margin } = layout;
  const [width, height] = [view.columns, view.rows].map(bands => margin + bands.length * cell + 3);
  Object.assign(canvas, { width: width * devicePixelRatio, height: height * devicePixelRatio });
  Object.assign(canvas.style, { width: `${width}px`, height: `${height}px` });
  const pen = canvas.getContext("2d");
  pen.scale(devicePixelRatio, devicePixelRatio);
  pen.translate(margin, margin);
  pen.textBaseline = "middle";
  if (!layout.tiled)
    drawLabels(pen, palette, layout, view);
  view.cells.forEach((cells, row) => cells.forEach((paths, column) => {
    const from = view.rows[row].nodes[0], to = view.columns[column].nodes[0];
    const isNode = from === to && !view.grouped;
    if (!layout.tiled)
      placeBar(pen, palette, cell, row, column, isNode ? null : barOf(paths));
    else if (isNode)
      drawNode(pen, palette, cell, row, from);
    else
      drawTile(pen, palette, layout, row, column, barOf(paths), readingsOf(from, to));
  }));
  view.cells.forEach((cells, row) => cells.forEach((paths, column) =>
    drawNumber(pen, palette, layout, row, column, barOf(paths))));
  return layout;
}
