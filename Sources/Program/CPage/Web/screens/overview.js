// The first screen, and the log.

import {make} from '../common/dom.js';
import {date, joined} from '../common/format.js';
import {graphs} from '../common/graphs.js';
import {checks, clusterState, recovery, summary} from '../common/health.js';
import {hostCards, logLines, poolTable} from '../common/inventory.js';
import {chosen, read} from '../common/state.js';
import {filterField, known, message, more, quiet, section, switcher} from '../common/widgets.js';
import {readOverview} from '../dashboard/api.js';
import {action} from '../dashboard/changes.js';
import {address, headline, link} from '../dashboard/navigation.js';
import {imageControls, imageTable} from './images.js';

const SHOWN = {hosts: 12, images: 10, lines: 8};
const MOST_LINES = 1000;

export function overviewScreen() {
  const reading = readOverview();
  const range = chosen('range', 'day');
  // These load at the same time as the overview.
  const history = known(read('api/history', {range}), fittedGraphs);
  const images = imageTable({rows: SHOWN.images, order: 'Writes/s'});
  return known(reading, overview => [
    summary(overview, clusterState(reading)),
    checks(overview, code => action('Mute', 'health/mute', {code})),
    make('div', overview.health.mutes?.map(mute)),
    recovery(overview),
    section('History', history, switcher('range', range, {hour: 'Hour', day: 'Day', month: 'Month'})),
    section('Pools', poolTable(overview.details.pools, link),
      // The first user of S3 creates its pools, and with them its screen.
      !overview.details.sections.includes('s3') && action('Create S3 user', 's3/user/create'),
      action('Create pool', 'pool/create', {}, {suggestions: {pool: undefined}})),
    section('Hosts and disks', hostCards(hosts(overview), link, SHOWN.hosts)),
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

/** In a young cluster, the axis begins at the first sample. */
function fittedGraphs(history) {
  const covered = history.time - (history.samples[0]?.time ?? 0);
  return graphs({...history, seconds: Math.max(1, Math.min(history.seconds, covered))});
}

function mute({code, summary, ttl}) {
  return make('div.check', make('div.heading',
    quiet(joined(`${code} is muted${ttl ? ` until ${date(ttl)}` : ''}`, summary)),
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
