// The schedules of snapshots, backups, the mirror and the trash.

import {make} from '../common/dom.js';
import {DAY, date, joined} from '../common/format.js';
import {read} from '../common/state.js';
import {actionColumn, column, known, lines, message, quiet, section, table, textColumn} from '../common/widgets.js';
import {readOverview} from '../dashboard/api.js';
import {action} from '../dashboard/changes.js';
import {headline, link, targetLink} from '../dashboard/navigation.js';

const place = ({pool, namespace}) => namespace ? `${pool}/${namespace}` : pool;
const every = ({interval, start_time: start}) => start ? `${interval} from ${start}` : interval;

function scope(schedule) {
  if (schedule.image) return link('image', `${place(schedule)}/${schedule.image}`);
  const part = schedule.group ? `group ${schedule.group}` : 'all images';
  return [link('pool', schedule.pool, place(schedule)), ' ', quiet(part)];
}

/** As the commands take it. */
function durationArgument(seconds) {
  if (seconds == null) return undefined;
  const [unit, length] = Object.entries({d: DAY, h: 3600, m: 60, s: 1}).find(([, length]) => seconds % length === 0);
  return `${seconds / length}${unit}`;
}

/** Offers the targets that take backups. */
export function targetOptions(targets) {
  const names = (targets?.value ?? []).filter(target => !target.read_only).map(target => target.name);
  return {values: {target: names[0]}, suggestions: {target: names}};
}

export function schedulesScreen() {
  const sections = readOverview().value?.details.sections ?? [];
  return [
    headline('All pools', 'Schedules'),
    known(read('api/schedules'), schedules => [
      section('Snapshots', known(schedules.snapshots, rows => retentionTable('snapshot', rows, [])),
        action('Add schedule', 'schedule/snapshot/set')),
      sections.includes('backups') && backupSchedules('Backups', schedules),
      sections.includes('mirror') && intervalSchedules('Mirror', 'mirror', schedules.mirror),
      intervalSchedules('Emptying the trash', 'trash', schedules.trash),
    ]),
  ];
}

export function backupSchedules(heading, {backups, targets}) {
  const counts = row =>
    joined(...['done', 'running', 'waiting', 'failed'].map(state => row[state] && `${row[state]} ${state}`));
  const columns = [textColumn('Target', row => targetLink(row.schedule.target)), textColumn('Images', counts)];
  return section(heading, known(backups, rows => retentionTable('backup', rows, columns)),
    action('Add schedule', 'schedule/backup/set', {}, targetOptions(targets)));
}

/** Schedules that keep what they make. Setting one replaces it, so the form begins with all its values. */
function retentionTable(kind, rows, columns) {
  const problems = row => make('div.error', lines((row.problems ?? [row.problem]).filter(Boolean).map(message)));
  return table(`${kind} schedules`, [
    column('For', row => scope(row.schedule)),
    textColumn('Every', row => every(row.schedule)),
    textColumn('Keeps', row => row.schedule.keep),
    ...columns,
    textColumn('Last run', row => [row.last ? date(row.last) : 'never', problems(row)]),
    textColumn('Next run', row => date(row.next)),
    actionColumn(({schedule}) => {
      const subject = {pool: place(schedule), image: schedule.image, group: schedule.group, target: schedule.target};
      const values = {
        interval: schedule.interval, start: schedule.start_time, keep: schedule.keep,
        keep_removed: durationArgument(schedule.keep_removed_seconds),
        verify: durationArgument(schedule.verify_seconds),
      };
      return [
        action('Edit', `schedule/${kind}/set`, subject, {values}),
        action('Remove', `schedule/${kind}/remove`, subject),
      ];
    }),
  ], rows);
}

/** Schedules that are only an interval. A pool can have several. */
function intervalSchedules(heading, kind, reading) {
  const columns = [
    column('For', scope),
    textColumn('Every', every),
    actionColumn(row => action('Remove', `schedule/${kind}/remove`,
      {pool: place(row), image: row.image, interval: row.interval, start: row.start_time})),
  ];
  return section(heading, known(reading, rows => table(`${kind} schedules`, columns, rows)),
    action('Add schedule', `schedule/${kind}/add`));
}
