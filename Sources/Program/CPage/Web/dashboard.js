// The dashboard: the navigation, and the screen that the address names.

import {make, update} from './common/dom.js';
import {joined} from './common/format.js';
import {clusterName, clusterState} from './common/health.js';
import {reset, start} from './common/state.js';
import {button, note, tools} from './common/widgets.js';
import {SHARED_PATHS, readOverview, readSession} from './dashboard/api.js';
import {closeDialog, drawDialog, outcome} from './dashboard/changes.js';
import {jobNotices, jobsScreen} from './dashboard/jobs.js';
import {logOut, loginScreen} from './dashboard/login.js';
import {address, parseAddress} from './dashboard/navigation.js';
import {accountScreen} from './screens/account.js';
import {backupsScreen, targetScreen} from './screens/backups.js';
import {hostScreen, osdScreen} from './screens/hosts.js';
import {imageScreen, imagesScreen} from './screens/images.js';
import {logScreen, overviewScreen} from './screens/overview.js';
import {poolScreen} from './screens/pool.js';
import {schedulesScreen} from './screens/schedules.js';
import {filesScreen, mirrorScreen, s3Screen} from './screens/services.js';

/**
 * A screen with a label is in the navigation; an optional one only if the cluster has that service.
 * @type {{id: string, draw: (query: any) => any, label?: string, isOptional?: boolean}[]}
 */
const SCREENS = [
  {id: '', draw: overviewScreen, label: 'Overview'},
  {id: 'images', draw: imagesScreen, label: 'Images'},
  {id: 'schedules', draw: schedulesScreen, label: 'Schedules'},
  {id: 'backups', draw: backupsScreen, label: 'Backups', isOptional: true},
  {id: 'mirror', draw: mirrorScreen, label: 'Mirror', isOptional: true},
  {id: 's3', draw: s3Screen, label: 'S3', isOptional: true},
  {id: 'files', draw: filesScreen, label: 'File systems', isOptional: true},
  {id: 'jobs', draw: jobsScreen, label: 'Jobs'},
  {id: 'log', draw: logScreen, label: 'Log'},
  {id: 'account', draw: accountScreen},
  {id: 'host', draw: hostScreen},
  {id: 'osd', draw: osdScreen},
  {id: 'pool', draw: poolScreen},
  {id: 'image', draw: imageScreen},
  {id: 'target', draw: targetScreen},
];

/** It changes together with the readings, so that no screen is drawn from the answers for another. */
let shownAddress = location.hash;

function topBar(current, overview, user) {
  const {tone, words} = clusterState(overview);
  const sections = overview.value?.details.sections ?? [];
  return make('header',
    make('a.brand', {href: address(''), title: words}, make(`i.dot.${tone}`), 'Nacre'),
    make('nav', SCREENS.map(({id, label, isOptional}) => label && (!isOptional || sections.includes(id))
      && make('a', {href: address(id), 'aria-current': id === current && 'page'}, label))),
    tools(make('a.quiet', {href: address('account'), title: 'Password and API tokens'}, user), button('Log out', logOut, {class: 'plain'})));
}

function page() {
  const session = readSession();
  const overview = readOverview();
  if (session.status === 401 || overview.status === 401) {
    document.title = 'Log in · Nacre';
    closeDialog();
    return loginScreen();
  }
  if (!session.value) return make('main', note(session.unknown ?? 'Loading…'));
  const {id, query} = parseAddress(shownAddress);
  const screen = SCREENS.find(each => each.id === id);
  const subject = query.name ? `${id} ${query.name}` : id && screen?.label;
  const cluster = overview.value && clusterName(overview.value);
  document.title = joined(subject, cluster, clusterState(overview).words, 'Nacre');
  return [
    topBar(id, overview, session.value.user),
    make('main', {'data-key': shownAddress, tabindex: -1},
      id !== 'jobs' && jobNotices(session.value.user),
      screen ? screen.draw(query) : note('There is no page at this address.')),
    outcome(),
  ];
}

addEventListener('hashchange', () => {
  shownAddress = location.hash;
  closeDialog();
  reset(SHARED_PATHS);
  scrollTo(0, 0);
  document.querySelector('main').focus({preventScroll: true});
});

start(() => {
  update(document.getElementById('page'), page());
  drawDialog();
});
