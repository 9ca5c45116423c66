// Logging in and out. The session is a cookie, which scripts cannot read.

import {make} from '../common/dom.js';
import {sentence} from '../common/format.js';
import {choose, chosen, request, reset} from '../common/state.js';

async function logIn(event) {
  event.preventDefault();
  choose('login error', '');
  const {unknown} = await request('POST', 'api/session', Object.fromEntries(new FormData(event.target)));
  if (unknown) choose('login error', unknown);
  else reset();
}

/** Loads the page again, so that nothing of this user stays in it. */
export async function logOut() {
  const {unknown, status} = await request('DELETE', 'api/session');
  if (unknown && status !== 401) alert(`You are still logged in: ${unknown}`);
  else location.reload();
}

export function loginScreen() {
  const field = (label, attributes) => make('label', label, make('input', {required: true, ...attributes}));
  return make('main.login', {'data-key': 'login'}, make('form.card', {onsubmit: logIn},
    make('h1', make('img', {src: 'page/common/icon.svg', alt: '', width: 26, height: 26}), 'Nacre'),
    field('Name', {name: 'name', autocomplete: 'username', autocapitalize: 'none', autofocus: true}),
    field('Password', {name: 'password', type: 'password', autocomplete: 'current-password'}),
    make('div.error', {role: 'alert'}, sentence(chosen('login error', ''))),
    make('button.primary', 'Log in')));
}
