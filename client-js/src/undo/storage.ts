/** Encodes the newest undo steps, for the device and for other windows. */
import { decodeChange, encodeChange } from '../capture/wire.js';
import type { Contract } from '../contract/model.js';
import type { MutationId } from '../core/core-types.js';
import type { Loaded } from '../store/loaded.js';
import { changesOf, translated, type Step } from './steps.js';

/** In characters. Older steps are left out. */
const MOST = 500_000;

type Project = Pick<Loaded, 'core' | 'contract'>;

export interface Stacks { undos: Step[]; redos: Step[] }

export function encode({ undos, redos }: Stacks, project: Project): string {
  const [kept, size] = newest(undos, MOST, project);
  const [again] = newest(redos, MOST - size, project);
  return `{"hash":"${project.contract.hash}","undos":[${kept.join(',')}],"redos":[${again.join(',')}]}`;
}

export function decode(text: string, contract: Contract): Stacks {
  const { hash, undos, redos } = JSON.parse(text) as { hash: string; undos: StoredStep[]; redos: StoredStep[] };
  const read = (step: StoredStep): Step => stepOf(step, hash === contract.hash ? contract : undefined);
  return { undos: undos.map(read), redos: redos.map(read) };
}

interface StoredStep { tag?: string; at: number; writes: { id?: MutationId; changes: unknown[] }[] }

function stepOf({ tag, at, writes }: StoredStep, contract: Contract | undefined): Step {
  return { ...(tag === undefined ? {} : { tag }), at, writes: writes.map(({ id, changes }) => ({ id, contract, changes: changes.map(decodeChange) })) };
}

function newest(steps: readonly Step[], most: number, project: Project): [texts: string[], size: number] {
  const texts: string[] = [];
  const pending = new Set(project.core.pending.map(String));
  let size = 0;
  for (const step of steps.toReversed()) {
    const text = textOf(step, project, pending);
    if (size + text.length > most) break;
    size += text.length;
    texts.unshift(text);
  }
  return [texts, size];
}

/** The writes are combined into one when all are answered. Until then, the answers may still change them. */
function textOf(step: Step, { core, contract }: Project, pending: ReadonlySet<string>): string {
  const isPending = step.writes.some(({ id }) => pending.has(String(id)));
  const writes = (isPending ? step.writes : [{ id: undefined, contract, changes: changesOf(step, contract) }]).map((write) => ({
    id: write.id, changes: translated(write, contract).map((change) => encodeChange(change, core.tables.get(change[1])?.types ?? new Map())),
  }));
  return JSON.stringify({ tag: step.tag, at: step.at, writes });
}
