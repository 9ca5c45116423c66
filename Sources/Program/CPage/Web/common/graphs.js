// The graphs of throughput, requests and stored data.

import {make} from './dom.js';
import {count, date, duration, size} from './format.js';
import {note, quiet, title} from './widgets.js';

const WIDTH = 1000;
const HEIGHT = 100;
const TOOLTIPS = 40;
const COLORS = ['first', 'second', 'third'];

/**
 * @typedef {object} History
 * @property {number} time The right end of the axis.
 * @property {number} seconds The length of the axis.
 * @property {number} step The seconds between samples. Where several are missing, the line has a gap.
 * @property {any[]} samples Oldest first.
 */

/** @param {History} history */
export function graphs(history) {
  if (!history.samples.length) return note('There is no sample yet.');
  return make('div.grid',
    graph(history, 'Throughput', bytes => `${size(bytes)}/s`,
      {writes: 'write_bytes_sec', reads: 'read_bytes_sec', recovery: 'recovering_bytes_sec'}),
    graph(history, 'Requests', number => `${count(number)}/s`, {writes: 'write_op_per_sec', reads: 'read_op_per_sec'}),
    graph(history, 'Stored', size, {'all copies': 'bytes_used'}));
}

/** `fields` has the field of the samples for each label. */
function graph({time, seconds, step, samples}, name, format, fields) {
  const series = Object.entries(fields);
  const top = Math.max(...series.flatMap(([, field]) => samples.map(sample => sample[field])));
  const x = sample => Math.round(WIDTH * (1 - (time - sample.time) / seconds));
  const line = field => samples.map((sample, index) => {
    const point = `${x(sample)},${(HEIGHT * (1 - sample[field] / (top || 1))).toFixed(1)}`;
    return index && sample.time - samples[index - 1].time <= 3 * step ? `L${point}` : `M${point}h0`;
  }).join('');
  // Each strip reaches to the right end, and the next one covers it.
  const tooltip = sample => make('rect', {x: x(sample), width: WIDTH, height: HEIGHT}, make('title',
    [date(sample.time), ...series.map(([label, field]) => `${label}: ${format(sample[field])}`)].join('\n')));
  return make('div.card',
    title(name, quiet(`up to ${format(top)}`)),
    make('svg', {viewBox: `0 -4 ${WIDTH} ${HEIGHT + 6}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': name},
      series.map(([, field], index) => make(`path.${COLORS[index]}`, {d: line(field)})).reverse(),
      samples.filter((_, index) => index % Math.ceil(samples.length / TOOLTIPS) === 0).map(tooltip)),
    make('div.title.quiet',
      make('span', `${duration(seconds)} ago`),
      make('span.tools', series.map(([label], index) => make(`span.${COLORS[index]}`, label))),
      make('span', 'now')));
}
