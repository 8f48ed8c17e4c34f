/** The tools, the modes of the gizmo and the options of the views, with their keys. */
import {
  Columns2,
  Focus,
  Footprints,
  type LucideIcon,
  MapPinPlus,
  MousePointer2,
  Move3d,
  Palette,
  Pentagon,
  Rotate3d,
  Ruler,
  Scale3d,
  Scissors,
} from 'lucide-react';
import { type ReactElement, useEffect } from 'react';
import { useStatus, useValue } from 'sharelite/react';
import { IconButton } from '../app/IconButton';
import { useCell } from '../cell';
import { t } from '../language';
import type { Tool } from '../site/editor';
import { modeFor, movableRows } from './gizmo';
import type { ViewProps } from './Views';

interface Action {
  label: Parameters<typeof t>[0];
  icon: LucideIcon;
  keys: string;
  pressed?: boolean;
  onClick(): void;
}

/** `table`: where the tool adds rows. */
const TOOLS: (Pick<Action, 'label' | 'icon' | 'keys'> & { tool: Tool; table?: string })[] = [
  { tool: 'select', label: 'Select', icon: MousePointer2, keys: 'V' },
  { tool: 'annotate', label: 'Annotate', icon: MapPinPlus, keys: 'A', table: 'annotation' },
  { tool: 'measure', label: 'Measure', icon: Ruler, keys: 'M', table: 'drawing' },
  { tool: 'draw', label: 'Draw', icon: Pentagon, keys: 'D', table: 'drawing' },
  { tool: 'route', label: 'Plan a route', icon: Footprints, keys: 'R', table: 'route' },
  { tool: 'clip', label: 'Clip', icon: Scissors, keys: 'C', table: 'clip' },
];
const MODES = [
  { mode: 'translate', label: 'Move', icon: Move3d, keys: '1' },
  { mode: 'rotate', label: 'Rotate', icon: Rotate3d, keys: '2' },
  { mode: 'scale', label: 'Resize', icon: Scale3d, keys: '3' },
] as const;

type Props = ViewProps & { hasPlan: boolean; setHasPlan(hasPlan: boolean): void };

export function Toolbar({ stage, editor, hasPlan, setHasPlan }: Props): ReactElement {
  const { editing } = editor;
  const tool = useCell(editor.tool);
  const selection = useCell(editor.selection);
  const mode = modeFor(editor, useCell(stage.gizmoMode));
  const [shared] = useValue('site/colorBy');
  const isByStatus = (useCell(stage.colorBy) ?? shared) === 'status';
  // These decide what the user may do.
  useStatus();
  useCell(editing.pastVersion);
  useValue(selection[0] ?? 'site');

  const toggleColors = (): void => {
    const colorBy = isByStatus ? 'material' : 'status';
    const isShared = editing.canWrite('site/colorBy');
    if (isShared) editing.transact((transaction) => transaction.set('site/colorBy', colorBy));
    stage.colorBy.set(isShared ? undefined : colorBy);
  };
  const frame = (): void => stage.frameRows(stage.boundsOf(selection).isEmpty() ? ['site'] : selection);
  const tools = TOOLS.filter(({ table }) => !table || editing.canWrite(table));
  const modes = tool === 'select' ? MODES.filter((each) => movableRows(editor, each.mode).length > 0) : [];
  const groups: Record<string, Action[]> = {
    tools: tools.map((each) => ({ ...each, pressed: each.tool === tool, onClick: () => editor.tool.set(each.tool) })),
    options: [
      { label: 'Zoom to fit', icon: Focus, keys: 'F', onClick: frame },
      { label: 'Colour by status', icon: Palette, keys: 'S', pressed: isByStatus, onClick: toggleColors },
      { label: 'Plan view', icon: Columns2, keys: 'P', pressed: hasPlan, onClick: () => setHasPlan(!hasPlan) },
    ],
    modes: modes.map((each) => ({
      ...each,
      pressed: each.mode === mode,
      onClick: () => stage.gizmoMode.set(each.mode),
    })),
  };

  useEffect(() => {
    if (!tools.some((each) => each.tool === tool)) editor.tool.set('select');
    const onKey = (event: KeyboardEvent): void => {
      if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.altKey || stage.panorama.get()) return;
      if ((event.target as Element).closest('input, textarea, select, dialog, [contenteditable]')) return;
      const keys = event.key === 'Escape' && tool !== 'select' ? 'V' : event.key.toUpperCase();
      const actions = Object.values(groups).flat();
      const action = actions.find((each) => each.keys === keys);
      if (action) event.preventDefault();
      action?.onClick();
    };
    document.addEventListener('keydown', onKey);
    return () => document.removeEventListener('keydown', onKey);
  });

  return (
    <div className="view-tools" role="toolbar" aria-label={t('Tools')}>
      {Object.entries(groups)
        .filter(([, actions]) => actions.length > 1)
        .map(([name, actions]) => (
          <div key={name} className="card">
            {actions.map(({ label, icon, keys, pressed, onClick }) => (
              <IconButton key={label} label={t(label)} {...{ icon, keys, pressed, onClick }} />
            ))}
          </div>
        ))}
    </div>
  );
}
