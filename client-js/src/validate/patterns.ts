/**
 * Loads the engine for patterns when a contract needs it. The browser's own RegExp backtracks, so one pattern of a
 * contract could freeze the page.
 */
import { report } from '../errors.js';
import type { Timers } from '../sync/timers.js';
import type { PatternCheck } from './pattern-engine.js';

const WAIT_MS = 5_000;

let compile: ((pattern: string) => PatternCheck) | undefined;
let loading: Promise<void> | undefined;

/** Resolves when the patterns of the document can be checked, or after reporting that the engine is unavailable. */
export async function loadPatternEngine(document: object): Promise<void> {
  if (compile !== undefined || !/"pattern":"|"patternProperties":/.test(JSON.stringify(document))) return;
  loading ??= import('./pattern-engine.js').then(
    (engine) => {
      compile = engine.compilePattern;
    },
    (cause: unknown) => {
      loading = undefined;
      report(new Error('sharelite: cannot load the engine for patterns; only the server checks them', { cause }));
    },
  );
  await loading;
}

/** Like `loadPatternEngine`, but a stalled download does not keep a project on the device from opening. */
export function waitForPatternEngine(document: object, { after }: Timers): Promise<void> {
  return new Promise((resolve) => {
    const stop = after(WAIT_MS, resolve);
    void loadPatternEngine(document).then(stop).then(resolve);
  });
}

/** undefined: the page cannot check this pattern, and leaves that to the server. */
export function patternCheckOf(pattern: string): PatternCheck | undefined {
  try {
    return compile?.(pattern);
  } catch (error) {
    // The server's engine knows more names of scripts, such as `Grek` for `Greek`.
    if ((error as Error).name === 'RE2JSSyntaxException') return undefined;
    throw error;
  }
}
