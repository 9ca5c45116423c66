// A pool, with its images and its trash.

import {make} from '../common/dom.js';
import {count, date, quota, size} from '../common/format.js';
import {redundancy, stored} from '../common/inventory.js';
import {read} from '../common/state.js';
import {actionColumn, column, fact, known, section, table, textColumn, unknown} from '../common/widgets.js';
import {ago} from '../dashboard/api.js';
import {action} from '../dashboard/changes.js';
import {address, headline} from '../dashboard/navigation.js';
import {imageControls, imageTable} from './images.js';
import {spaceSection} from './space.js';

/** The command reads a plain number as bytes. */
const checkUnit = ({limit, value = ''}) =>
  limit === 'max_bytes' && /^0*[1-9]\d*$/.test(value) && `Give a unit, such as ${value}G`;

export function poolScreen({name}) {
  return known(read('api/pool', {name}), ({pool, has_images: hasImages, trash}) => [
    headline(pool.application ? `Pool for ${pool.application}` : 'Pool', name,
      action('Set quota', 'pool/quota', {pool: name}, {values: {limit: 'max_bytes'}, check: checkUnit}),
      !pool.data_shards && action('Change copies', 'pool/copies', {pool: name}, {values: {copies: pool.size}}),
      action('Rename', 'pool/rename', {pool: name}, {next: values => address('pool', {name: values.name})}),
      action('Delete', 'pool/delete', {pool: name}, {next: () => address('')})),
    make('div.summary',
      fact(stored(pool), 'stored'),
      fact(size(pool.available), 'can still be stored'),
      fact(quota(pool.quota_bytes, pool.quota_objects), 'quota'),
      fact(pool.is_complete ? count(pool.objects) : unknown(), 'objects'),
      fact(redundancy(pool), `${pool.data_shards ? '' : 'copies, '}${pool.min_size} needed`),
      fact(pool.pg_num, 'PGs'),
      pool.saved_bytes != null && fact(size(pool.saved_bytes), 'saved by compression')),
    hasImages && [
      spaceSection(name),
      section('Images', imageTable({pool: name}), imageControls(name)),
      section('Trash', known(trash, trashTable)),
    ],
  ]);
}

function trashTable(entries) {
  return table('images in the trash', [
    column('Image', entry => `${entry.pool}/${entry.name}`, entry => entry.name),
    textColumn('ID', entry => entry.id),
    textColumn('Moved here', entry => ago(entry.deleted), entry => entry.deleted),
    textColumn('Protected until', entry => entry.kept_until > entry.deleted && date(entry.kept_until)),
    actionColumn(({pool, id, name}) => [
      action('Restore', 'trash/restore', {pool, id}, {values: {name}}),
      action('Remove', 'trash/remove', {pool, id}),
    ]),
  ], entries, {order: 'Moved here'});
}
