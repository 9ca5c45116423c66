// Pools, hosts, disks and the log, as the first screen lists them.

import {make} from './dom.js';
import {count, date, joined, plural, size, sum} from './format.js';
import {choose, chosen} from './state.js';
import {bar, button, column, more, note, quiet, table, title, unknown} from './widgets.js';

/** @typedef {(screen: string, name: string | number, text?: string) => import('./dom.js').Content} Link */

const OPEN_HOSTS = 6;
const OPEN_DISKS = 8;
const AUDIT_LINE = /^from='[^']*' (?:(?:user|host)='[^']*' )?entity='([^']*)' cmd='(.*?)': (.*)$/;
const LOG_TONES = {'[ERR]': 'bad', '[WRN]': 'warn'};

/** The raw bytes for each stored byte. */
export const overhead = pool => pool.size / (pool.data_shards ?? 1);
export const redundancy = ({size, data_shards: data}) => data ? `${data}+${size - data} shards` : size;
export const stored = pool => pool.is_complete === false ? unknown('Some PGs have not reported.') : size(pool.stored);
export const slowest = load => load.slowest_ms ? `${count(load.slowest_ms)} ms, ${load.slowest_cause}` : '';

/** @param {Link} link */
export function poolTable(pools, link) {
  const share = pool => pool.stored / (pool.stored + pool.available || 1);
  const bytes = (name, field) =>
    column(name, pool => pool[field] == null ? '–' : size(pool[field]), pool => pool[field] ?? 0);
  const isCompressed = pools.some(pool => pool.saved_bytes != null);
  return table('pools', [
    column('Pool', pool => link('pool', pool.name), pool => pool.name),
    column('Copies', redundancy, overhead),
    column('PGs', pool => pool.pg_num, pool => pool.pg_num),
    column('Stored', stored, pool => pool.stored),
    bytes('Can still store', 'available'),
    column('Full', pool => bar(share(pool)), share),
    ...isCompressed ? [bytes('Saved in all copies', 'saved_bytes'), bytes('To compress', 'pending_bytes')] : [],
  ], pools, {order: 'Stored'});
}

/** The worst problem of an OSD; null if it has none. */
export function trouble(osd) {
  const disk = osd.disk ?? {};
  if (disk.state === 'set-aside') return make('b.bad', 'set aside as slow');
  if (!osd.up) return make('b.bad', disk.state === 'failed' ? 'disk failed' : 'down');
  if (disk.smart_passed === false) return make('b.bad', 'expects to fail');
  if (disk.media_errors) return make('b.warn', plural(disk.media_errors, 'media error'));
  if (disk.wear_percent >= 90) return make('b.warn', `${disk.wear_percent} % worn`);
  if (osd.slow) return make('b.warn', 'slow');
  return osd.in ? null : make('b.warn', 'out');
}

export const device = ({disk}) => joined(disk?.device, disk?.device_class, disk?.encrypted && 'encrypted');
export const usage = ({bytes, bytes_used: used}) => `${size(used)} of ${size(bytes)}`;

function diskRow(osd, link) {
  const {model, serial, wear_percent: wear} = osd.disk ?? {};
  const hint = joined(model, serial, osd.up && `${osd.commit_ms} ms for a write`, osd.slow,
    wear != null && `${wear} % worn`);
  return make('div.disk', {title: hint},
    title([link('osd', osd.id, `osd.${osd.id}`), ' ', quiet(device(osd))], [trouble(osd), ' ', osd.up && usage(osd)]),
    osd.up ? bar(osd.bytes_used / osd.bytes) : bar(1, 'bad'));
}

/**
 * In a large cluster, a host shows only its disks with problems until it is opened.
 * @param {{name: string, osds: any[], remark?: string}[]} hosts
 * @param {Link} link
 */
export function hostCards(hosts, link, firstShown = Infinity) {
  const notable = new Set(hosts.filter(host => host.remark || host.osds.some(trouble)));
  const sorted = [...notable, ...hosts.filter(host => !notable.has(host))];
  const shown = chosen('hosts', Math.max(firstShown, notable.size));
  return [
    make('div.grid', sorted.slice(0, shown).map(host => hostCard(host, link, hosts.length <= OPEN_HOSTS))),
    hosts.length > shown && more(`Show all ${count(hosts.length)} hosts`, 'hosts', Infinity),
  ];
}

function hostCard({name, osds, remark = ''}, link, isOneOfFew) {
  const isOpen = chosen(`host ${name}`, isOneOfFew && osds.length <= OPEN_DISKS);
  const isDown = !osds.some(osd => osd.up);
  const total = sum(osds, osd => osd.bytes);
  const share = sum(osds, osd => osd.bytes_used) / (total || 1);
  const toggle = button(isDown ? make('b.bad', 'down') : `${count(100 * share)} % of ${size(total)}`,
    () => choose(`host ${name}`, !isOpen), {class: 'plain', 'aria-expanded': String(isOpen)});
  return make('div.card',
    title([name ? link('host', name) : 'in no host', ' ', make('span.quiet.warn', remark)],
      osds.length ? toggle : quiet('no disks')),
    !isOpen && !isDown && bar(share),
    osds.filter(osd => isOpen || trouble(osd)).map(osd => diskRow(osd, link)));
}

/** Takes the oldest line first, and shows the newest first. */
export function logLines(lines) {
  if (!lines.length) return note('No lines.');
  return make('div.card.log', [...lines].reverse().map(line =>
    make('div',
      make('time', {title: line.stamp}, date(line.stamp)),
      make(`span.${LOG_TONES[line.priority] ?? ''}`, logText(line)))));
}

/** A line of the audit log begins with the user. Its tooltip also has the address and the key. */
function logText({channel, message, user}) {
  const [, entity, command, outcome] = channel === 'audit' && AUDIT_LINE.exec(message) || [];
  if (!command) return message;
  return make('span', {title: message}, make('b', user ?? entity), ' ', make('code', command), ' ', quiet(outcome));
}
