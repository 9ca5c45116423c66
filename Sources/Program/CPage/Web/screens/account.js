// The user's own password and API tokens.

import {make} from '../common/dom.js';
import {date, sentence} from '../common/format.js';
import {choose, chosen, filled, read, refresh, request} from '../common/state.js';
import {actionColumn, button, column, known, note, properties, quiet, section, table, textColumn} from '../common/widgets.js';
import {readSession} from '../dashboard/api.js';
import {headline} from '../dashboard/navigation.js';

const field = (label, attributes) => make('label', label, make('input', {required: true, ...attributes}));
const password = (label, name, autocomplete) => field(label, {name, type: 'password', autocomplete});

/** A form whose outcome is the choice `name`. `send` gets its fields, and returns a reading. */
function form(name, label, fields, send) {
  const onsubmit = async event => {
    event.preventDefault();
    const element = event.target;
    choose(name, {});
    const answer = await send(filled(Object.fromEntries(new FormData(element))));
    if (answer.value) element.reset();
    refresh();
    choose(name, answer);
  };
  return make('form.card.account', {onsubmit, 'aria-label': label},
    make('div.fields', fields),
    make('div.error', {role: 'alert'}, sentence(chosen(name, {}).unknown ?? '')),
    make('div.tools', make('button.primary', label)));
}

function changePassword({repeated, ...fields}) {
  if (repeated !== fields.new_password) return {unknown: 'the new passwords differ'};
  return request('POST', 'api/password', fields);
}

async function revoke(name) {
  choose('token', await request('POST', 'api/token/remove', {name}));
  refresh();
}

function tokenTable({tokens}) {
  const ownName = token => token.name.slice(token.name.indexOf('/') + 1);
  return table('tokens', [
    column('Token', ownName),
    textColumn('Created', token => date(token.created)),
    textColumn('Expires', token => token.expires ? date(token.expires) : 'with your key'),
    actionColumn(token => button('Revoke', () => revoke(ownName(token)))),
  ], tokens);
}

export function accountScreen() {
  const {user, entity} = readSession().value;
  const secret = chosen('token', {}).value?.token;
  return [
    headline(`User with the rights of ${entity}`, user),
    section('Password', [
      form('password', 'Change password', [
        password('Present password', 'password', 'current-password'),
        password('New password', 'new_password', 'new-password'),
        password('Repeat it', 'repeated', 'new-password'),
      ], changePassword),
      chosen('password', {}).value && note('The password is changed. Your other sessions have ended.'),
    ]),
    section('API tokens', [
      known(read('api/tokens'), tokenTable),
      secret && make('div.check.good', properties({'New token': make('code', secret)}),
        'Copy it now. This page does not show it again.'),
      form('token', 'Create token', [
        field('Name', {name: 'name', autocomplete: 'off', placeholder: 'e.g. ansible'}),
        field(make('span', 'Expires after', quiet(' optional')), {name: 'expires', required: false, placeholder: 'e.g. 90d'}),
        password('Your password', 'password', 'current-password'),
      ], fields => request('POST', 'api/token/create', fields)),
    ]),
  ];
}
