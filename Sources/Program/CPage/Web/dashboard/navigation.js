// The addresses of screens, such as `#/image?name=rbd/vm1`. Names are in the query, where any character is safe.

import {make} from '../common/dom.js';
import {withQuery} from '../common/state.js';
import {quiet, tools} from '../common/widgets.js';
import {mayChange} from './api.js';

export const address = (screen, query = {}) => withQuery(`#/${screen}`, query).replaceAll('%2F', '/');

/** @type {import('../common/inventory.js').Link} */
export const link = (screen, name, text = String(name)) => make('a', {href: address(screen, {name})}, text);

/** Only those who may restore from a target can open it. */
export function targetLink(name, image = undefined, text = name) {
  return mayChange('backup/restore') ? make('a', {href: address('target', {name, image})}, text) : text;
}

export function parseAddress(hash) {
  const [id, ...query] = hash.slice(2).split('?');
  return {id, query: Object.fromEntries(new URLSearchParams(query.join('?')))};
}

/** The top of a screen: what kind of thing it shows, its name, and what can be done with it. */
export function headline(kind, name, ...actions) {
  return make('div.heading.headline', make('div', quiet(kind), make('h1', name)), tools(actions));
}
