// The read-only page on loopback.

import {make, update} from './common/dom.js';
import {DAY, age, count, joined, size} from './common/format.js';
import {graphs} from './common/graphs.js';
import {clusterName, clusterState, diagnosis, recovery, summary} from './common/health.js';
import {hostCards, logLines, poolTable, slowest} from './common/inventory.js';
import {chosen, read, start} from './common/state.js';
import {column, filterField, more, note, section, table} from './common/widgets.js';

/** Monitors of earlier releases send no details. */
const NO_DETAILS = {pools: [], history: [], versions: []};

const noLink = (_screen, name, text = name) => text;

function images(overview) {
  const {value: listing, unknown} = read('images.json', {}, 30);
  const all = new Map();
  for (const row of [...listing?.images ?? [], ...overview.images]) all.set(row.image, {...all.get(row.image), ...row});
  if (!all.size && !listing && !unknown) return note('Listing the images…');
  const filter = chosen('filter', '').toLowerCase();
  const number = (name, field, format) =>
    column(name, row => row[field] != null && format(row[field]), row => row[field] ?? -1);
  return [
    table('images', [
      column('Image', row => row.image + (row.is_clone ? ' (clone)' : ''), row => row.image),
      number('Size', 'size', size),
      number('Snapshots', 'snapshots', count),
      number('Last snapshot', 'last_snapshot', time => age(time, overview.time)),
      number('Writes/s', 'write_op_per_sec', count),
      number('Reads/s', 'read_op_per_sec', count),
      number('Write ms', 'write_ms', ms => ms.toFixed(1)),
      number('Read ms', 'read_ms', ms => ms.toFixed(1)),
      column('Slowest in 10 minutes', slowest, row => row.slowest_ms ?? -1),
    ], [...all.values()].filter(row => row.image.toLowerCase().includes(filter)), {order: 'Writes/s'}),
    (unknown ? [unknown] : listing?.problems ?? []).map(line => note(line)),
  ];
}

function screen(overview, state) {
  const {details, hosts, log, time} = overview;
  const shownLines = chosen('log', 8);
  document.title = joined(clusterName(overview), state.words, 'Nacre');
  return [
    summary(overview, state),
    diagnosis(overview, () => null, noLink),
    recovery(overview),
    section('The last day', graphs({time, seconds: DAY, step: 300, samples: details.history})),
    section('Pools', poolTable(details.pools, noLink)),
    section('Hosts and disks', hostCards(hosts, noLink)),
    section('Images', images(overview), filterField('filter', 'Filter by name')),
    section('Log', [logLines(log.slice(-shownLines)), log.length > shownLines && more('Show more', 'log', Infinity)]),
  ];
}

start(() => {
  const {value, unknown} = read('overview.json', {}, 2);
  update(document.getElementById('page'), [
    unknown && make('div.check.bad', `No answer: ${unknown}`),
    value ? screen({details: NO_DETAILS, ...value}, clusterState({value, unknown})) : note('Asking the monitors…'),
  ]);
});
