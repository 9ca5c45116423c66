// The commands that the server runs for users. They do not depend on the tab that has started them.

import {make} from '../common/dom.js';
import {DAY, date, duration, joined, plural} from '../common/format.js';
import {redraw, refresh, request} from '../common/state.js';
import {button, known, message, note, quiet, tools} from '../common/widgets.js';
import {mayChange, readJobs, readOverview} from './api.js';
import {address, headline} from './navigation.js';

const TONES = {running: 'busy', done: 'good', failed: 'bad'};
/** The server answers a shorter job at once, so its dialog has shown the failure. */
const LONG_SECONDS = 2;

async function stop(job) {
  const warning = 'Nothing is undone. An image that is being rolled back or restored is unusable until you repeat it.';
  if (!confirm(`Interrupt this command?\n\n${job.command}\n\n${warning}`)) return;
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

function jobCard(job, jobs) {
  const isRunning = job.state === 'running';
  const seconds = job.ended - job.started;
  const state = seconds >= LONG_SECONDS ? `${job.state} after ${duration(seconds)}` : job.state;
  return make(`div.check.${TONES[job.state]}`, {'data-key': job.id},
    make('div.heading', make('code', job.command), tools(
      quiet(joined(job.user, date(job.started), state)),
      isRunning && mayChange(job.operation) && button('Stop', () => stop(job)))),
    job.error && (wasRepeated(job, jobs) ? quiet('It was run again later.') : make('div.error', message(job.error))),
    job.advice && make('div.error', message(job.advice)),
    isRunning ? progress(job) : make('pre.quiet', job.output.trim()));
}

/** The jobs are newest first. The error of a repeated job is not shown, because it no longer matters. */
const wasRepeated = (job, jobs) => jobs.find(other => other.command === job.command) !== job;

/** The running jobs, and a line about the user's long jobs that have failed within a day. */
export function jobNotices(user) {
  const jobs = readJobs().value?.jobs ?? [];
  const key = `failures dismissed by ${user}`;
  const since = Math.max(Number(localStorage.getItem(key)), (readOverview().value?.time ?? Infinity) - DAY);
  const failed = jobs.filter(job => job.state === 'failed' && job.user === user && job.ended > since
    && job.ended - job.started >= LONG_SECONDS && !wasRepeated(job, jobs));
  const dismiss = () => {
    localStorage.setItem(key, String(Math.max(...failed.map(job => job.ended))));
    redraw();
  };
  return make('div.notices',
    failed.length > 0 && make('div.check.warn.heading',
      make('a', {href: address('jobs')}, `${plural(failed.length, 'job')} failed`), button('Dismiss', dismiss)),
    jobs.filter(job => job.state === 'running').map(job => jobCard(job, jobs)));
}

export function jobsScreen() {
  return [
    headline('Started through any host', 'Jobs'),
    known(readJobs(), ({jobs}) => jobs.length ? jobs.map(job => jobCard(job, jobs)) : note('No jobs.')),
  ];
}
