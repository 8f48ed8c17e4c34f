/** Connects React to the 3D view. React passes on only the selection and the tool; rows go straight to three.js. */
import { Move3d, Rotate3d, Scale3d, Scan, type LucideIcon } from 'lucide-react';
import { useEffect, useRef, useState, type ComponentProps } from 'react';
import { pathTo } from 'sharelite';
import { useCanWrite, useStore } from 'sharelite/react';
import { report } from './Notice';
import { createView, type View } from './scene/view';
import type { Selection } from './SceneTree';
import { texts } from './texts';

const MODES = [
  ['translate', Move3d],
  ['rotate', Rotate3d],
  ['scale', Scale3d],
] as const;

export function Viewport({ selected, onSelect }: Selection) {
  const store = useStore();
  const host = useRef<HTMLDivElement>(null);
  const [view, setView] = useState<View>();
  const [mode, setMode] = useState<(typeof MODES)[number][0]>('translate');
  const canWrite = useCanWrite();
  const canMove = useCanWrite(pathTo('object', selected ?? '', 'position'));

  useEffect(() => {
    try {
      const created = createView(store, host.current!, onSelect, report);
      setView(created);
      return created.dispose;
    } catch (error) {
      report(error as Error); // The browser has no WebGL. The tree and the panel still work.
    }
  }, [store, onSelect]);
  useEffect(() => view?.select(selected, canMove ? mode : undefined), [view, selected, canMove, mode]);

  return (
    <>
      <div className="canvas" ref={host} />
      <div className="tools">
        {canWrite &&
          MODES.map(([name, icon]) => (
            <Tool
              key={name}
              icon={icon}
              label={texts[name]}
              aria-pressed={name === mode}
              onClick={() => setMode(name)}
            />
          ))}
        <Tool icon={Scan} label={texts.zoom} onClick={() => view?.zoomToSelection()} />
      </div>
    </>
  );
}

export function Tool({ icon: Icon, label, ...rest }: ComponentProps<'button'> & { icon: LucideIcon; label: string }) {
  return (
    <button className="tool" title={label} aria-label={label} {...rest}>
      <Icon />
    </button>
  );
}
