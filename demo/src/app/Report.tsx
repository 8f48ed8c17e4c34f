/** Progress and costs from one SQL query, which runs in the page and follows every edit. */
import { Download, Printer } from 'lucide-react';
import type { ReactElement } from 'react';
import { useQuery } from 'sharelite/react';
import { language, t } from '../language';
import { saveFile } from '../saveFile';
import { nameOf, type Names } from '../site/rows';
import { fieldOf, useApp, useSiteNames } from './context';
import { Button, Dialog } from './controls';

type Line = Names & { id: string; status: string; elements: number; cost?: number };

/** A role that may not see costs has no such column. NULL stands for the contract's default. */
const query = (hasCosts: boolean): string => `SELECT storey.id, storey.name, storey.chineseName,
       coalesce(status, 'planned') AS status,
       count(*) AS elements${hasCosts ? ', total(cost) AS cost' : ''}
FROM element JOIN storey ON storey.id = element.storey
GROUP BY storey.id, 4
ORDER BY storey."order" DESC`;

const sum = (lines: readonly Line[], column: 'elements' | 'cost'): number =>
  lines.reduce((total, line) => total + (line[column] ?? 0), 0);

/** The apostrophe keeps spreadsheets from running a name as a formula. */
const csvCell = (value: unknown): string =>
  `"${String(value)
    .replace(/^[=+\-@\t\r]/, "'$&")
    .replaceAll('"', '""')}"`;

export function Report(): ReactElement {
  const app = useApp();
  const title = `${t('Report')} · ${nameOf(useSiteNames())}`;
  const { fields, title: elementsTitle } = fieldOf(app, 'element');
  const [storey, status, cost] = ['storey', 'status', 'cost'].map((name) =>
    fields.find((field) => field.name === name),
  );
  const statuses = status!.choices!;
  const sql = query(cost !== undefined);
  const lines = useQuery<Line>(sql);
  const having = (value: unknown, some = lines): Line[] => some.filter((line) => line.status === value);
  const money = (some: readonly Line[]): string =>
    sum(some, 'cost').toLocaleString(language.get(), {
      style: 'currency',
      currency: 'USD',
      currencyDisplay: 'narrowSymbol',
      maximumFractionDigits: 0,
    });

  const row = (key: string, name: string, some: readonly Line[]): ReactElement => (
    <tr key={key}>
      <th>{name}</th>
      <td>
        <span className="bar">
          {statuses.map(({ value, title }) => {
            const count = sum(having(value, some), 'elements');
            return (
              count > 0 && <i key={title} data-status={value} style={{ flex: count }} title={`${title}: ${count}`} />
            );
          })}
        </span>
      </td>
      <td>{Math.round((100 * sum(having('built', some), 'elements')) / (sum(some, 'elements') || 1))}%</td>
      {cost && <td>{money(some)}</td>}
    </tr>
  );
  function saveCsv(): void {
    const titleOf = (line: Line): string | undefined => statuses.find(({ value }) => value === line.status)?.title;
    const cells = lines.map((line) => [nameOf(line), titleOf(line), line.elements, line.cost]);
    const rows = [[storey!.title, status!.title, elementsTitle, cost?.title], ...cells];
    const text = rows
      .map((row) =>
        row
          .slice(0, cost ? 4 : 3)
          .map(csvCell)
          .join(),
      )
      .join('\r\n');
    // Excel needs the byte order mark to recognize UTF-8.
    saveFile(new Blob(['\ufeff', text], { type: 'text/csv' }), `${title}.csv`);
  }
  const storeys = new Map(lines.map((line) => [line.id, nameOf(line)]));
  return (
    <Dialog title={title} className="report">
      <ul className="totals">
        {statuses.map(({ value, title }) => (
          <li key={title}>
            <small className="row">
              <i className="dot" data-status={value} />
              {title}
            </small>
            <b>{sum(having(value), 'elements')}</b>
            {cost && <small>{money(having(value))}</small>}
          </li>
        ))}
      </ul>
      <table>
        <thead>
          <tr>
            <th>{storey!.title}</th>
            <th>{status!.title}</th>
            <th>{statuses.find(({ value }) => value === 'built')?.title}</th>
            {cost && <th>{cost.title}</th>}
          </tr>
        </thead>
        <tbody>
          {[...storeys].map(([id, name]) =>
            row(
              id,
              name,
              lines.filter((line) => line.id === id),
            ),
          )}
        </tbody>
        <tfoot>{row('', t('Total'), lines)}</tfoot>
      </table>
      <p>{t('This query runs in your browser, and again whenever its result changes:')}</p>
      <pre>{sql}</pre>
      <footer>
        <Button icon={Download} onClick={saveCsv}>
          {t('Download CSV')}
        </Button>
        <Button icon={Printer} onClick={() => print()}>
          {t('Print')}
        </Button>
      </footer>
    </Dialog>
  );
}
