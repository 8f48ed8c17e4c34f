import { expect, it } from 'vitest';
import { net } from '../../src/core/net-changes.js';
import type { Change } from '../../src/core/core-types.js';
import { Real } from '../../src/engine/types.js';

const u = (cells: Record<string, number | null>, old: Record<string, number | null>): Change => [
  'u',
  't',
  [1],
  cells,
  old,
];

it('merges updates of a row and omits reverted ones (E3)', () => {
  expect(net([u({ a: 1 }, { a: 0 }), u({ b: 5 }, { b: 4 }), u({ a: 2 }, { a: 1 }), u({ b: 4 }, { b: 5 })])).toEqual([
    u({ a: 2 }, { a: 0 }),
  ]);
});

it('merges updates into an earlier insert, without NULLs (E3)', () => {
  expect(net([['i', 't', [1], { a: 1, b: 2 }], u({ a: null, c: 3 }, { a: 1, c: null })])).toEqual([
    ['i', 't', [1], { b: 2, c: 3 }],
  ]);
});

it('deletes with the original values (E3)', () => {
  expect(net([u({ a: 1, b: null }, { a: null, b: 2 }), ['d', 't', [1], null, { a: 1, c: 3 }]])).toEqual([
    ['d', 't', [1], null, { b: 2, c: 3 }],
  ]);
});

it('omits a row that was restored (E3)', () => {
  expect(net([['d', 't', [1], null, { a: 1 }], ['i', 't', [1], { a: 2 }], u({ a: 1 }, { a: 2 })])).toEqual([]);
});

it('distinguishes the integer 3 from the real 3 (E3)', () => {
  const change: Change = ['u', 't', [1], { a: new Real(3) }, { a: 3 }];
  expect(net([change])).toEqual([change]);
});

it('treats a column called __proto__ like any other (E3)', () => {
  const cells = Object.assign(Object.create(null) as Record<string, number>, { ['__proto__']: 1 });
  expect(Object.keys(net([['i', 't', [1], cells]])[0]![3]!)).toEqual(['__proto__']);
});

it('orders remaining rows before deleted ones (E3)', () => {
  const gone: Change = ['d', 't', [2], null, {}];
  expect(net([gone, u({ a: 1 }, { a: 0 })])).toEqual([u({ a: 1 }, { a: 0 }), gone]);
});
