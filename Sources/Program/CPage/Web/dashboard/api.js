// The readings that all screens share.

import {make} from '../common/dom.js';
import {age, date} from '../common/format.js';
import {read} from '../common/state.js';

export const SHARED_PATHS = ['api/jobs', 'api/overview', 'api/rights', 'api/session'];

export const readJobs = () => read('api/jobs', {}, 2);
export const readOverview = () => read('api/overview', {}, 2);
export const readSession = () => read('api/session', {}, 10);

/** The changes that the user may try, and the pools whose images the user may change. */
export const rights = () => read('api/rights', {}, 30).value ?? {changes: [], pools: []};
export const mayChange = route => rights().changes.includes(route.replaceAll('/', '_'));

/** By the cluster's clock, because that of the browser may be wrong. */
export function ago(time) {
  const {value, unknown} = readOverview();
  return make('time', {title: date(time)}, value && !unknown ? age(time, value.time) : date(time));
}
