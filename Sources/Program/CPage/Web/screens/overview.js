// The first screen, and the log.

import {make} from '../common/dom.js';
import {count, date, joined} from '../common/format.js';
import {fitted, graphs} from '../common/graphs.js';
import {clusterState, diagnosis, recovery, summary} from '../common/health.js';
import {hostCards, logLines, poolTable} from '../common/inventory.js';
import {chosen, read} from '../common/state.js';
import {
  column, filterField, known, message, more, quiet, section, switcher, table, textColumn,
} from '../common/widgets.js';
import {readOverview} from '../dashboard/api.js';
import {action} from '../dashboard/changes.js';
import {address, headline, link} from '../dashboard/navigation.js';
import {imageControls, imageTable} from './images.js';
import {deletedPools} from './space.js';

const SHOWN = {daemons: 8, hosts: 12, images: 10, lines: 8};
const MOST_LINES = 1000;

export function overviewScreen() {
  const reading = readOverview();
  const range = chosen('range', 'day');
  // These load at the same time as the overview.
  const history = known(read('api/history', {range}), samples => graphs(fitted(samples)));
  const images = imageTable({rows: SHOWN.images, order: 'Writes/s'});
  return known(reading, overview => [
    summary(overview, clusterState(reading)),
    diagnosis(overview, code => action('Mute', 'health/mute', {code}), link),
    make('div', overview.health.mutes?.map(each => mute(each, overview.time))),
    recovery(overview),
    section('History', history, switcher('range', range, {hour: 'Hour', day: 'Day', month: 'Month'})),
    section('Pools', poolTable(overview.details.pools, link),
      // The first user of S3 creates its pools, and with them its screen.
      !overview.details.sections.includes('s3') && action('Create S3 user', 's3/user/create'),
      action('Create pool', 'pool/create', {}, {suggestions: {pool: undefined}})),
    deletedPools(),
    section('Hosts and disks', hostCards(hosts(overview), link, SHOWN.hosts)),
    section('Monitors and gateways', daemonTable(overview.monitors)),
    section('Images', images, imageControls()),
    section('Log', logLines(overview.log.slice(-SHOWN.lines)), make('a', {href: address('log')}, 'Whole log')),
  ], outage);
}

function outage(reason) {
  return make('div.check.bad.alarm',
    make('h1', 'No answer from the cluster'),
    make('div', message(reason)),
    make('div', 'Advice: try this page on the host of another monitor. If none has a quorum, start the missing ',
      'monitors, and check the network between them.'));
}

/** Those that are down come first. */
function daemonTable(monitors) {
  const gateways = read('api/gateways').value?.gateways ?? [];
  const rows = [
    ...monitors.map(({name, is_here: isHere, leads}) =>
      ({name: `mon.${name}`, kind: 'monitor', isDown: isHere === false, state: leads ? 'leads' : 'in the quorum'})),
    ...gateways.map(({name, kind, state, down_since: since, images}) => ({
      name, since, images, state: 'serves', isDown: state !== 'serves',
      kind: kind === 's3' ? 'gateway for S3' : 'gateway for disks',
    })),
  ];
  return table('daemons', [
    column('Name', row => row.name),
    textColumn('Kind', row => row.kind),
    textColumn('State', row => row.isDown ? make('b.bad', 'down', row.since && ` since ${date(row.since)}`) : row.state),
    column('Images in use', row => !row.isDown && row.images > 0 && count(row.images)),
  ], rows.sort((a, b) => b.isDown - a.isDown), {rows: Math.max(SHOWN.daemons, rows.filter(row => row.isDown).length)});
}

function mute({code, summary, ttl}, now) {
  return make('div.check', make('div.heading',
    quiet(joined(`${code} is muted${ttl ? ` until ${date(now + ttl)}` : ''}`, summary)),
    action('Unmute', 'health/unmute', {code})));
}

/** All hosts, also those without OSDs. */
function hosts({hosts, details}) {
  const osds = new Map(hosts.map(host => [host.name, host.osds]));
  const states = new Map(details.hosts.map(host => [host.host, host.state]));
  return [...new Set([...osds.keys(), ...states.keys()])].map(name => ({
    name,
    osds: osds.get(name) ?? [],
    remark: joined(details.noout.includes(name) && 'in maintenance',
      states.get(name)?.startsWith('drain') && states.get(name)),
  }));
}

export function logScreen() {
  const query = {
    channel: chosen('channel', 'all'),
    level: chosen('level', 'info'),
    filter: chosen('filter', ''),
    limit: chosen('limit', 100),
  };
  return [
    headline('Newest first', 'Log',
      filterField('filter', 'Filter by text'),
      switcher('channel', query.channel, {all: 'All', cluster: 'Cluster', audit: 'Changes'}),
      switcher('level', query.level, {info: 'Any level', warn: 'Warnings', error: 'Errors'})),
    known(read('api/log', query), ({lines}) => [
      logLines(lines),
      lines.length === query.limit && query.limit < MOST_LINES && more('Show more', 'limit', MOST_LINES),
    ]),
  ];
}
