/** The six laws at the top of SPEC.md, as checks of one trial. They know nothing about particular edits. */
import type { RejectedEdit } from '../../src/index.js';
import type { ENDINGS } from './actions.js';
import type { Disturbance } from './disturbances.js';
import { applyChange, differences, isRow, pick, propertyOf, rowOf, targetOf, type Facts } from './facts.js';

export interface Evidence {
  means: Facts;
  merges: boolean | undefined;
  ending: keyof typeof ENDINGS;
  mayRefuse: Disturbance['mayRefuse'];
  /** The server's rows before the edit. */
  start: Facts;
  /** After the edit, if it arrived before the disturbance. */
  applied?: Facts;
  /** After the disturbance. */
  disturbed: Facts;
  /** After everything was answered. */
  end: Facts;
  /** After all rejected edits were retried. */
  retried: Facts;
  /** The properties that the contract has lost. */
  dropped: string[];
  /** Whether a row refers to a file that the server lacks. */
  isFileMissing: boolean;
  /** What the author was told: by `store.rejected`, by errors of the edit, and by the undo manager. */
  listed: readonly RejectedEdit[];
  thrown: string[];
  undoReports: string[];
  /** What the author's windows show at the end, and what a new store loads. */
  shown: Facts[];
  loaded: Facts;
}

/** What a trial should lead to. */
interface Model {
  /** The project with only the others' changes. */
  reference: Facts;
  /** The project with the edit too. */
  edited: Facts;
  mayRefuseEdit: boolean;
  mayRefuseUndo: boolean;
}

type Law = (evidence: Evidence, model: Model) => Iterable<string>;

const LAWS: Law[] = [
  function* undoRestoresTheReference(evidence, { reference, edited, mayRefuseUndo }) {
    const { ending, end, applied } = evidence;
    if (ending !== 'undo' || (mayRefuseUndo && isToldOfUndo(evidence))) return;
    yield* compare(end, reference, differences(reference, edited));
    if (!applied && orderOf(end) !== orderOf(reference)) yield `the rows are ${orderOf(end)}`;
  },

  function* editTakesEffectOrReturns(evidence, { reference, edited, mayRefuseUndo }) {
    const { ending, means, applied, end, listed, thrown, isFileMissing } = evidence;
    if (isFileMissing && listed.length === 0) yield 'the file is neither uploaded nor listed';
    if (ending === 'undo' || thrown.length > 0) return;
    if (ending === 'redo' && mayRefuseUndo && isToldOfUndo(evidence)) return;
    const missed = Object.keys(means).filter((fact) => (applied ?? end)[fact] !== means[fact]);
    for (const fact of missed) if (!isListed(fact, evidence)) yield `${fact} is neither saved nor listed`;
    if (missed.length === 0) yield* compare(end, edited, differences(reference, edited));
  },

  function* nothingElseChanges({ start, means, applied, end }, { reference, edited }) {
    yield* compare(end, reference, differences(end, edited));
    if (applied) yield* compare(applied, start, differences(applied, applyChange(start, means)));
  },

  function* refusalsHaveACause(evidence, { mayRefuseEdit, mayRefuseUndo }) {
    const { ending, means, start, applied, disturbed, end, listed, thrown, isFileMissing } = evidence;
    const hasCause = mayRefuseEdit || (ending !== 'plain' && mayRefuseUndo);
    if (!hasCause && listed.length + thrown.length > 0) yield 'refused without a cause';
    if (ending !== 'plain' || isFileMissing) return;
    const saved = applied ? differences(start, applied) : differences(disturbed, end);
    for (const fact of saved) if (fact in means && isListed(fact, evidence)) yield `${fact} is saved and listed`;
  },

  function* retryErasesNothing({ start, means, end, retried }) {
    const versions = [end, applyChange(start, means), applyChange(end, applicable(means, start, end))];
    const leftAlone = Object.keys(start).filter((fact) => versions.every((facts) => facts[fact] === start[fact]));
    yield* compare(retried, start, leftAlone);
  },

  function* clientsConverge({ shown, loaded }) {
    for (const facts of shown) {
      yield* compare(facts, loaded, differences(facts, loaded));
      if (orderOf(facts) !== orderOf(loaded)) yield `a window shows ${orderOf(facts)}`;
    }
  },
];

export function findViolations(evidence: Evidence): string[] {
  const model = evidence.applied ? editFirst(evidence, evidence.applied) : disturbanceFirst(evidence);
  return LAWS.flatMap((law, index) => [...law(evidence, model)].map((text) => `law ${index + 1}: ${text}`));
}

/** Nothing comes between the edit and its undo, so only the edit can meet a conflict. */
function disturbanceFirst({ means, merges, start, disturbed, dropped, mayRefuse }: Evidence): Model {
  const isBlocked = (row: string): boolean =>
    Object.keys(disturbed).some((fact) => propertyOf(fact) === 'blocks' && disturbed[fact] === row);
  const hasConflict = (fact: string): boolean =>
    rowsOf(fact, means).some((row) => start[row] !== disturbed[row]) ||
    dropped.includes(propertyOf(fact)!) ||
    isBlocked(fact);
  return {
    reference: disturbed,
    edited: applyChange(disturbed, merges ? means : applicable(means, start, disturbed)),
    mayRefuseEdit: mayRefuse === 'anything' || Object.keys(means).some(hasConflict),
    mayRefuseUndo: mayRefuse !== undefined,
  };
}

/** The undo meets a conflict if the disturbance changed the same fact, or one changed a row that the other needs. */
function editFirst({ start, disturbed, dropped, mayRefuse }: Evidence, applied: Facts): Model {
  const mine = differences(start, applied);
  const theirs = differences(applied, disturbed);
  const needs = (some: string[], others: string[]): boolean =>
    some
      .flatMap((fact) => [fact, ...rowsOf(fact, start), ...rowsOf(fact, disturbed)])
      .some((one) => others.includes(one));
  const lost = Object.keys(start).filter((fact) => dropped.includes(propertyOf(fact)!));
  return {
    reference: applyChange(start, pick(disturbed, [...theirs, ...lost])),
    edited: disturbed,
    mayRefuseEdit: mayRefuse === 'anything',
    mayRefuseUndo: mayRefuse !== undefined || needs(mine, theirs) || needs(theirs, mine),
  };
}

/** An edit neither revives a deleted row, nor replaces one that a colleague has inserted. */
function applicable(means: Facts, start: Facts, now: Facts): Facts {
  const applies = (fact: string): boolean => rowsOf(fact, means).every((row) => row in start === row in now);
  return pick(means, Object.keys(means).filter(applies));
}

function rowsOf(fact: string, facts: Facts): string[] {
  return [rowOf(fact), targetOf(fact, facts) ?? rowOf(fact)];
}

/** Whether a rejected edit names the row, and has the word or value of the author in readable form. */
function isListed(fact: string, { means, listed }: Evidence): boolean {
  const written = `${fact} ${means[fact]}`.match(/\bann\w+/)?.[0] ?? '';
  return listed
    .flatMap(({ changes }) => changes)
    .some(({ path, values }) => path.split('/').includes(rowOf(fact)) && JSON.stringify(values).includes(written));
}

function isToldOfUndo({ listed, undoReports }: Evidence): boolean {
  return listed.length + undoReports.length > 0;
}

function orderOf(facts: Facts): string {
  return Object.keys(facts).filter(isRow).join();
}

function compare(actual: Facts, expected: Facts, facts: readonly string[]): string[] {
  return facts
    .filter((fact) => actual[fact] !== expected[fact])
    .map((fact) => `${fact} is ${actual[fact] ?? 'absent'} instead of ${expected[fact] ?? 'absent'}`);
}
