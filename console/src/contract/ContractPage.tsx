import { useState } from 'react';
import type { Tree } from 'sharelite';
import type { Leaf, Table } from 'sharelite/tables';
import { t } from '../app/text';
import { columnField, columnTitle } from '../data/titles';
import { referenceOf, ValueText } from '../data/Value';
import { inDisplayOrder, typeName } from '../data/values';
import { useProject } from '../project/context';
import { Switcher } from '../ui/controls';
import { Empty } from '../ui/messages';
import { Diagram } from './Diagram';

/** Keywords that have a column of their own or do not restrict values. */
const NOT_RULES = /^(type|title|description|default|examples|x-.*|\$.*)$/;

export function ContractPage() {
  const { project, schema } = useProject();
  const [tab, setTab] = useState<'Diagram' | 'List' | 'JSON Schema'>('Diagram');
  const { title, description } = schema.document as { title?: string; description?: string };
  if (schema.tables.size === 0) return <Empty icon="contract" title={t('No tables yet')} />;
  return (
    <>
      <div className="row bar">
        <h2>{title ?? project.contract ?? t('Contract')}</h2>
        <span className="soft grow">{description}</span>
        <Switcher options={['Diagram', 'List', 'JSON Schema']} value={tab} onChange={setTab} />
      </div>
      {tab === 'Diagram' ? (
        <Diagram />
      ) : (
        <div className="page">
          {tab === 'List' ? (
            [...schema.tables.values()].map((table) => (
              <section key={table.name} className="card" aria-label={table.name} tabIndex={0}>
                <header className="row">
                  <h3>{table.name}</h3>
                  {(table.singleton || table.parent) && (
                    <span className="badge">{t(table.singleton ? 'single row' : 'nested list')}</span>
                  )}
                </header>
                <table className="list">
                  <thead>
                    <tr>
                      <th>{t('Property')}</th>
                      <th>{t('Type')}</th>
                      <th>{t('Default')}</th>
                      <th>{t('Rules')}</th>
                    </tr>
                  </thead>
                  <tbody>
                    {inDisplayOrder(table, table.root.leaves).map((leaf) => (
                      <Property key={leaf.column} table={table} leaf={leaf} />
                    ))}
                  </tbody>
                </table>
              </section>
            ))
          ) : (
            <pre>{JSON.stringify(schema.document, null, 2)}</pre>
          )}
        </div>
      )}
    </>
  );
}

function Property({ table, leaf }: { table: Table; leaf: Leaf }) {
  const { schema } = useProject();
  const reference = referenceOf(schema, table, leaf.column);
  const isSearched = schema.info.get(table.name)!.fulltext.includes(leaf.column);
  const roles = [
    table.key.includes(leaf.column) && t('key'),
    leaf.required && t('required'),
    isSearched && t('full-text'),
    reference && `→ ${reference.table}`,
  ];
  const rules = Object.entries(leaf.schema).filter(([keyword]) => !NOT_RULES.test(keyword));
  return (
    <tr>
      <td>
        <code>{leaf.column}</code>
        <small className="soft">
          {[columnTitle(table, leaf.column), columnField(table, leaf.column)?.description].filter(Boolean).join(' · ')}
        </small>
      </td>
      <td className="soft">{typeName(leaf)}</td>
      <td>{leaf.default !== undefined && <ValueText value={leaf.default} leaf={leaf} />}</td>
      <td>
        <span className="row">
          {roles.map(
            (role) =>
              role && (
                <span key={role} className="badge good">
                  {role}
                </span>
              ),
          )}
          {rules.map(([keyword, value]) => (
            <span key={keyword} className="badge">
              {keyword}: <ValueText value={value as Tree} />
            </span>
          ))}
        </span>
      </td>
    </tr>
  );
}
