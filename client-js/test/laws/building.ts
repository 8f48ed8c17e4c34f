/** The project that every trial starts with. Each id and each text occurs only once, so it can be traced. */
import type { Transaction } from '../../src/index.js';

const TEXT = { type: 'string' };
const INTEGER = { type: 'integer' };
const text = (options: object): object => ({ ...TEXT, 'x-sql': options });
const list = (properties: object, options: object = {}): object => ({
  type: 'array',
  'x-sql': options,
  items: { type: 'object', required: ['id'], properties: { id: TEXT, ...properties } },
});
const addToTotal = (name: string, event: string, amount: string): object => ({
  [name]: `CREATE TRIGGER "${name}" AFTER ${event} ON element BEGIN UPDATE total SET area = area + ${amount}; END`,
});
const contractorOf = (storey: number): object => ({
  '*': { write: true },
  element: { read: { storey }, write: true, hide: ['checks.fee'] },
});

export const SHARED_TEXTS = ['report', 'story', 'remark'];
/** The properties of a comment that refer to an element, with their `onDelete`. */
export const REFERENCES = { about: 'cascade', mentions: 'set null', blocks: 'restrict' };
/** The original names of the properties that `RENAMED` renames. */
export const FORMER_NAMES: Record<string, string> = { title: 'name', summary: 'report' };

const CHECK = { label: TEXT, fee: INTEGER, remark: text({ sharedText: 'plain' }), steps: list({ task: TEXT }) };
const ELEMENT = {
  rank: TEXT,
  storey: INTEGER,
  name: TEXT,
  color: TEXT,
  area: INTEGER,
  photo: { ...TEXT, format: 'asset' },
  report: text({ sharedText: 'plain' }),
  story: text({ sharedText: 'rich' }),
  checks: list(CHECK),
};

/** The contract, with other properties of an element. Those that are undefined are dropped. */
export function contractWith(changed: object = {}): object {
  const references = Object.entries(REFERENCES).map(([name, onDelete]) => [
    name,
    text({ references: 'element', onDelete }),
  ]);
  return {
    type: 'object',
    properties: {
      element: list({ ...ELEMENT, ...changed }, { order: 'rank' }),
      comment: list({ body: TEXT, ...Object.fromEntries(references) }),
      total: list({ area: INTEGER }),
    },
    'x-sql': {
      triggers: {
        ...addToTotal('added', 'INSERT', 'coalesce(NEW.area, 0)'),
        ...addToTotal('resized', 'UPDATE OF area', 'coalesce(NEW.area, 0) - coalesce(OLD.area, 0)'),
        ...addToTotal('removed', 'DELETE', '-coalesce(OLD.area, 0)'),
      },
    },
    // The roles name the list of checks.
    ...('checks' in changed ? {} : { 'x-access': { mason: contractorOf(1), roofer: contractorOf(2) } }),
  };
}

export const RENAMED = {
  name: undefined,
  title: text({ renamedFrom: 'name' }),
  report: undefined,
  summary: text({ sharedText: 'plain', renamedFrom: 'report' }),
  checks: undefined,
  inspections: list(CHECK, { renamedFrom: 'checks' }),
};

export function insertRows(t: Transaction): void {
  t.insert('total', { id: 'sum', area: 0 });
  t.insert('element', {
    id: 'wall',
    rank: 'a1',
    storey: 1,
    name: 'North',
    color: 'white',
    area: 20,
    report: 'plaster looks dry',
    story: 'built last spring',
    checks: [
      { id: 'fire', label: 'Flames', fee: 500, remark: 'due soon', steps: [{ id: 'ignite', task: 'Light' }] },
      { id: 'sound', label: 'Noise' },
    ],
  });
  t.insert('element', { id: 'door', rank: 'a2', storey: 1, name: 'Entry', area: 2 });
  t.insert('element', { id: 'roof', rank: 'a3', storey: 2, name: 'Flat', area: 100 });
  t.insert('comment', { id: 'question', body: 'Why', about: 'wall' });
  t.insert('comment', { id: 'hint', body: 'Look', mentions: 'wall' });
}
