// The top of the first screen: the cluster's state, its diagnosis, and recovery.

import {make} from './dom.js';
import {DAY, count, date, duration, joined, plural, size} from './format.js';
import {overhead} from './inventory.js';
import {chosen, choose} from './state.js';
import {bar, button, fact, lines, message, quiet} from './widgets.js';

const SHOWN_DETAILS = 3;
const SHOWN_IMAGES = 8;
const OUTAGES = {
  data_lost: {words: 'Data may be lost', tone: 'bad'},
  clients_stopped: {words: 'Clients are stopped', tone: 'bad'},
};
const STATES = {
  HEALTH_OK: {words: 'All is well', tone: 'good'},
  HEALTH_WARN: {words: 'Needs attention', tone: 'warn'},
  HEALTH_ERR: {words: 'Data is at risk', tone: 'bad'},
};

const isOutage = effect => effect in OUTAGES;

/** The images that an outage hits. */
export const stoppedImages = overview =>
  overview?.health.diagnosis?.flatMap(problem => isOutage(problem.effect) ? problem.images : []) ?? [];

export const clusterName = overview => overview.details.name || `cluster ${overview.fsid.slice(0, 8)}`;

/** An old overview says nothing about the present. */
export function clusterState(reading) {
  if (!reading.value || reading.unknown) return {words: 'State unknown', tone: ''};
  const {status, diagnosis} = reading.value.health;
  return OUTAGES[diagnosis?.[0]?.effect] ?? STATES[status];
}

export function summary(overview, state) {
  const {details, gateways, monitors, osdmap, pgmap} = overview;
  // Pools share their OSDs, so their free space must not be added up.
  const [pool] = [...details.pools].sort((a, b) => b.stored - a.stored);
  const serving = gateways.num_gateways - gateways.num_refused - gateways.num_silent;
  return [
    quiet(joined(clusterName(overview), ...details.versions)),
    make('div.summary',
      make('h1', make(`i.dot.${state.tone}`), state.words),
      pool && fact(size(pool.available), `can still be stored in ${pool.name}`),
      forecast(pool, details.growth_per_day),
      fact(`${size(pgmap.write_bytes_sec ?? 0)}/s`, `${count(pgmap.write_op_per_sec ?? 0)} writes/s`),
      fact(`${size(pgmap.read_bytes_sec ?? 0)}/s`, `${count(pgmap.read_op_per_sec ?? 0)} reads/s`),
      fact(`${osdmap.num_up_osds} of ${osdmap.num_osds}`, 'OSDs up'),
      fact(`${monitors.filter(monitor => monitor.is_here !== false).length} of ${monitors.length}`, 'monitors'),
      fact(`${serving} of ${gateways.num_gateways}`, 'gateways')),
  ];
}

function forecast(pool, growth) {
  if (growth == null) return fact('–', 'no forecast yet');
  const days = pool && growth > 0 ? pool.available * overhead(pool) / growth : Infinity;
  if (days > 3650) return fact('No growth', 'that would fill it');
  return fact(duration(days * DAY), `until full, at ${size(growth / overhead(pool))} a day`);
}

const downOSDs = overview => overview.hosts.flatMap(host => host.osds).filter(osd => !osd.up && osd.in);

/** The cause says more than a list of placement groups. */
function explanation(overview, code, check) {
  if (code === 'PG_AVAILABILITY') return overview.pgmap.waiting.map(pgs => `${plural(pgs.count, 'PG')}: ${pgs.reason}`);
  const down = code === 'PG_DEGRADED' ? downOSDs(overview).map(osd => `osd.${osd.id}`) : [];
  if (down.length) return [`Cause: ${plural(down.length, 'OSD')} down: ${down.slice(0, 8).join(', ')}`];
  return check.detail.map(detail => detail.message);
}

/**
 * The problems, the worst first. Each hides the checks that it explains until it is opened.
 * @param {(code: string) => import('./dom.js').Content} control
 * @param {import('./inventory.js').Link} link
 */
export function diagnosis(overview, control, link) {
  const {checks, diagnosis: problems} = overview.health;
  const cards = codes => codes.map(code => checkCard(overview, code, control));
  // Monitors of earlier releases have no diagnosis.
  if (!problems) return make('div', cards(Object.keys(checks).filter(code => !checks[code].muted)));
  return make('div', problems.map(problem => {
    const {id, effect, summary, cause, remedy, since, images, image_count: total} = problem;
    const isOpen = chosen(`problem ${id}`, false);
    const shown = images.slice(0, isOpen ? Infinity : SHOWN_IMAGES);
    return make(`div.check.problem.${tone(overview, problem)}${isOutage(effect) ? '.outage' : ''}`, {'data-key': id},
      make('div.heading', make('b', summary), make('div.tools',
        since && quiet(`since ${date(since)}`),
        problem.checks.length === 1 && !isOpen && control(problem.checks[0]),
        button(isOpen ? 'Hide checks' : problem.checks.join(', '), () => choose(`problem ${id}`, !isOpen),
          {class: 'plain codes', 'aria-expanded': String(isOpen)}))),
      make('div', message(cause)),
      make('div', message(remedy)),
      images.length > 0 && make('div.quiet', 'Images: ',
        shown.map((image, index) => [index > 0 && ', ', link('image', image.split('@')[0], image)]),
        total > shown.length && ` and ${count(total - shown.length)} more`),
      isOpen && cards(problem.checks));
  }));
}

function tone({health}, {effect, checks}) {
  if (isOutage(effect) || checks.some(code => health.checks[code].severity === 'HEALTH_ERR')) return 'bad';
  return effect === 'advice' ? '' : 'warn';
}

function checkCard(overview, code, control) {
  const check = overview.health.checks[code];
  const details = explanation(overview, code, check);
  const shown = chosen(code, SHOWN_DETAILS);
  return make(`div.check.${STATES[check.severity].tone}`, {'data-key': code},
    make('div.heading', make('b', check.summary.message), make('div.tools', quiet(code), control(code))),
    make('div.quiet', lines(details.slice(0, shown))),
    details.length > shown
      && button(`and ${count(details.length - shown)} more`, () => choose(code, Infinity), {class: 'plain'}),
    check.advice && make('div', 'Advice: ', message(check.advice)));
}

export function recovery(overview) {
  const {degraded_objects: missing, misplaced_objects: misplaced} = overview.pgmap;
  const left = missing + misplaced;
  if (!left) return null;
  const done = 1 - left / Math.max(left, overview.details.recovery_peak ?? 0);
  return make('div.check.busy',
    make('div.heading', make('b', `Recovery: ${Math.floor(100 * done)} %`), pace(overview)),
    bar(done, ''),
    quiet(`${count(missing)} copies are missing, and ${count(misplaced)} are misplaced`));
}

function pace(overview) {
  const {recovering_bytes_per_sec: rate, recovery_seconds_left: seconds} = overview.pgmap;
  if (rate >= 1) return `${size(rate)}/s${seconds ? `, about ${duration(seconds)} left` : ''}`;
  const awaited = downOSDs(overview).filter(osd => osd.out_in_seconds);
  const [next] = awaited.sort((a, b) => a.out_in_seconds - b.out_in_seconds);
  return next ? `waits ${duration(next.out_in_seconds)} for osd.${next.id} to return` : 'no data is moving now';
}
