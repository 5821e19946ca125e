// The view Why: one denial.

import {h} from './dom.js';
import {bar, step, timeChart} from './charts.js';
import {clock, counted, duration, limitName, number, percent, sentence} from './format.js';
import {copyable, facts, findField, heading, keys, note, policyLink, section} from './parts.js';

export function why({overview: o, detail: r}) {
  if (!r?.id) {
    return [
      note(), heading(r ? 'No such denial is known.' : 'Why was a customer denied?'),
      note(r ? sentence(r.unknown.replace(/^.*?: /, '')) : 'The ID is in the header X-RateLimit-Denial of the answer that the customer got.'),
      findField(), note('A key leads to its latest denial. To see how it stands now, ', h('a', {href: '#/try'}, 'try a request'), '.'), o && keys(o),
    ];
  }
  return [
    note(`Denial ${r.id}, ${r.time.slice(0, 10)} ${clock(r.time)} UTC`), heading(r.summary),
    note(r.degraded ? 'A failure rule decided.' : r.decided_by !== 'breaker' && 'It was denied as the policies are written; no failure was involved.'),
    h('div', {class: 'beside'},
      h('div', {}, r.course && course(r), section('Tell the customer', '', copyable(r.for_customer, 'p')),
        r.raise && section('Or give it twice as much', 'for this key alone; its other limits stay', copyable(r.raise))),
      h('div', {}, r.level && !r.refusal?.startsWith('backend') && usedUp(r.used_up), decision(r), r.now && now(r))),
  ];
}

function course(r) {
  const from = Date.parse(r.course.from), passed = Math.max(r.course.denials.findLastIndex(n => n > 0) + 1, (Date.now() - from) / step);
  const values = r.course.denials.slice(0, passed).map(n => n * 1000 / step);
  return values.length > 0 && section('Denials of this key, a second', 'all nodes',
    timeChart(from, [{name: 'Denied', kind: 'denied', values, height: 150}], {time: r.time, text: 'this denial'}));
}

function usedUp(u) {
  const kinds = ['routes', 'models', 'callers'].filter(kind => u?.[kind]);
  if (kinds.length === 0) return section('Who used it up', '', note('Nobody has counted. That takes requests with the attribute route, model, caller, user or ip.'));
  return section('Who used it up', `of ${number(u.taken)} beyond its half, since ${clock(u.from)}`, kinds.map(kind => [
    h('h3', {}, `By ${kind.slice(0, -1)}`),
    u[kind].map((by, i) => bar(by.name, `${number(by.taken)} (${percent(by.percent / 100)})`, [by.percent / 100], i === 0 ? 'strong' : 'plain')),
  ]));
}

function decision(r) {
  const l = r.decided_by !== 'timeout' && r.level;
  return section('The decision', `${counted(r.denials, 'request', 'requests')} with this ID`, facts([
    ['Limit', r.policy && policyLink(r.policy, limitName(r.policy, r.limit_name))],
    ['Breaker', r.breaker],
    ['Request', [r.route, r.model, r.caller].filter(Boolean).join(', ')],
    ['Level then', l && `${number(l.remaining)} of ${number(l.limit)} ${l.unit} left, ${number(l.cost)} asked for`],
    ['Waited', r.waited_seconds && duration(r.waited_seconds)],
    ['Room again', l && (r.never ? 'never' : `after ${duration(l.retry_after_seconds)}`)],
    ['Decided', r.asked_at && `by ${r.decided_by.replaceAll('_', ' ')} at ${r.node}, asked at ${r.asked_at}`],
    ['No answer', r.missing?.join(', ')],
  ]));
}

function now(r) {
  return section('Its limits now', '', r.now.map(l =>
    bar(limitName(r.policy, l.name), `${number(l.used)} of ${number(l.limit)} used`, [Math.min(1, l.used / l.limit || 0)], l.remaining > 0 ? 'plain' : 'denied')));
}
