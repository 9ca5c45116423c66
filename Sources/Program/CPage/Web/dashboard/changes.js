// The dialog through which every change goes.
//
// The API's description gives its title and fields. The change's preview gives the command and its plan. The request
// names the plan that the user has seen, and fails if that no longer holds.

import {make, update} from '../common/dom.js';
import {joined, sentence} from '../common/format.js';
import {filled, isCurrent, isOutage, read, redraw, refresh, request} from '../common/state.js';
import {button, known, lines, message, properties, quiet, tools} from '../common/widgets.js';
import {mayChange, rights} from './api.js';
import {progress} from './jobs.js';

/**
 * @typedef {object} Options
 * @property {Record<string, any>} [values] The first values of the fields.
 * @property {Record<string, string[]>} [suggestions] The values that fields offer.
 * @property {(values: any) => string} [next] The address to go to afterwards.
 * @property {(values: any) => string | false} [check] Why the form refuses values that the API would take.
 */

const OUTCOME_SECONDS = 8;
const POLL_SECONDS = 0.5;

const dialog = document.querySelector('dialog');
/** @type {Change | null} */
let shown = null;
/** The job that has just ended. */
let lastJob = null;

/**
 * A button that opens the dialog, if the user may make this change.
 * @param {string} label
 * @param {string} route Such as `image/grow`.
 * @param {Record<string, any>} subject The arguments that are given, and get no field.
 * @param {Options} options
 */
export function action(label, route, subject = {}, options = {}) {
  return mayChange(route) && button(label, () => show(new Change(label, route, subject, options)));
}

function show(change) {
  shown = change;
  if (!dialog.open) dialog.showModal();
  redraw();
}

export function closeDialog() {
  shown = null;
  dialog.close();
}

function dismiss() {
  closeDialog();
  redraw();
}

dialog.addEventListener('cancel', dismiss);

export function drawDialog() {
  const former = dialog.querySelector('form');
  update(dialog, shown?.draw());
  const form = dialog.querySelector('form');
  if (!form || form === former) return;
  const first = form.elements[0];
  if (first instanceof HTMLElement) first.focus();
  if (first instanceof HTMLInputElement && first.type === 'text') first.selectionStart = first.value.length;
}

export function outcome() {
  return make('aside', {role: 'status'}, lastJob
    && make('div.check.good', make('b', 'Done: '), make('code', lastJob.command),
      make('pre.quiet', lastJob.output.trim())));
}

function announce(job) {
  lastJob = job;
  setTimeout(() => {
    if (lastJob === job) lastJob = null;
    redraw();
  }, 1000 * OUTCOME_SECONDS);
}

/** One use of the dialog: the form, then the running job, then its result if it has one. */
class Change {
  #job = null;
  #error = '';
  #isSending = false;
  /** The plan that is shown, and the command that it belongs to. */
  #plan = {command: '', digest: ''};
  /** How often the plan has changed under the user's eyes. Each change renews the form. */
  #changes = 0;

  /** @param {Options} options */
  constructor(label, route, subject, options) {
    this.label = label;
    this.path = `api/${route}`;
    this.subject = subject;
    this.values = {...options.values, ...subject};
    this.suggestions = {pool: rights().pools, ...options.suggestions};
    this.next = options.next;
    this.check = options.check;
  }

  draw() {
    return known(read('api/openapi.json', {}, Infinity), description => {
      const operation = description.paths[`/${this.path}`].post;
      const {schema} = operation.requestBody.content['application/json'];
      const subject = Object.entries(filled(this.subject))
        .map(([name, value]) => `${schema.properties[name].title} ${value}`);
      const onsubmit = event => {
        event.preventDefault();
        this.#submit();
      };
      const content = this.#job ? jobContent(this.#job) : this.#form(operation.description, schema);
      return make('form', {'data-key': joined(this.path, ...subject, this.#job?.state, `${this.#changes}`), onsubmit},
        make('div', make('h1', {id: 'dialog-title'}, operation.summary), quiet(joined(...subject))),
        content);
    });
  }

  #form(description, {properties: schemas, required = []}) {
    const {confirm: isDestructive, plan: isPlanned, ...parameters} = schemas;
    const fields = Object.entries(parameters).filter(([name]) => !(name in this.subject));
    // `rbd/` is the beginning of a name, and no mistake yet.
    const given = Object.entries(this.values)
      .filter(([name, value]) => name in parameters && !`${value}`.endsWith('/'));
    const {value: preview, unknown} = read(`${this.path}/preview`, Object.fromEntries(given), 10);
    const loss = preview?.loss ?? [];
    const current = isCurrent(`${this.path}/preview`) ? preview : undefined;
    if (isPlanned && !this.#isSending) this.#notePlan(current);
    const objection = this.check?.(this.values);
    // Enter must not outrun a warning.
    const isConfirmed = !objection && (!isPlanned || current) && (!isDestructive
      || current?.confirm && !current.refusal && this.values.confirm === current.confirm);
    return [
      make('div', message(description)),
      make('div.fields', fields.map(([name, schema]) => this.#field(name, schema, required.includes(name)))),
      loss.length > 0 && make(`div.check.${isDestructive ? 'bad' : 'warn'}`, lines(loss.map(message))),
      isDestructive
        && this.#field('confirm', {title: ['Type ', make('code', preview?.confirm ?? '…'), ' to confirm']}, true),
      make('div', quiet('The same on the command line'),
        unknown ? make('div.command.quiet', message(unknown)) : command(preview?.command ?? '…')),
      make('div.error', {role: 'alert'}, message(sentence(objection || this.#error))),
      tools(
        button('Cancel', dismiss),
        make(isDestructive && loss.length ? 'button.primary.danger' : 'button.primary',
          {disabled: !isConfirmed, 'aria-busy': String(this.#isSending)}, this.label === 'Edit' ? 'Save' : this.label)),
    ];
  }

  /** Notes the plan of a preview. If the same command has another one than before, the user must confirm again. */
  #notePlan(preview) {
    const {command = '', plan} = preview ?? {};
    const isSame = command === this.#plan.command;
    // A plan that is unknown for a moment does not release the request from the last one.
    if (isSame && !plan) return;
    if (isSame && this.#plan.digest && plan.digest !== this.#plan.digest) {
      delete this.values.confirm;
      this.#changes += 1;
      this.#error = 'What this affects has changed. Read it again';
    }
    this.#plan = {command, digest: plan?.digest ?? ''};
  }

  #field(name, schema, required) {
    const value = this.values[name];
    const isNumber = schema.type === 'integer';
    const oninput = ({target}) => {
      this.values[name] = isNumber && target.value ? Number(target.value) : target.value;
      this.#error = '';
      redraw();
    };
    const option = text => make('option', {value: text, selected: text === value}, text);
    const suggestions = this.suggestions[name];
    const control = schema.enum
      ? make('select', {name, required, oninput}, (required && value ? schema.enum : ['', ...schema.enum]).map(option))
      : make('input', {
        name, required, oninput, value, type: isNumber ? 'number' : 'text', min: schema.minimum, max: schema.maximum,
        placeholder: schema.examples && `e.g. ${schema.examples[0]}`, list: suggestions && `${name}-suggestions`,
        autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false',
      });
    return make('label',
      make('span', schema.title, !required && quiet(' optional')),
      control,
      suggestions && make('datalist', {id: `${name}-suggestions`}, suggestions.map(option)),
      schema.description && quiet(message(schema.description)));
  }

  async #submit() {
    if (this.#isSending) return;
    this.#isSending = true;
    this.#error = '';
    redraw();
    const fields = filled({...this.values, plan: this.#plan.digest});
    const answer = await this.#follow(await request('POST', this.path, fields));
    this.#isSending = false;
    this.#finish(answer);
    refresh();
    redraw();
  }

  /** Waits for the end of a job, also while the server cannot be reached. */
  async #follow(answer) {
    while (answer.value?.state === 'running' || this.#job && isOutage(answer)) {
      this.#job = answer.value ?? {...this.#job, output: answer.unknown};
      redraw();
      await new Promise(resolve => setTimeout(resolve, 1000 * POLL_SECONDS));
      answer = await request('GET', `api/job?id=${this.#job.id}`);
    }
    return answer;
  }

  /** @param {import('../common/state.js').Reading} answer */
  #finish({value: job, unknown, status}) {
    const wasLong = this.#job !== null;
    this.#job = job?.result ? job : null;
    if (job?.state !== 'done') {
      this.#error = job?.error ?? (status ? unknown : `${unknown}. The change may have been made: see Jobs.`);
      // The user may have closed the dialog. Only a long job's failure gets a notice on the screen.
      if (!wasLong) show(this);
    } else if (job.result) {
      show(this);
    } else {
      announce(job);
      if (shown !== this) return;
      closeDialog();
      if (this.next) location.hash = this.next(this.values);
    }
  }
}

const command = text => make('code.command', text);
const jobContent = job => job.result ? keys(job.result) : running(job);

function running(job) {
  return [
    command(job.command),
    make('div', progress(job)),
    make('div', 'The work continues if you close this dialog or the tab.'),
    tools(button('Close', dismiss)),
  ];
}

function keys(result) {
  return [
    properties({
      'User': result.user,
      'Access key': make('code', result.access_key),
      'Secret key': make('code', result.secret_key),
    }),
    make('div', 'Copy the secret key now. This page does not show it again.'),
    tools(button('Close', dismiss)),
  ];
}
