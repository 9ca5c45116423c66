// The mirror, S3 and file systems.

import {make} from '../common/dom.js';
import {count, date, duration, quota, size} from '../common/format.js';
import {chosen, read} from '../common/state.js';
import {
  actionColumn, column, fact, filterField, known, lines, message, note, orUnknown, quiet, section, table,
  textColumn, tools,
} from '../common/widgets.js';
import {action} from '../dashboard/changes.js';
import {headline, link} from '../dashboard/navigation.js';

export const lag = image => orUnknown(image.lag_seconds, duration);
export const mirrorState = ({state}) => make(/down|error/.test(state) ? 'span.bad' : 'span', state);

export function mirrorScreen() {
  return [
    headline('Copies between two sites', 'Mirror'),
    known(read('api/mirror', {}, 10), ({pools}) => pools.length
      ? pools.map(({pool, status}) => section(`Pool ${pool}`, known(status, mirroredPool)))
      : note('No pool is mirrored.')),
  ];
}

function mirroredPool({mode, peer, services, total, images}) {
  return [
    make('div.summary',
      fact(count(total), 'images'),
      fact(mode, 'mode'),
      peer && fact(peer, 'other site'),
      fact(services.join(', ') || make('span.bad', 'none'), 'mirror services')),
    table('mirrored images', [
      column('Image', row => link('image', row.image)),
      textColumn('Role', row => row.role),
      textColumn('State', mirrorState),
      // The JSON at the end of a description is for Ceph's tools.
      textColumn('Description', row => row.description.replace(/, \{.*/, '')),
      column('Lag', lag),
    ], images),
    total > images.length && note(`These are the ${count(images.length)} images in the worst state.`),
  ];
}

export function s3Screen() {
  const matches = (...names) => names.some(name => name.toLowerCase().includes(chosen('filter', '').toLowerCase()));
  return [
    headline('Object storage', 'S3', filterField('filter', 'Filter by name'), action('Create user', 's3/user/create')),
    known(read('api/s3', {}, 10), ({gateways, users, buckets}) => [
      section('Gateways', known(gateways, gatewayTable)),
      section('Users', known(users, all => userTable(all.filter(user => matches(user.user))))),
      section('Buckets', known(buckets, all => bucketTable(all.filter(row => matches(row.bucket, row.owner))))),
    ]),
  ];
}

function gatewayTable(gateways) {
  const state = ({problems, waiting_seconds: seconds, down_since: since}) => {
    if (since) return make('b.bad', `down since ${date(since)}`);
    const all = [seconds && `a request has waited for ${duration(seconds)}`, ...problems].filter(Boolean);
    return all.length ? make('div.error', lines(all.map(message))) : 'serves';
  };
  return table('gateways', [column('Gateway', gateway => gateway.name), textColumn('State', state)], gateways);
}

function userTable(users) {
  const keys = ({user, keys}) => keys.map(({access_key, scope}) =>
    tools(make('code', access_key), quiet(scope), action('Revoke', 's3/key/remove', {user, access_key})));
  return table('users', [
    column('User', ({user, display_name: name}) => [user, name !== user && quiet(` ${name}`)]),
    textColumn('Access keys', user => make('div', keys(user))),
    textColumn('Quota', user => quota(user.max_size, user.max_objects)),
    column('Buckets', user => count(user.buckets.length)),
    actionColumn(({user, buckets}) => [
      action('Create key', 's3/key/create', {user}, {suggestions: {bucket: buckets}}),
      action('Remove', 's3/user/remove', {user}),
    ]),
  ], users);
}

function bucketTable(buckets) {
  return table('buckets', [
    column('Bucket', bucket => bucket.bucket, bucket => bucket.bucket),
    textColumn('Owner', bucket => bucket.owner, bucket => bucket.owner),
    column('Objects', bucket => orUnknown(bucket.objects, count), bucket => bucket.objects ?? 0),
    column('Size', bucket => orUnknown(bucket.size, size), bucket => bucket.size ?? 0),
  ], buckets, {order: 'Size'});
}

export function filesScreen() {
  return [
    headline('Shared files', 'File systems'),
    known(read('api/files'), ({file_systems: systems, standbys}) => [
      systems.length ? systems.map(fileSystem) : note('No file systems.'),
      section('Standby servers', table('standby servers', [column('Server', name => name)], standbys)),
    ]),
  ];
}

function fileSystem({name, bytes, files, clients, pools, ranks}) {
  return section(name, [
    make('div.summary',
      fact(orUnknown(bytes, size), 'stored'),
      fact(orUnknown(files, count), 'files'),
      fact(orUnknown(clients, count), 'clients'),
      fact(pools.map((pool, index) => [index > 0 && ', ', link('pool', pool)]), 'pools')),
    table('ranks', [
      column('Rank', rank => rank.rank),
      textColumn('Server', rank => rank.server ?? make('span.bad', 'none')),
      textColumn('State', rank => [rank.state, make('div.error', lines(rank.waits))]),
    ], ranks),
  ]);
}
