// Sections that appear only when there is something to report: unusual usage, errors by key, and hot keys.

import {h} from './dom.js';
import {compact, number, plural} from './format.js';
import {keyLink, policyLink, section, table} from './components.js';
import {usageURL} from './usage.js';

const keyColumn = ['Key', '', k => [keyLink(k), k.policy && h('small', {}, policyLink(k.policy))]];

export const unusualNotice = o =>
  o.unusual_subjects &&
  section(
    'Unusual usage',
    '',
    Object.entries(o.unusual_subjects).map(([policy, n]) =>
      h(
        'p',
        {class: 'alarm'},
        `${plural(n, 'customer', 'customers')} of ${policy} ${n === 1 ? 'is' : 'are'} far above their recent days. `,
        h('a', {href: usageURL({policy})}, 'See who'),
      ),
    ),
  );

export const failingKeys = o =>
  o.failing_keys &&
  section(
    'Top keys by errors',
    'last 5 minutes',
    table(o.failing_keys, [
      keyColumn,
      ['Errors', 'number', k => number(k.errors ?? 0)],
      ['Fallbacks', 'number', k => number(k.fallbacks ?? 0)],
      ['Failed calls', 'number', k => number(k.failed_calls ?? 0)],
    ]),
  );

export const hotKeys = o =>
  o.forwarded_keys &&
  section(
    'Hot keys',
    'checks that other nodes sent to the owner, last 5 minutes',
    table(o.forwarded_keys, [
      keyColumn,
      ['Owner', '', k => k.owner],
      ['Forwarded', 'number', k => `about ${compact(k.forwarded)}`],
    ]),
  );
