// The graphs of the cluster and of an image.

import {make} from './dom.js';
import {clock, count, date, size} from './format.js';
import {note, title} from './widgets.js';

const WIDTH = 1000;
const HEIGHT = 100;
const TOOLTIPS = 40;
const COLORS = ['first', 'second', 'third'];

/** How values are written, and the factor between their prefixes. */
const BYTES = {base: 1024, format: size};
const THROUGHPUT = {base: 1024, format: bytes => `${size(bytes)}/s`};
const REQUESTS = {base: 1000, format: number => `${count(number)}/s`};
const LATENCY = {base: 1000, format: ms => `${Number(ms.toFixed(1))} ms`};

/**
 * @typedef {object} History
 * @property {number} time The right end of the axis.
 * @property {number} seconds The length of the axis.
 * @property {number} step The seconds between samples. Where several are missing, the line has a gap.
 * @property {any[]} samples Oldest first.
 */

/** In a young history, the axis begins at the first sample. */
export function fitted(history) {
  const covered = history.time - (history.samples[0]?.time ?? 0);
  return {...history, seconds: Math.max(1, Math.min(history.seconds, covered))};
}

/** @param {History} history */
export function graphs(history) {
  if (!history.samples.length) return note('There is no sample yet.');
  return make('div.grid',
    graph(history, 'Throughput', THROUGHPUT,
      {writes: 'write_bytes_sec', reads: 'read_bytes_sec', recovery: 'recovering_bytes_sec'}),
    graph(history, 'Requests', REQUESTS, {writes: 'write_op_per_sec', reads: 'read_op_per_sec'}),
    graph(history, 'Stored', BYTES, {'all copies': 'bytes_used'}));
}

/** @param {History} history */
export function imageGraphs(history) {
  if (!history.samples.length) return note('No gateway has reported its load in this time.');
  return make('div.grid.wide',
    graph(history, 'Requests', REQUESTS, {writes: 'write_op_per_sec', reads: 'read_op_per_sec'}),
    graph(history, 'Latency', LATENCY, {writes: 'write_ms', reads: 'read_ms'}));
}

/** The lowest round value that is not below the peak, and whose half is round too. */
function scaleTop(peak, base) {
  let prefix = 1;
  while (peak > prefix * base) prefix *= base;
  return prefix * ([2, 4, 10, 20, 40, 100, 200, 400].find(step => step * prefix >= peak) ?? base);
}

/** `fields` has the field of the samples for each label. */
function graph({time, seconds, step, samples}, name, {base, format}, fields) {
  const series = Object.entries(fields);
  const top = scaleTop(Math.max(...series.flatMap(([, field]) => samples.map(sample => sample[field]))), base);
  const x = sample => Math.round(WIDTH * (1 - (time - sample.time) / seconds));
  const line = field => samples.map((sample, index) => {
    const point = `${x(sample)},${(HEIGHT * (1 - sample[field] / top)).toFixed(1)}`;
    return index && sample.time - samples[index - 1].time <= 3 * step ? `L${point}` : `M${point}h0`;
  }).join('');
  // Each strip reaches to the right end, and the next one covers it.
  const tooltip = sample => make('rect', {x: x(sample), width: WIDTH - x(sample), height: HEIGHT}, make('title',
    [date(sample.time), ...series.map(([label, field]) => `${label}: ${format(sample[field])}`)].join('\n')));
  return make('div.card',
    title(name, make('span.tools.quiet', series.map(([label], index) => make(`span.${COLORS[index]}`, label)))),
    make('div.graph',
      make('div.scale.quiet', [top, top / 2, 0].map(value => make('span', format(value)))),
      make('svg', {viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': name},
        make('path.rule', {d: [0, HEIGHT / 2, HEIGHT].map(y => `M0,${y}h${WIDTH}`).join('')}),
        series.map(([, field], index) => make(`path.${COLORS[index]}`, {d: line(field)})).reverse(),
        samples.filter((_, index) => index % Math.ceil(samples.length / TOOLTIPS) === 0).map(tooltip)),
      make('div.title.quiet', make('span', clock(time - seconds, seconds)), make('span', 'now'))));
}
