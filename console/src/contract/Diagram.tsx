import dagre from '@dagrejs/dagre';
import { useLayoutEffect, useMemo, useRef, useState } from 'react';
import type { Table } from 'sharelite/tables';
import { href } from '../app/route';
import { t } from '../app/text';
import { inDisplayOrder, typeName } from '../data/values';
import { useProject, type Schema } from '../project/context';
import { Icon } from '../ui/Icon';

/** In pixels; style.css has the same heights. */
const WIDTH = 210;
const HEAD = 34;
const LINE = 24;
const MAX_LINES = 9;
const MIN_ZOOM = 0.2;
interface Point {
  x: number;
  y: number;
}

export function Diagram() {
  const { project, schema } = useProject();
  const { width, height, boxes, edges } = useMemo(() => layOut(schema), [schema]);
  const viewport = useRef<HTMLDivElement>(null);
  const [zoom, setZoom] = useState(1);
  useLayoutEffect(() => setZoom(Math.max(MIN_ZOOM, Math.min(1, viewport.current!.clientWidth / width))), [width]);
  return (
    <div ref={viewport} className="scroll diagram">
      <label className="check card">
        {t('Zoom')}
        <input
          type="range"
          min={MIN_ZOOM}
          max={1}
          step="any"
          value={zoom}
          onChange={({ target }) => setZoom(target.valueAsNumber)}
        />
      </label>
      <div style={{ width, height, zoom }}>
        <svg width={width} height={height} aria-hidden>
          <marker id="arrow" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="6" markerHeight="6" orient="auto">
            <path d="M0 0l8 4-8 4z" />
          </marker>
          {edges.map(({ points, isNested }, index) => (
            <path
              key={index}
              className="edge"
              d={curve(points)}
              markerEnd="url(#arrow)"
              strokeDasharray={isNested ? '4 4' : undefined}
            />
          ))}
        </svg>
        {boxes.map(({ table, lines, left, top }) => (
          <a
            key={table.name}
            className="card"
            style={{ left, top, width: WIDTH }}
            href={href(`projects/${project.id}/data`, { table: table.name })}
          >
            <b>{table.name}</b>
            {lines.slice(0, MAX_LINES).map(({ name, type }) => (
              <div key={name}>
                <span>
                  {name} {table.key.includes(name) && <Icon name="key" />}
                </span>
                <small className="soft">{type}</small>
              </div>
            ))}
            {lines.length > MAX_LINES && (
              <div className="soft">{t('and {n} more', { n: lines.length - MAX_LINES })}</div>
            )}
          </a>
        ))}
      </div>
    </div>
  );
}

function linesOf(schema: Schema, table: Table): { name: string; type: string }[] {
  const nodes = [...table.root.properties.values()];
  const leaves = inDisplayOrder(
    table,
    nodes.filter((node) => node.kind === 'leaf'),
  ).map((leaf) => {
    const reference = schema.info.get(table.name)!.references.find(({ columns }) => columns.includes(leaf.column));
    return { name: leaf.name, type: reference ? `→ ${reference.table}` : typeName(leaf) };
  });
  return [
    ...leaves,
    ...nodes
      .filter((node) => node.kind !== 'leaf')
      .map((node) => ({ name: node.name, type: node.kind === 'list' ? 'list' : `{${node.leaves.length}}` })),
  ];
}

function layOut(schema: Schema) {
  const graph = new dagre.graphlib.Graph();
  graph.setGraph({ rankdir: 'BT', ranksep: 48, nodesep: 28, marginx: 24, marginy: 24 });
  // Prefixed, because a table may be called `constructor`.
  const id = (name: string) => `table ${name}`;
  const tables = [...schema.tables.values()].map((table) => ({ table, lines: linesOf(schema, table) }));
  for (const { table, lines } of tables)
    graph.setNode(id(table.name), { width: WIDTH, height: HEAD + LINE * Math.min(lines.length, MAX_LINES + 1) });
  for (const { table } of tables) {
    for (const reference of schema.info.get(table.name)!.references) {
      if (reference.table !== table.name)
        graph.setEdge(id(table.name), id(reference.table), { isNested: reference.table === table.parent?.name });
    }
  }
  dagre.layout(graph);
  const boxes = tables.map((box) => {
    const { x, y, height } = graph.node(id(box.table.name)) as Point & { height: number };
    return { ...box, left: x - WIDTH / 2, top: y - height / 2 };
  });
  const { width, height } = graph.graph() as { width: number; height: number };
  return {
    width,
    height,
    boxes,
    edges: graph.edges().map((edge) => graph.edge(edge) as { points: Point[]; isNested: boolean }),
  };
}

/** A line through the first and last point that is rounded at the others. */
function curve(points: Point[]): string {
  const bends = points
    .slice(1, -1)
    .map(({ x, y }, index) => `Q${x} ${y} ${(x + points[index + 2]!.x) / 2} ${(y + points[index + 2]!.y) / 2}`);
  return `M${points[0]!.x} ${points[0]!.y}${bends.join('')}L${points.at(-1)!.x} ${points.at(-1)!.y}`;
}
