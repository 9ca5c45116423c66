// The list of images, and one image.

import {make} from '../common/dom.js';
import {count, date, size} from '../common/format.js';
import {fitted, imageGraphs} from '../common/graphs.js';
import {stoppedImages} from '../common/health.js';
import {slowest} from '../common/inventory.js';
import {chosen, read} from '../common/state.js';
import {
  actionColumn, column, fact, filterField, known, lines, message, orUnknown, pager, properties, quiet, section,
  sortColumn, switcher, table, textColumn, unknown, unknownNote,
} from '../common/widgets.js';
import {ago, readOverview, rights} from '../dashboard/api.js';
import {action} from '../dashboard/changes.js';
import {address, headline, link, targetLink} from '../dashboard/navigation.js';
import {backUpAction} from './backups.js';
import {lag, mirrorState} from './services.js';
import {measurementTools} from './space.js';

const detail = format => ({details}) => details.unknown ? unknown(details.unknown) : format(details.value);
const COLUMNS = [
  column('Image', ({image, details: {value}}) => [
    link('image', image),
    value?.claim && quiet(` ${value.claim}`),
    value?.is_clone && quiet(' clone'),
    value?.problem && make('b.bad', {title: value.problem}, ' unusable'),
    stoppedImages(readOverview().value).includes(image) && make('b.bad', ' stopped'),
  ], 'name'),
  column('Size', detail(details => size(details.size))),
  column('Snapshots', detail(details => count(details.snapshots))),
  column('Last snapshot', detail(details => details.last_snapshot && ago(details.last_snapshot))),
  column('Backup last seen', detail(details => details.last_backup && ago(details.last_backup))),
  column('Writes/s', ({load}) => load && count(load.write_op_per_sec), 'writes'),
  column('Reads/s', ({load}) => load && count(load.read_op_per_sec), 'reads'),
  column('Write / read ms', ({load}) => load && `${load.write_ms.toFixed(1)} / ${load.read_ms.toFixed(1)}`, 'latency'),
  column('Slowest request', ({load}) => load && slowest(load), 'slowest'),
];

/** The server filters and sorts, and sends one page. */
export function imageTable({pool = '', rows = 25, order = 'Image'}) {
  const {sort} = sortColumn('images', COLUMNS, order);
  const filter = chosen('filter', '');
  const position = `offset ${sort} ${filter}`;
  const offset = chosen(position, 0);
  return known(read('api/images', {pool, filter, sort, offset, limit: rows}), ({images, problems, total}) => [
    make('div', problems.map(unknownNote)),
    (images.length > 0 || !problems.length) && table('images', COLUMNS, images, {order, rows}),
    pager(position, rows, total),
  ]);
}

export function imageControls(pool = rights().pools[0]) {
  return [
    filterField('filter', 'Filter by name'),
    action('Create image', 'image/create', {}, {values: {image: pool && `${pool}/`}}),
  ];
}

export const imagesScreen = () => [headline('All pools', 'Images', imageControls()), imageTable({rows: 50})];

export function imageScreen({name}) {
  return known(read('api/image', {name}), view => {
    const {image, details, load} = view;
    const [pool] = image.split('/');
    const kind = ['Image in ', link('pool', pool)];
    const leaving = {next: () => address('pool', {name: pool})};
    if (view.is_incomplete) {
      return [headline(kind, image, action('Remove', 'image/remove', {image}, leaving)), problem(details.unknown)];
    }
    const measured = read('api/image/space', {name: image}).value;
    const range = chosen('range', 'hour');
    const history = read('api/image/history', {name: image, range});
    return [
      headline(kind, image,
        action('Grow', 'image/grow', {image}),
        action('Rename', 'image/rename', {image},
          {values: {destination: image}, next: values => address('image', {name: values.destination})}),
        backUpAction(image),
        details.value?.parent && action('Flatten', 'image/flatten', {image}),
        action('Move to trash', 'image/trash', {image}, leaving)),
      problem(details.value?.problem),
      make('div.summary',
        fact(orUnknown(details.value?.size, size), 'size'),
        fact(measured?.value ? size(measured.value.used) : unknown(measured?.failure), 'used, with its snapshots'),
        load && [
          fact(`${count(load.write_op_per_sec)} writes/s`, `${load.write_ms.toFixed(1)} ms each`),
          fact(`${count(load.read_op_per_sec)} reads/s`, `${load.read_ms.toFixed(1)} ms each`),
          load.slowest_ms > 0 && fact(slowest(load), 'slowest request in 10 minutes'),
        ]),
      imageProperties(view),
      section('Load', known(history, samples => imageGraphs(fitted(samples))),
        switcher('range', range, {hour: 'Hour', day: 'Day'})),
      section('Snapshots', known(details, ({snapshots}) => snapshotTable(image, snapshots, measured?.value)),
        measurementTools('api/image/space', image, measured),
        details.value?.snapshots.length > 1 && action('Remove all', 'snapshot/purge', {image}),
        action('Take snapshot', 'snapshot/create', {image})),
      section('Clones', known(view.clones, clones => table('clones', [
        column('Clone', relative),
        textColumn('Of snapshot', clone => clone.snapshot),
      ], clones))),
    ];
  });
}

const problem = text => text && make('div.check.bad.alarm', make('div', message(text)));

/** A parent or a clone. The name of one in the trash may belong to another image by now. */
function relative({image, is_trashed: isTrashed}) {
  if (!image) return quiet('an image in a pool that you may not see');
  return isTrashed ? [quiet('in the trash: '), image] : link('image', image);
}

function imageProperties({image, details: {value: details}, users, last_backups: backups, mirror}) {
  const list = (reading, empty, line) => known(reading, items => items.length ? lines(items.map(line)) : empty);
  const parent = details?.parent;
  return properties({
    'Used by': list(users, 'nobody', ({name, peers}) => [name, peers.length > 0 && quiet(` for ${peers.join(', ')}`)]),
    'Claim': details?.claim,
    'Writer': details?.owner,
    'Backup last seen': list(backups, 'none', ({target, time}) =>
      [orUnknown(time, ago), ', in ', targetLink(target, image)]),
    'Mirror': mirror ? known(mirror, row => [`${row.role} · `, mirrorState(row), ' · lag ', lag(row)]) : 'not mirrored',
    'Clone of': parent && [relative(parent), parent.snapshot && `@${parent.snapshot}`],
    'Created': orUnknown(details?.created, date),
    'Features': details?.features.join(', ') ?? unknown(),
  });
}

function snapshotTable(image, snapshots, space) {
  const measured = new Map(space?.snapshots.map(each => [each.name, each]));
  const bytes = (name, field) => column(name, each => orUnknown(measured.get(each.name)?.[field], size),
    each => measured.get(each.name)?.[field] ?? -1);
  const destination = image.slice(0, image.lastIndexOf('/') + 1);
  return table('snapshots', [
    column('Snapshot', each => [each.name, each.is_protected && quiet(' protected')], each => each.name),
    textColumn('Taken', snapshot => date(snapshot.created), snapshot => snapshot.created),
    column('Size', snapshot => size(snapshot.size)),
    bytes('New data', 'used'),
    bytes('Removal frees', 'unshared'),
    actionColumn(({name: snapshot, is_protected: isProtected}) => [
      action('Clone', 'snapshot/clone', {image, snapshot}, {values: {destination}}),
      action('Roll back', 'snapshot/rollback', {image, snapshot}),
      action('Rename', 'snapshot/rename', {image, snapshot}),
      isProtected
        ? action('Unprotect', 'snapshot/unprotect', {image, snapshot})
        : action('Remove', 'snapshot/remove', {image, snapshot}),
    ]),
  ], [...snapshots].reverse(), {order: 'Taken'});
}
