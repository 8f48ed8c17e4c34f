/** Encodes the newest undo steps, for the device and for other windows. */
import { decodeChange, encodeChange } from '../capture/wire.js';
import type { Contract } from '../contract/model.js';
import type { MutationId } from '../core/core-types.js';
import type { LoadedProject } from '../store/loaded.js';
import { changesOf, translateWrite, type Step } from './steps.js';

/** In characters. Older steps are left out. */
const MAX_LENGTH = 500_000;

type Project = Pick<LoadedProject, 'core' | 'contract'>;

export interface Stacks {
  undos: Step[];
  redos: Step[];
}

export function encode({ undos, redos }: Stacks, project: Project): string {
  const [undoTexts, size] = encodeNewest(undos, MAX_LENGTH, project);
  const [redoTexts] = encodeNewest(redos, MAX_LENGTH - size, project);
  return `{"stamp":"${project.contract.stamp}","undos":[${undoTexts.join(',')}],"redos":[${redoTexts.join(',')}]}`;
}

export function decode(text: string, contract: Contract): Stacks {
  const { stamp, undos, redos } = JSON.parse(text) as { stamp: string; undos: StoredStep[]; redos: StoredStep[] };
  const read = (step: StoredStep): Step => decodeStep(step, stamp === contract.stamp ? contract : stamp);
  return { undos: undos.map(read), redos: redos.map(read) };
}

interface StoredStep {
  tag?: string;
  at: number;
  selection?: string;
  writes: { id?: MutationId; changes: unknown[] }[];
}

function decodeStep({ tag, at, selection, writes }: StoredStep, contract: Contract | string): Step {
  return {
    ...(tag === undefined ? {} : { tag }),
    at,
    selection,
    writes: writes.map(({ id, changes }) => ({ id, contract, changes: changes.map(decodeChange) })),
  };
}

function encodeNewest(steps: readonly Step[], maxLength: number, project: Project): [texts: string[], size: number] {
  const texts: string[] = [];
  const pending = new Set(project.core.pending.map(String));
  let size = 0;
  for (const step of steps.toReversed()) {
    const text = encodeStep(step, project, pending);
    if (size + text.length > maxLength) break;
    size += text.length;
    texts.unshift(text);
  }
  return [texts, size];
}

/** The writes are combined into one when all are answered. Until then, the answers may still change them. */
function encodeStep(step: Step, { core, contract }: Project, pending: ReadonlySet<string>): string {
  const isPending = step.writes.some(({ id }) => pending.has(String(id)));
  const writes = (isPending ? step.writes : [{ id: undefined, contract, changes: changesOf(step, contract) }]).map(
    (write) => ({
      id: write.id,
      changes: translateWrite(write, contract).map((change) =>
        encodeChange(change, core.tables.get(change[1])?.types ?? new Map()),
      ),
    }),
  );
  return JSON.stringify({ tag: step.tag, at: step.at, selection: step.selection, writes });
}
