/** The objects as nested lists. To move one in the tree, change "Part of" in the panel. */
import { Box, Circle, Cone, Cylinder, Folder, Package } from 'lucide-react';
import { useAsset, useList } from 'sharelite/react';
import type { Row } from './edits';

const ICONS = { none: Folder, box: Box, sphere: Circle, cylinder: Cylinder, cone: Cone };

export interface Selection {
  selected: string | undefined;
  onSelect(id: string | undefined): void;
}

export function SceneTree({ parent, ...selection }: Selection & { parent?: string }) {
  const rows = useList('object').filter((row) => row.parent === parent);
  if (rows.length === 0) return null;
  return (
    <ul>
      {rows.map((row) => (
        <li key={row.id}>
          <TreeItem row={row} {...selection} />
          <SceneTree parent={row.id} {...selection} />
        </li>
      ))}
    </ul>
  );
}

function TreeItem({ row, selected, onSelect }: Selection & { row: Row }) {
  const { state, progress } = useAsset(row.model);
  const Icon = row.model ? Package : (ICONS[row.shape] ?? Box);
  return (
    <button className={row.visible ? '' : 'hidden'} aria-current={row.id === selected} onClick={() => onSelect(row.id)}>
      <Icon />
      <span>{row.name}</span>
      {row.model && state !== 'ready' && <progress value={progress} />}
    </button>
  );
}
