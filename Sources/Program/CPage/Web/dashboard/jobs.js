// The commands that the server runs for users. They do not depend on the tab that has started them.

import {make} from '../common/dom.js';
import {date, duration, joined} from '../common/format.js';
import {redraw, refresh, request} from '../common/state.js';
import {button, known, message, note, quiet, tools} from '../common/widgets.js';
import {mayChange, readJobs} from './api.js';
import {headline} from './navigation.js';

const TONES = {running: 'busy', done: 'good', failed: 'bad'};
/** The server answers a shorter job at once, so its dialog has shown the failure. */
const LONG_SECONDS = 2;

async function stop(job) {
  if (!confirm(`Interrupt this command? What it has done is not undone.\n\n${job.command}`)) return;
  const {unknown} = await request('POST', 'api/job/cancel', {id: job.id});
  if (unknown) alert(unknown);
  refresh();
}

export function progress(job) {
  return [
    make('progress', {value: job.progress, 'aria-label': 'Progress'}),
    quiet(joined(job.progress != null && `${Math.floor(100 * job.progress)} %`, job.output.trim().split('\n').at(-1))),
  ];
}

function jobCard(job, control = null) {
  const isRunning = job.state === 'running';
  const seconds = job.ended - job.started;
  const state = seconds >= LONG_SECONDS ? `${job.state} after ${duration(seconds)}` : job.state;
  return make(`div.check.${TONES[job.state]}`, {'data-key': job.id},
    make('div.heading', make('code', job.command), tools(
      quiet(joined(job.user, date(job.started), state)),
      isRunning ? mayChange(job.operation) && button('Stop', () => stop(job)) : control)),
    job.error && make('div.error', message(job.error)),
    isRunning ? progress(job) : make('pre.quiet', job.output.trim()));
}

/** The running jobs, and the user's long jobs that have failed until they are dismissed. */
export function jobNotices(user) {
  const key = `failures dismissed by ${user}`;
  const isNewFailure = job => job.state === 'failed' && job.user === user && job.ended - job.started >= LONG_SECONDS
    && job.ended > Number(localStorage.getItem(key));
  const dismiss = job => {
    localStorage.setItem(key, job.ended);
    redraw();
  };
  const jobs = (readJobs().value?.jobs ?? []).filter(job => job.state === 'running' || isNewFailure(job));
  return make('div.notices', jobs.map(job => jobCard(job, button('Dismiss', () => dismiss(job)))));
}

export function jobsScreen() {
  return [
    headline('Started through this host', 'Jobs'),
    known(readJobs(), ({jobs}) => jobs.length ? jobs.map(job => jobCard(job)) : note('No jobs.')),
  ];
}
