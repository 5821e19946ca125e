// Has the state of the page, asks the node, and follows what the reader does. Views are functions of the state.

import {h, show} from './dom.js';
import {cursor} from './charts.js';
import {cluster} from './cluster.js';
import {clock, sentence} from './format.js';
import {overview, policies, policy} from './overview.js';
import {findField} from './parts.js';
import {requestOf, tryOut} from './try.js';
import {why} from './why.js';

const state = {
  view: null, argument: '', // from the address, which never has a key
  visit: 0, // an answer to an earlier visit is dropped
  overview: null, detail: null, // what all views get once a second, and what one asks for itself
  failures: {}, // of these two
  filter: '', paused: false, hide: sessionStorage.hide === 'true',
};

const explain = text => ask('why', {text, hide: state.hide});

const views = [
  {name: '', tab: 'Overview', draw: overview},
  {name: 'policies', tab: 'Policies', draw: policies, detail: () => ask('policies')},
  {name: 'policy', below: 'Policies', draw: policy, detail: name => ask(`policy?${new URLSearchParams({name})}`)},
  {name: 'why', tab: 'Why', draw: why, detail: id => id ? explain(id) : null},
  {name: 'cluster', tab: 'Cluster', draw: cluster, detail: () => ask('leases'), live: true},
  {name: 'try', tab: 'Try', draw: tryOut},
];

async function ask(path, body) {
  const headers = {'Content-Type': 'application/json', ...sessionStorage.token && {'X-Drossel-Token': sessionStorage.token}};
  let response, answer;
  try {
    response = await fetch(`api/${path}`, {headers, signal: AbortSignal.timeout(5000), ...body && {method: 'POST', body: JSON.stringify(body)}});
    answer = await response.json();
  } catch {
    throw new Error('this node does not respond, so the data is stale. Open the dashboard at another node');
  }
  if (!response.ok) throw Object.assign(new Error(answer.error?.message ?? `error ${response.status}`), {status: response.status});
  return answer;
}

async function load(field, get) {
  const visit = state.visit;
  const [result] = await Promise.allSettled([Promise.resolve(state.argument).then(get)]);
  if (visit !== state.visit || state.paused && field === 'overview' && state.overview) return;
  state.failures[field] = result.reason;
  if (!result.reason || field === 'detail' || isKeptOut(result.reason)) state[field] = result.value;
  draw();
}

async function refresh() {
  const query = new URLSearchParams({...state.view.draw === policy && {policy: state.argument}, ...state.hide && {hide: 1}});
  const digest = () => state.overview?.nodes.find(n => n.name === state.overview.asked_at)?.digest, before = digest();
  await load('overview', () => ask(`overview?${query}`));
  if (state.view.live || state.view.detail && before !== undefined && before !== digest()) load('detail', state.view.detail);
}

const isKeptOut = failure => [401, 403].includes(failure?.status);

async function stayLive() {
  for (;;) {
    const second = new Promise(done => setTimeout(done, 1000));
    if (!state.paused && !document.hidden && !isKeptOut(state.failures.overview)) await refresh();
    await second;
  }
}

function notice() {
  const failure = state.failures.detail ?? state.failures.overview;
  if (!isKeptOut(failure)) return failure && h('p', {class: 'alarm'}, sentence(failure.message));
  if (state.detail?.id) return null; // a tenant reads about its denial
  return h('div', {},
    h('p', {}, failure.status === 401 && !sessionStorage.token ? 'The dashboard needs an access token with the role read. It is kept until you close this tab.' : sentence(failure.message)),
    h('form', {class: 'find', 'data-action': 'token'},
      h('input', {name: 'token', type: 'password', placeholder: 'Access token', 'aria-label': 'Access token', autocomplete: 'off', pattern: '[ -~]+'}), h('button', {}, 'Sign in')));
}

function draw() {
  const {view, overview: o} = state, tab = view.tab ?? view.below;
  const content = h('div', {id: `view-${view.name}`}, view.draw(state));
  show(document.querySelector('header'),
    h('b', {}, h('img', {src: 'icon.svg', width: 20, role: 'presentation'}), 'Drossel'),
    h('nav', {}, views.filter(v => v.tab).map(v => h('a', {href: `#/${v.name}`, 'aria-current': v.tab === tab && 'page'}, v.tab))),
    content.querySelector('#find') ? h('span', {hidden: true}) : findField(),
    h('div', {class: 'tools'}, h('span', {}, o && `${o.cluster}, via ${o.asked_at}`), h('span', {id: 'clock'}, o && `${clock(o.time)} UTC`),
      h('button', {class: 'link', 'data-action': 'hide'}, state.hide ? 'Show keys' : 'Hide keys'),
      h('button', {class: 'link', 'data-action': 'pause'}, state.paused ? 'Resume' : 'Pause')));
  show(document.querySelector('#notice'), notice());
  show(document.querySelector('main'), content);
  document.title = `${tab} · Drossel`;
}

// visit shows the view of the address.
function visit(detail) {
  const [, name = '', argument = ''] = location.hash.split('/');
  const view = views.find(v => v.name === name) ?? views[0];
  if (view.draw === policy || state.view?.draw === policy) state.overview = null;
  if (view !== state.view) state.filter = '';
  Object.assign(state, {view, argument: new URLSearchParams(`=${argument}`).get(''), visit: state.visit + 1, detail: null, failures: {}});
  cursor.at = null;
  draw();
  refresh();
  return load('detail', detail ?? view.detail ?? (() => null));
}

function toHeading() {
  scrollTo(0, 0);
  document.querySelector('h1').focus();
}

const actions = {
  async find(form) {
    const text = form.text.value;
    form.reset();
    history.pushState(null, '', '#/why');
    await visit(() => explain(text));
    if (state.detail?.id) history.replaceState(null, '', `#/why/${state.argument = state.detail.id}`);
    toHeading();
  },
  try: form => load('detail', () => ask('try', requestOf(form))),
  token(form) {
    sessionStorage.token = form.token.value.trim();
    visit();
  },
  hide() {
    sessionStorage.hide = state.hide = !state.hide;
    state.overview = null;
    visit();
  },
  pause() {
    state.paused = !state.paused;
    draw();
  },
  copy(button) {
    getSelection().selectAllChildren(button.previousSibling);
    document.execCommand('copy'); // navigator.clipboard is missing without HTTPS
  },
};

function point(at) {
  if (at === cursor.at) return;
  cursor.at = at;
  draw();
}

addEventListener('hashchange', () => {
  visit();
  toHeading();
});
addEventListener('click', ({target}) => target.matches('button[data-action]') && actions[target.dataset.action](target));
addEventListener('submit', event => {
  event.preventDefault();
  actions[event.target.dataset.action](event.target);
});
addEventListener('input', ({target}) => {
  if (target.id !== 'filter') return;
  state.filter = target.value;
  draw();
});
addEventListener('pointermove', ({target, clientX}) => {
  const chart = target.closest?.('.chart'), box = chart?.firstChild.getBoundingClientRect();
  point(chart ? Math.max(0, Math.floor(chart.dataset.steps * (clientX - box.left) / box.width)) : null);
});
addEventListener('keydown', event => {
  const last = event.target.dataset.steps - 1, move = {ArrowLeft: -1, ArrowRight: 1, Home: -Infinity, End: Infinity}[event.key];
  if (last >= 0 && move) point(Math.max(0, Math.min(last, (cursor.at ?? last) + move)));
  else if (event.key === '/' && !event.target.matches('input, textarea')) document.querySelector('#find').focus();
  else return;
  event.preventDefault();
});

visit();
setTimeout(stayLive, 1000);
