// Numbers and times as text.

export const DAY = 86400;

const SIZE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
const TIME_UNITS = Object.entries({year: 365 * DAY, month: 30 * DAY, day: DAY, hour: 3600, minute: 60});
const numbers = new Intl.NumberFormat('en');
/** @type {Intl.DateTimeFormatOptions} */
const TIME = {hour: 'numeric', minute: '2-digit', timeZoneName: 'short'};
const times = new Intl.DateTimeFormat([], TIME);
const dates = new Intl.DateTimeFormat([], {year: 'numeric', month: 'short', day: 'numeric', ...TIME});

export const count = number => numbers.format(Math.round(number));
export const plural = (number, word) => `${count(number)} ${word}${number === 1 ? '' : 's'}`;
export const sum = (items, value) => items.reduce((total, item) => total + value(item), 0);
export const sentence = text => text.charAt(0).toUpperCase() + text.slice(1);
export const joined = (...parts) => parts.filter(Boolean).join(' · ');

/** @param {number} bytes */
export function size(bytes) {
  let index = 0;
  for (; bytes >= 1024 && index < SIZE_UNITS.length - 1; index++) bytes /= 1024;
  return `${bytes >= 99.5 || !index ? Math.round(bytes) : Number(bytes.toFixed(1))} ${SIZE_UNITS[index]}`;
}

/** Only positive limits apply. */
export function quota(bytes, objects) {
  return joined(bytes > 0 && size(bytes), objects > 0 && plural(objects, 'object')) || 'none';
}

/** @param {number} seconds */
export function duration(seconds) {
  const [name, length] = TIME_UNITS.find(([, length]) => seconds >= 2 * length) ?? ['second', 1];
  return plural(Math.round(seconds / length), name);
}

/** @param {number | string} time Seconds since 1970, or ISO 8601. */
export const date = time => dates.format(typeof time === 'number' ? 1000 * time : Date.parse(time));

/** The start of an axis. The day is left out if the axis is short. */
export const clock = (time, length) => (length > DAY / 2 ? dates : times).format(1000 * time);

/** Both are seconds since 1970. */
export const age = (time, now) => `${duration(Math.max(0, now - time))} ago`;
