import { expect, it } from 'vitest';
import { createProjects, parameterText, readParameter, type RoleParameter } from '../../src/projects/index.js';
import { typesOf } from '../../src/tools/typescript.js';

const properties = {
  id: { type: 'string' },
  floor: { type: 'integer' },
  x: { type: 'number' },
  done: { type: 'boolean' },
};
const tables = { properties: { wall: { type: 'array', items: { type: 'object', properties } } } };
const read = [{ id: ['$ids', '$$5', '$user'], floor: '$floors' }, { x: { min: 0, max: '$east' } }];
const document = {
  ...tables,
  'x-access': { guest: { '*': { read: true } }, crew: { wall: { read, write: { done: '$done', id: '$ids' } } } },
};
const IDS: RoleParameter = { name: 'ids', type: 'string', isList: true };
const FLOORS: RoleParameter = { name: 'floors', type: 'number', isList: true };
const EAST: RoleParameter = { name: 'east', type: 'number', isList: false };
const DONE: RoleParameter = { name: 'done', type: 'boolean', isList: true };

it('lists the roles of a project with the types of their parameters', async () => {
  const projects = createProjects({ url: 'http://fake' }, { fetch: async () => Response.json({ document, hash: '' }) });
  expect(await projects.roles('a'.repeat(32))).toEqual([
    { name: 'guest', parameters: [] },
    { name: 'crew', parameters: [IDS, FLOORS, EAST, DONE] },
  ]);
});

it.each<[RoleParameter, string, unknown]>([
  [IDS, 'L3, 4', ['L3', '4']],
  [IDS, '', []],
  [IDS, '["a, b"," c"]', ['a, b', ' c']],
  [IDS, '[null]', [null]],
  [FLOORS, '1, -2', [1, -2]],
  [FLOORS, '{"min":1}', { min: 1 }],
  [EAST, '2.5', 2.5],
  [DONE, 'false', [false]],
])('reads and shows the parameter %j as %j', (parameter, text, value) => {
  expect([readParameter(parameter, text), parameterText(parameter, value)]).toEqual([value, text]);
});

it.each(['one', '[1', '9007199254740993'])('rejects %j for a number', (text) => {
  expect(() => readParameter(FLOORS, text)).toThrow('floors must be a number');
});

it('generates the same row types for a contract with roles (G1)', () => {
  const wall = (text: string): string => /export interface Wall \{[^}]*\}/.exec(text)![0];
  expect(wall(typesOf(document, 'site'))).toBe(wall(typesOf(tables, 'site')));
});
