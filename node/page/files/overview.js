// The Overview, Policies and Policy views.

import {h} from './dom.js';
import {plural} from './format.js';
import {gaps} from './gaps.js';
import {failingKeys, unusualNotice} from './signals.js';
import {
  advice,
  checks,
  events,
  searchForm,
  heading,
  keyLink,
  keys,
  limits,
  note,
  policyLink,
  section,
  table,
} from './components.js';

// answer shows a question and the node's answer to it, followed by the extra content.
function answer(id, question, a, extra) {
  return h(
    'div',
    {id},
    h('h2', {}, question),
    a
      ? [h('p', {class: a.alarm ? 'headline alarm' : 'headline'}, a.headline), note(a.detail), extra]
      : note('No data yet.'),
  );
}

// mostDenied returns the key with the most denials. A key has one row for each limit that denied it.
function mostDenied(rows) {
  const totals = new Map();
  for (const k of rows)
    totals.set(k.key, {...k, ...totals.get(k.key), denied: k.denied + (totals.get(k.key)?.denied ?? 0)});
  return [...totals.values()].sort((a, b) => b.denied - a.denied)[0];
}

export function overview({overview: o}) {
  const topKey = mostDenied(o?.keys ?? []);
  return [
    h('div', {class: 'visually-hidden'}, heading('Overview')),
    h(
      'div',
      {class: 'answers'},
      h(
        'div',
        {},
        h('h2', {}, 'Why was a customer denied?'),
        searchForm(),
        note(
          'The ID is in the response that the customer received.',
          topKey?.denied > 0 && [
            ' Most denied: ',
            keyLink(topKey),
            `, ${plural(topKey.denied, 'time', 'times')} in 5 minutes.`,
          ],
        ),
      ),
      answer('fullness', 'Which limits are exhausted, and for whom?', o?.fullness, o && advice(o.fullness)),
      answer(
        'health',
        'Is the cluster healthy?',
        o?.health,
        o?.health.alarm && h('a', {href: '#/cluster'}, 'What to do'),
      ),
    ),
    o && [gaps(o), unusualNotice(o)],
    o && [h('div', {class: 'beside'}, checks(o), events(o, 5)), limits(o), keys(o), failingKeys(o)],
  ];
}

const maxListed = 50;

export function policies({overview: o, detail: all, filter}) {
  if (!all) return heading('Policies');
  if (all.length === 0) return [heading('Nothing is limited.'), o && advice(o.fullness)];
  const found = all.filter(p => p.name.toLowerCase().includes(filter.trim().toLowerCase()));
  return [
    heading(`${plural(all.length, 'policy is', 'policies are')} in force.`),
    h(
      'div',
      {class: 'find'},
      h('input', {id: 'filter', type: 'search', placeholder: 'Find a policy', 'aria-label': 'Find a policy'}),
    ),
    section(
      'By name',
      '',
      table(found.slice(0, maxListed), [
        ['Policy', '', p => h('b', {}, policyLink(p.name))],
        ['Key', '', p => p.key?.join(', ') || 'none (shared by all callers)'],
        ['Limits', '', p => p.limits.map(line => h('div', {}, line))],
      ]),
    ),
    found.length > maxListed &&
      note(`${plural(found.length - maxListed, 'more policy matches', 'more policies match')}.`),
  ];
}

export function policy({overview: o, detail: text, argument: name, hide}) {
  if (!o) return [note(`Policy ${name}`), heading(name)];
  return [
    note(`Policy ${name}`),
    heading(o.fullness.headline, o.fullness.alarm),
    note(o.fullness.detail),
    gaps(o),
    unusualNotice(o),
    h(
      'div',
      {class: 'beside'},
      checks(o),
      text &&
        section(
          'Definition',
          '',
          hide ? note('Hidden, because it may name keys.') : h('div', {class: 'box'}, h('pre', {}, text)),
        ),
    ),
    limits(o),
    keys(o),
    failingKeys(o),
  ];
}
