import { lazy, Suspense } from 'react';
import { Loading } from '../ui/messages';

const CodeEditor = lazy(async () => ({ default: (await import('./CodeEditor')).CodeEditor }));

export interface SqlEditorProps {
  value: string;
  onChange: (script: string) => void;
  /** Called for Ctrl+Enter. */
  onRun: (script: string) => void;
}

/** Loads the editor when it is first shown. `lines`: the least height. */
export function SqlEditor({ lines, ...props }: SqlEditorProps & { lines: number }) {
  return (
    <div className="sql-editor" style={{ minHeight: `calc(${lines}lh + 18px)` }}>
      <Suspense fallback={<Loading />}>
        <CodeEditor {...props} />
      </Suspense>
    </div>
  );
}
