// A host, and a disk with its OSD.

import {make} from '../common/dom.js';
import {count, duration, joined, plural} from '../common/format.js';
import {device, trouble, usage} from '../common/inventory.js';
import {read} from '../common/state.js';
import {
  actionColumn, bar, column, fact, known, message, orUnknown, properties, section, table, textColumn, unknown,
} from '../common/widgets.js';
import {action} from '../dashboard/changes.js';
import {headline, link} from '../dashboard/navigation.js';

const mark = ({id, in: isIn}) => isIn ? action('Mark out', 'osd/out', {id}) : action('Mark in', 'osd/in', {id});
const used = osd => osd.up ? usage(osd) : unknown('The OSD is down.');
const latency = osd => osd.up ? `${osd.commit_ms} ms` : unknown('The OSD is down.');
const maintenanceNote = () =>
  make('div.check.warn', make('b', 'In maintenance: '), 'an OSD that is down is not marked out.');

export function hostScreen({name}) {
  const subject = {host: name};
  return known(read('api/host', {name}, 3), ({host, maintenance, osds}) => [
    headline('Host', name,
      maintenance
        ? action('End maintenance', 'maintenance/end', subject)
        : action('Start maintenance', 'maintenance/start', subject),
      host.state.startsWith('drain')
        ? action('Undo drain', 'host/undrain', subject)
        : action('Drain', 'host/drain', subject)),
    make('div.summary',
      fact(make(host.state.endsWith('down') ? 'span.bad' : 'span', host.state), 'state'),
      fact(`${host.osds_up} of ${osds.length}`, 'OSDs up'),
      fact(osds.length && !host.osds_up ? unknown() : usage(host), 'used'),
      fact(count(host.pgs), 'PGs'),
      fact(host.monitors.length ? `${host.monitors_here} of ${host.monitors.length}` : 'none', 'monitors'),
      fact(host.gateway ?? 'none', 'gateway')),
    maintenance && maintenanceNote(),
    host.state === 'draining'
      && make('div.check.busy', make('b', 'Draining: '), `${plural(host.pgs, 'PG')} left to move.`),
    section('Disks', table('disks', [
      column('OSD', osd => link('osd', osd.id, `osd.${osd.id}`)),
      textColumn('State', osd => trouble(osd) ?? 'up'),
      textColumn('Device', osd => device(osd) || unknown()),
      column('PGs', osd => orUnknown(osd.pgs, count)),
      column('Write latency', latency),
      column('Used', used),
      column('Full', osd => osd.up && bar(osd.bytes_used / osd.bytes)),
      actionColumn(mark),
    ], osds)),
  ]);
}

export function osdScreen({name}) {
  return known(read('api/osd', {id: name}, 3), ({host, osd, maintenance, problems}) => [
    headline(host ? ['Disk in ', link('host', host)] : 'Disk', `osd.${osd.id}`, mark(osd)),
    make('div.summary',
      fact(make(osd.up ? 'span' : 'span.bad', joined(osd.up ? 'up' : 'down', osd.in ? 'in' : 'out')), 'state'),
      osd.out_in_seconds > 0 && fact(duration(osd.out_in_seconds), 'until it is marked out'),
      fact(used(osd), 'used'),
      fact(orUnknown(osd.pgs, count), 'PGs'),
      fact(latency(osd), 'write latency')),
    maintenance && maintenanceNote(),
    make('div', problems.map(problem => make('div.check.warn', message(problem)))),
    section('Drive', drive(osd.disk ?? {})),
  ]);
}

function drive(disk) {
  return properties({
    'Device': disk.device ?? unknown(),
    'Class': disk.device_class ?? unknown(),
    'Encrypted': orUnknown(disk.encrypted, isEncrypted => isEncrypted ? 'yes' : 'no'),
    'Model': disk.model ?? unknown(),
    'Serial number': disk.serial ?? unknown(),
    'SMART': orUnknown(disk.smart_passed, hasPassed => hasPassed ? 'passed' : make('b.bad', 'expects to fail')),
    'Wear': orUnknown(disk.wear_percent, percent => `${percent} %`),
    'Media errors': orUnknown(disk.media_errors, count),
    'Repaired copies': orUnknown(disk.repairs, count),
  });
}
