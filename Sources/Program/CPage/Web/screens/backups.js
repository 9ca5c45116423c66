// The targets of backups, and the backups in one of them.

import {make} from '../common/dom.js';
import {date, joined, size} from '../common/format.js';
import {chosen, read, refresh} from '../common/state.js';
import {actionColumn, button, column, known, orUnknown, pager, section, table, textColumn} from '../common/widgets.js';
import {readOverview} from '../dashboard/api.js';
import {action} from '../dashboard/changes.js';
import {address, headline, targetLink} from '../dashboard/navigation.js';
import {backupSchedules, targetOptions} from './schedules.js';

const ROWS = 100;

export function backUpAction(image) {
  if (!readOverview().value?.details.sections.includes('backups')) return null;
  const {value, unknown} = read('api/schedules', {pool: image.split('/')[0]}, 60);
  return (value || unknown) && action('Back up', 'backup/create', {image}, targetOptions(value?.targets));
}

export function backupsScreen() {
  return [
    headline('Copies outside the cluster', 'Backups'),
    known(read('api/schedules'), schedules => [
      section('Targets', known(schedules.targets, targets => table('targets', [
        column('Target', target => targetLink(target.name)),
        textColumn('Location', target => target.location),
        textColumn('Properties', target =>
          joined(target.encrypted ? 'encrypted' : 'not encrypted', target.read_only && 'read-only')),
      ], targets))),
      backupSchedules('Schedules', schedules),
    ]),
  ];
}

/** A listing reads the target itself, which may cost money. So it is not polled. */
export function targetScreen({name: target, image}) {
  const listing = read('api/backups', {target, image, offset: chosen('offset', 0), limit: ROWS}, Infinity);
  const search = event => {
    event.preventDefault();
    location.hash = address('target', {name: target, image: new FormData(event.target).get('image')});
  };
  return [
    headline(image ? ['Backups in ', targetLink(target)] : 'Backup target', image ?? target,
      make('form', {onsubmit: search},
        make('input', {
          type: 'search', name: 'image', placeholder: 'Find pool/image', pattern: '.+/.+',
          title: 'The whole name of an image, such as rbd/vm1',
        })),
      button('Refresh', refresh)),
    known(listing, ({backups}) => known(backups, ({newest, total}) => [
      backupTable(target, newest),
      pager('offset', ROWS, total),
    ])),
  ];
}

function backupTable(target, backups) {
  return table('backups', [
    column('Image', ({image}) => targetLink(target, image, image)),
    textColumn('Backup', backup => [backup.name, backup.error && make('div.error', backup.error)]),
    textColumn('Taken', backup => orUnknown(backup.time, date)),
    column('Size', backup => orUnknown(backup.size, size)),
    column('Added', backup => orUnknown(backup.added_bytes, size)),
    actionColumn(({image, name, id}) => [
      action('Restore', 'backup/restore', {image, target, backup: name, image_id: id},
        {values: {destination: `${image}-restored`}}),
      action('Remove', 'backup/remove', {image, target, backup: name, image_id: id}),
    ]),
  ], backups, {rows: ROWS});
}
