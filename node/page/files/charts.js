// SVG charts. Horizontal positions are percentages, so a chart fits any width while its text keeps its size.

import {h, svg} from './dom.js';
import {clock, number, rate, compact, sum} from './format.js';

// step is the length of one step of a time series, in milliseconds.
export const step = 10_000;

// cursor.at is the index of the step that the user points at, or null.
export const cursor = {at: null};

const toPercent = share => `${(100 * share).toFixed(3)}%`;

// roundUp returns a round number of at least n, for the top of an axis.
function roundUp(n) {
  const power = 10 ** Math.floor(Math.log10(Math.max(n, 1)));
  return power * [1, 2, 4, 6, 8, 10].find(factor => factor * power >= n);
}

// A series starts with null for each step without data.
const unknownSteps = values => values.lastIndexOf(null) + 1;

const dataStart = values => toPercent(unknownSteps(values) / values.length);

function area(values, top, kind, y, height) {
  const start = unknownSteps(values);
  const outline = values.slice(start).map(v => `V${(100 - (100 * v) / top).toFixed(1)}h1`).join('');
  return svg(
    'svg',
    {y, height, viewBox: `0 0 ${values.length} 100`, preserveAspectRatio: 'none'},
    svg('path', {class: kind, d: `M${start} 100${outline}V100`}),
  );
}

function panel({name, kind, values, height}, y) {
  const top = roundUp(Math.max(...values));
  const grid = [0, 0.5, 1].map(part => {
    const at = y + height * (1 - part);
    return [
      svg('line', {x1: dataStart(values), x2: '100%', y1: at, y2: at}),
      svg('text', {x: -8, y: at + 4, 'text-anchor': 'end'}, compact(top * part)),
    ];
  });
  return [
    svg('rect', {class: 'track', y, height, width: dataStart(values)}),
    unknownSteps(values) > values.length / 4 && svg('text', {x: 8, y: y + height / 2 + 4}, 'No data'),
    grid,
    area(values, top, kind, y, height),
    svg('text', {y: y - 7, class: kind === 'denied' ? 'red' : 'strong'}, name),
  ];
}

// timeChart stacks panels of rates above a shared time axis that starts at from. The optional mark, {time, text},
// is drawn as a labelled vertical line.
export function timeChart(from, panels, mark) {
  const steps = panels[0].values.length;
  const span = steps * step;
  const tickInterval = steps > 60 ? 300_000 : 120_000;
  let bottom = -8;
  const shapes = panels.map(p => panel(p, (bottom += 32 + p.height) - p.height));
  const verticalLine = share =>
    svg('line', {class: 'mark', x1: toPercent(share), x2: toPercent(share), y1: 20, y2: bottom});
  for (let time = Math.ceil(from / tickInterval) * tickInterval; time < from + 0.96 * span; time += tickInterval) {
    shapes.push(
      svg(
        'text',
        {x: toPercent((time - from) / span), y: bottom + 18, 'text-anchor': 'middle'},
        clock(time).slice(0, 5),
      ),
    );
  }
  const marked = mark && (Date.parse(mark.time) - from) / span;
  const at = Math.min(cursor.at ?? steps, steps - 1);
  if (marked > 0)
    shapes.push(
      verticalLine(marked),
      svg('text', {class: 'strong', x: toPercent(Math.max(marked, 0.5)), y: 15, 'text-anchor': 'end'}, mark.text),
    );
  if (cursor.at !== null) shapes.push(verticalLine((at + 0.5) / steps));
  const description = panels.map(p => `${p.name}: at most ${rate(Math.max(...p.values))} per second.`).join(' ');
  const rates = () => panels.map(p => `${rate(p.values[at])} ${p.name.toLowerCase()}`).join(', ');
  const readout = panels[0].values[at] === null ? 'no data' : `${rates()} per second`;
  return h(
    'div',
    {
      class: 'chart',
      tabindex: 0,
      role: 'group',
      'aria-label': `${description} Arrow keys read the chart.`,
      'data-steps': steps,
    },
    svg('svg', {height: bottom + 26, 'aria-hidden': true}, shapes),
    h(
      'small',
      {'aria-live': cursor.at === null ? 'off' : 'polite'},
      `${clock(from + at * step)}: ${readout}`,
    ),
  );
}

// distribution draws a histogram of keys by usage. Heights are logarithmic, so that one bar cannot dwarf the rest.
export function distribution(keys) {
  const top = Math.log2(1 + Math.max(...keys, 3));
  const describeBar = i => `${number(keys[i])} ${i < 10 ? `from ${10 * i} %` : 'exhausted'}`;
  const description = keys.flatMap((n, i) => (n ? describeBar(i) : [])).join(', ') || 'none';
  return svg(
    'svg',
    {width: 132, height: 27, role: 'img', 'aria-label': `Keys: ${description}`},
    svg('line', {x2: 132, y1: 26.5, y2: 26.5}),
    keys.map((n, i) => {
      const height = n && Math.max(2, (26 * Math.log2(1 + n)) / top);
      const kind = i < 8 ? 'plain' : i < 10 ? 'strong' : 'denied';
      return svg(
        'rect',
        {class: kind, x: 11.6 * i + (i === 10 ? 5 : 0), y: 26 - height, width: 10, height},
        svg('title', {}, describeBar(i)),
      );
    }),
  );
}

export function sparkline(values) {
  const top = Math.max(0, ...values);
  return svg(
    'svg',
    {width: 120, height: 27, role: 'img', 'aria-label': `At most ${rate(top)} denials per second`},
    svg('line', {x1: dataStart(values), x2: 120, y1: 26.5, y2: 26.5}),
    top > 0 && area(values, top, 'denied', 0, 26),
  );
}

// bar draws a horizontal stacked bar of shares (0 to 1), labelled with a name and a figure.
export function bar(name, figure, shares, kind = 'plain') {
  return h(
    'div',
    {class: 'share'},
    h('div', {}, h('span', {}, name), h('span', {}, figure)),
    svg(
      'svg',
      {class: 'segmented', width: '100%', height: 9, 'aria-hidden': true},
      svg('rect', {class: 'track', width: '100%', height: 9}),
      shares.map((share, i) =>
        svg('rect', {class: kind, x: toPercent(sum(shares.slice(0, i))), width: toPercent(share), height: 9}),
      ),
    ),
  );
}

// flows draws a Sankey diagram of partitions: their former owners at the top, and their current owners below.
export function flows(moves, unreachable) {
  const total = sum(moves.map(m => m.partitions));
  const starts = side => {
    let x = 0;
    return new Map(
      [...moves].sort((a, b) => a[side].localeCompare(b[side])).map(m => [m, (x += m.partitions) - m.partitions]),
    );
  };
  const upper = starts('from');
  const lower = starts('to');
  const owners = (side, start, y, textY) =>
    [...new Set(moves.map(m => m[side]))].map(name => {
      const owned = moves.filter(m => m[side] === name);
      const n = sum(owned.map(m => m.partitions));
      const red = !name || unreachable.includes(name);
      return svg(
        'svg',
        {x: toPercent(Math.min(...owned.map(m => start.get(m))) / total), width: toPercent(n / total)},
        svg('rect', {class: red ? 'denied' : 'plain', y, width: '100%', height: 12}, svg('title', {}, `${name}: ${n}`)),
        n > total / 12 && svg('text', {class: red ? 'red' : 'strong', x: 2, y: textY}, `${name || 'no owner'}: ${n}`),
      );
    });
  const band = m => {
    const a = upper.get(m);
    const b = lower.get(m);
    const n = m.partitions;
    return svg('path', {
      class: m.from === m.to ? 'track' : 'admitted',
      d: `M${a} 0C${a} 1 ${b} 1 ${b} 2h${n}C${b + n} 1 ${a + n} 1 ${a + n} 0`,
    });
  };
  const moved = moves.filter(m => m.from !== m.to);
  const stayed = moves.filter(m => m.from === m.to);
  const description = moved
    .slice(0, 10)
    .map(m => `${m.partitions} partitions of ${m.from || 'no owner'} went to ${m.to || 'no owner'}.`)
    .join(' ');
  return svg(
    'svg',
    {
      class: 'segmented',
      width: '100%',
      height: description ? 150 : 34,
      role: 'img',
      'aria-label': description || 'No partition was taken over.',
    },
    owners('from', upper, 20, 13),
    description && [
      svg(
        'svg',
        {y: 32, height: 86, viewBox: `0 0 ${total} 2`, preserveAspectRatio: 'none'},
        [...stayed, ...moved].map(band),
      ),
      owners('to', lower, 118, 145),
    ],
  );
}
