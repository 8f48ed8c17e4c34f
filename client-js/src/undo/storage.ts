/** Encodes the newest undo steps, for the device and for other windows. */
import { decodeChange, decodeMove, encodeChange, type WireChange } from '../capture/wire.js';
import type { Contract } from '../contract/model.js';
import type { MutationId, Operation } from '../core/core-types.js';
import type { LoadedProject } from '../store/loaded.js';
import { combined, type Step, type StepMutation } from './steps.js';

/** In characters. Older steps are left out. */
const MAX_LENGTH = 500_000;
/** More writes of a step are always combined, or a long drag without a network would not fit. */
const MAX_SEPARATE_WRITES = 100;

type Project = Pick<LoadedProject, 'core' | 'contract'>;
type Content = Pick<StepMutation, 'changes' | 'moves'>;

export interface Stacks {
  undos: Step[];
  redos: Step[];
}

export interface StoredWrite {
  changes: WireChange[];
  moves: WireChange[];
}

type StoredStep = Omit<Step, 'writes'> & { writes: (StoredWrite & { id?: MutationId })[] };

export function encode({ undos, redos }: Stacks, project: Project): string {
  const [undoTexts, size] = encodeNewest(undos, MAX_LENGTH, project);
  const [redoTexts] = encodeNewest(redos, MAX_LENGTH - size, project);
  return `{"stamp":"${project.contract.stamp}","undos":[${undoTexts.join(',')}],"redos":[${redoTexts.join(',')}]}`;
}

export function decode(text: string, current: Contract): Stacks {
  const { stamp, undos, redos } = JSON.parse(text) as { stamp: string; undos: StoredStep[]; redos: StoredStep[] };
  const contract = stamp === current.stamp ? current : stamp;
  const read = (step: StoredStep): Step => ({
    ...step,
    writes: step.writes.map((write) => ({ id: write.id, contract, ...decodeWrite(write) })),
  });
  return { undos: undos.map(read), redos: redos.map(read) };
}

export function encodeWrite({ changes, moves }: Content, { core }: Project): StoredWrite {
  const encodeOne = (one: Operation): WireChange => encodeChange(one, core.tables.get(one[1])?.types ?? new Map());
  return { changes: changes.map(encodeOne), moves: moves.map(encodeOne) };
}

export function decodeWrite({ changes, moves }: StoredWrite): Content {
  return { changes: changes.map(decodeChange), moves: moves.map(decodeMove) };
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
function encodeStep(step: Step, project: Project, pending: ReadonlySet<string>): string {
  const stored = (writes: StepMutation[]): StoredWrite => encodeWrite(combined(writes, project.contract), project);
  const isPending = step.writes.length <= MAX_SEPARATE_WRITES && step.writes.some(({ id }) => pending.has(String(id)));
  const writes = isPending ? step.writes.map((write) => ({ id: write.id, ...stored([write]) })) : [stored(step.writes)];
  return JSON.stringify({ ...step, writes });
}
