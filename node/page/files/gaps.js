// The limits that are configured, but do not apply to live traffic.

import {h} from './dom.js';
import {note, policyLink, section} from './components.js';

const gap = g => [
  h('p', {class: !g.may_be_intended && 'alarm'}, g.fact),
  note(g.remedy, g.policy && [' ', policyLink(g.policy, 'Show the policy')]),
];

export const gaps = o =>
  o.gaps?.length > 0 && section('Limits that do not apply', '', h('div', {id: 'gaps'}, ...o.gaps.flatMap(gap)));
