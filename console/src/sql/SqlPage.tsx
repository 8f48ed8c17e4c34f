import { useMutation } from '@tanstack/react-query';
import { useState } from 'react';
import { quoted } from 'sharelite/tables';
import { queries, runSql, statusOf, type SqlResult } from '../app/api';
import { t } from '../app/text';
import { currentTable } from '../data/DataPage';
import { ValueText } from '../data/Value';
import { liveKey, useProject } from '../project/context';
import { Switcher } from '../ui/controls';
import { ErrorMessage } from '../ui/messages';
import { Chart } from './Chart';
import { SqlEditor } from './SqlEditor';
import { requestsOf } from './statements';

export const MAX_ROWS = 500;

queries.setQueryDefaults(['script'], { gcTime: Infinity });

export function SqlPage() {
  const { project, schema, isEditor } = useProject();
  const table = currentTable(schema, undefined);
  const example = table
    ? `SELECT * FROM ${quoted(`${table.name}_full`)} LIMIT 100`
    : 'CREATE TABLE todo(id INTEGER PRIMARY KEY, title TEXT NOT NULL)';
  // In the cache, the text survives a visit to another section, but not a change of the user.
  const key = ['script', project.id];
  const [script, setScript] = useState(queries.getQueryData<string>(key) ?? example);
  // After an error, these show which statements took effect.
  const [results, setResults] = useState<SqlResult[]>([]);
  const { mutate, error, isPending } = useMutation({
    mutationFn: async (text: string) => {
      setResults([]);
      for (const statements of requestsOf(text)) {
        const response = await runSql(
          project.id,
          statements.map((sql) => ({ sql })),
        );
        setResults((before) => [...before, ...response.results]);
      }
    },
    onSettled: () => void queries.invalidateQueries({ queryKey: liveKey(project.id) }),
  });
  const run = (text: string) => isPending || mutate(text);
  return (
    <div className="page full">
      <SqlEditor
        lines={6}
        value={script}
        onChange={(text) => {
          setScript(text);
          queries.setQueryData(key, text);
        }}
        onRun={run}
      />
      <div className="row">
        <button className="primary" aria-busy={isPending} aria-keyshortcuts="Control+Enter" onClick={() => run(script)}>
          {t('Run')}
        </button>
        <kbd className="soft wide-only">Ctrl ↵</kbd>
        <span className="soft">
          {t(
            isEditor
              ? 'Statements run on the server. Writes are validated and become a new version.'
              : 'Statements run on the server with your rights.',
          )}
        </span>
      </div>
      <ErrorMessage
        error={
          statusOf(error) === 0
            ? { message: t('The server did not answer. Check the history before you run a write again.') }
            : error
        }
      />
      {results.map((result, index) => (
        <Result key={index} result={result} />
      ))}
    </div>
  );
}

export function Result({ result: { columns, rows, affected = 0, ms } }: { result: SqlResult }) {
  const [tab, setTab] = useState<'Table' | 'Bar chart' | 'Line chart'>('Table');
  const shown = rows.slice(0, MAX_ROWS);
  return (
    <section className="card result">
      <header className="row spread">
        <span className="soft" role="status">
          {columns.length > 0
            ? t('{n} row|{n} rows', { n: rows.length })
            : t('Done. {n} row changed|Done. {n} rows changed', { n: affected })}{' '}
          · {ms.toFixed(1)} ms
          {rows.length > MAX_ROWS && ` · ${t('The first {n} are shown.', { n: MAX_ROWS })}`}
        </span>
        {rows.length > 0 && <Switcher options={['Table', 'Bar chart', 'Line chart']} value={tab} onChange={setTab} />}
      </header>
      {columns.length > 0 &&
        (tab !== 'Table' ? (
          <Chart columns={columns} rows={shown} kind={tab} />
        ) : (
          <div className="scroll" tabIndex={0}>
            <table className="grid">
              <thead>
                <tr>
                  {columns.map((column, index) => (
                    <th key={index}>{column}</th>
                  ))}
                </tr>
              </thead>
              <tbody>
                {shown.map((row, index) => (
                  <tr key={index}>
                    {row.map((value, column) => (
                      <td key={column}>
                        <ValueText value={value} />
                      </td>
                    ))}
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        ))}
    </section>
  );
}
