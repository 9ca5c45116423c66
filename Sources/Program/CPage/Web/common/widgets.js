// The parts of which screens consist. They know nothing of a cluster.

import {make} from './dom.js';
import {count} from './format.js';
import {choose, chosen} from './state.js';

/** @typedef {import('./dom.js').Content} Content */

export const quiet = text => make('span.quiet', text);
export const note = (...text) => make('p.note', text);
export const fact = (value, name) => make('div.fact', make('b', value), quiet(name));
export const title = (left, right) => make('div.title', make('span', left), make('span', right));
export const lines = items => items.map(item => make('div', item));
export const tools = (...items) => make('div.tools', items);
export const button = (text, onclick, attributes = {}) =>
  make('button', {type: 'button', onclick, ...attributes}, text);
export const unknown = (reason = undefined) => make('span.warn', {title: reason}, 'unknown');
export const orUnknown = (value, format) => value == null ? unknown() : format(value);
export const unknownNote = reason => make('div.check.warn', make('b', 'Unknown: '), message(reason));

/** A message of the cluster, in which backticks quote commands. */
export const message = text => text.split('`').map((part, index) => index % 2 ? make('code', part) : part);

export function section(heading, content, ...controls) {
  return make('section', {'aria-label': heading}, make('div.heading', make('h2', heading), tools(controls)), content);
}

/**
 * Draws the value of a reading, and says if it is missing or old.
 * @param {import('./state.js').Reading} reading
 * @param {(value: any) => Content} draw
 * @param {(reason: string) => Content} explain
 */
export function known({value, unknown, status}, draw, explain = unknownNote) {
  if (status < 500) return make('div.check.warn', message(unknown));
  return make('div',
    unknown && explain(unknown),
    value === undefined ? !unknown && note('Loading…') : make(unknown ? 'div.stale' : 'div', draw(value)));
}

/** @param {number} share From 0 to 1. */
export function bar(share, tone = share >= 0.95 ? 'bad' : share >= 0.85 ? 'warn' : '') {
  const percent = Math.min(100, 100 * (share || 0));
  return make(`progress.${tone}`, {max: 100, value: percent.toFixed(1), 'aria-label': `${count(percent)} %`});
}

/** @param {Record<string, Content>} fields Those that are false or undefined do not apply. */
export function properties(fields) {
  const rows = Object.entries(fields).filter(([, value]) => value !== false && value !== undefined);
  return make('dl.card', rows.map(([name, value]) => make('div', make('dt', name), make('dd', value))));
}

/** A field whose text is the choice `name`. */
export function filterField(name, label) {
  const oninput = event => choose(name, event.target.value);
  return make('input', {type: 'search', placeholder: label, 'aria-label': label, value: chosen(name, ''), oninput});
}

/** @param {Record<string, string>} labels By value of the choice `name`. */
export function switcher(name, current, labels) {
  return make('div.switcher', {role: 'group', 'aria-label': name}, Object.entries(labels).map(([value, label]) =>
    button(label, () => choose(name, value), {'aria-pressed': String(value === current)})));
}

/**
 * @typedef {object} Column
 * @property {string} name
 * @property {(item: any) => Content} cell
 * @property {'text' | 'actions'} [kind] The default is a number.
 * @property {((item: any) => number | string) | string} [sort] The value to sort by, or the server's name of the order.
 */

/** @returns {Column} */
export const column = (name, cell, sort = undefined) => ({name, cell, sort});
/** @returns {Column} */
export const textColumn = (name, cell, sort = undefined) => ({name, cell, sort, kind: 'text'});
/** @returns {Column} */
export const actionColumn = cell => ({name: 'Actions', cell: item => tools(cell(item)), kind: 'actions'});

/** The column by which a table is sorted. */
export const sortColumn = (name, columns, order) => columns.find(each => each.name === chosen(`${name} order`, order));

/** Texts ascend, and numbers descend. */
const compare = (a, b) => typeof a === 'string' ? a.localeCompare(b) : b - a;

/**
 * @param {string} name What the rows are, such as `snapshots`.
 * @param {Column[]} columns
 * @param {any[]} items
 * @param {{order?: string, rows?: number}} options The column to sort by, and the number of rows, at first.
 */
export function table(name, columns, items, {order, rows = 25} = {}) {
  if (!items.length) return note(`No ${name}.`);
  const sorting = sortColumn(name, columns, order);
  const key = sorting?.sort;
  const sorted = typeof key === 'function' ? [...items].sort((a, b) => compare(key(a), key(b))) : items;
  const limit = chosen(`${name} rows`, rows);
  // On a phone, a table of numbers scrolls. Any other becomes a list, whose cells need labels.
  const isList = columns.some(each => each.kind);
  const head = each => make(`th.${each.kind ?? ''}`, {'aria-sort': each === sorting && 'other'},
    each.sort ? button(each.name, () => choose(`${name} order`, each.name)) : each.name);
  const row = item => make('tr', columns.map(each =>
    make(`td.${each.kind ?? ''}`, {'data-label': isList && each.name}, each.cell(item))));
  return make('div',
    make('div.card', make(isList ? 'table.list' : 'table', {'aria-label': name},
      make('thead', make('tr', columns.map(head))),
      make('tbody', sorted.slice(0, limit).map(row)))),
    items.length > limit && more(`Show more of ${count(items.length)}`, `${name} rows`, 4 * limit));
}

/** Moves through a list of which the server sends `rows` at a time. The choice `name` is the offset. */
export function pager(name, rows, total) {
  const offset = chosen(name, 0);
  return (total > rows || offset > 0) && make('div.tools.more',
    button('Previous', () => choose(name, offset - rows), {disabled: !offset}),
    button('Next', () => choose(name, offset + rows), {disabled: offset + rows >= total}),
    quiet(`${count(offset + 1)} to ${count(Math.min(offset + rows, total))} of ${count(total)}`));
}

export const more = (text, name, value) => make('div.more', button(text, () => choose(name, value)));
