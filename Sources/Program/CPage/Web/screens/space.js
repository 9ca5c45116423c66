// What fills a pool. The server measures that in the background, and keeps the result.

import {make} from '../common/dom.js';
import {count, date, size} from '../common/format.js';
import {choose, chosen, read, refresh, request, withQuery} from '../common/state.js';
import {
  actionColumn, bar, button, column, fact, known, note, quiet, section, table, textColumn, unknownNote,
} from '../common/widgets.js';
import {ago} from '../dashboard/api.js';
import {action} from '../dashboard/changes.js';
import {link} from '../dashboard/navigation.js';

/** The age of a measurement, and a button that renews it. */
export function measurementTools(path, name, measured) {
  const measure = async () => {
    choose('measuring', true);
    await request('GET', withQuery(path, {name, measure: 'now'}));
    refresh();
    choose('measuring', false);
  };
  return measured && [
    measured.time && quiet(['measured ', ago(measured.time)]),
    measured.is_running || chosen('measuring', false) ? quiet('measuring…') : button('Measure again', measure),
  ];
}

export function spaceSection(name) {
  const reading = read('api/pool/space', {name});
  const draw = ({value, failure}) => [
    failure && unknownNote(failure),
    value ? contents(value) : !failure && note('The first measurement runs.'),
  ];
  return section('What fills it', known(reading, draw), measurementTools('api/pool/space', name, reading.value));
}

function contents({images, trash, undo, total, items}) {
  const label = ({kind, name}) => kind === 'image' ? link('image', name) : name;
  const state = ({kind, expires}) => ({trash: 'in the trash', undo: expires && `kept until ${date(expires)}`, image: 'an image'})[kind];
  return [
    make('div.summary',
      fact(size(images), 'in images and their snapshots'),
      fact(size(trash), 'in the trash'),
      fact(size(undo), 'kept for undo')),
    table('contents', [
      column('What', label, item => item.name),
      textColumn('Kind', state),
      column('Size', item => item.size != null && size(item.size), item => item.size ?? 0),
      column('Snapshots', item => item.snapshots != null && count(item.snapshots), item => item.snapshots ?? 0),
      column('Used', item => size(item.used), item => item.used),
      column('Share', item => bar(item.used / (images + trash + undo), '')),
      actionColumn(({kind, pool, id}) => kind === 'undo' && [
        action('Bring back', 'undo/restore', {pool, id}),
        action('Free', 'undo/forget', {pool, id}),
      ]),
    ], items, {order: 'Used', rows: 10}),
    total > items.length && note(`These are the largest ${count(items.length)} of ${count(total)}.`),
  ];
}

/** Nothing unless `undo` keeps a pool. */
export function deletedPools() {
  const pools = read('api/pools/deleted', {}, 10).value?.pools ?? [];
  return pools.length > 0 && section('Deleted pools', table('deleted pools', [
    column('Pool', pool => pool.name),
    textColumn('Kept until', pool => pool.expires && date(pool.expires)),
    column('Used', pool => size(pool.bytes)),
    actionColumn(({id}) => [action('Bring back', 'pool/restore', {id}), action('Free', 'pool/forget', {id})]),
  ], pools));
}
