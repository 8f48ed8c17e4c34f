import { useEffectEvent, useLayoutEffect, useState } from 'react';

/** Accepts files that are dropped anywhere on the page. */
export function DropZone({ label, onDrop }: { label: string; onDrop: (dropped: DataTransfer) => void }) {
  const report = useEffectEvent(onDrop);
  const [depth, setDepth] = useState(0);
  useLayoutEffect(() => {
    const controller = new AbortController();
    const handle = (event: DragEvent) => {
      if (!event.dataTransfer?.types.includes('Files')) return;
      event.preventDefault();
      if (event.type === 'dragenter') setDepth((before) => before + 1);
      if (event.type === 'dragleave') setDepth((before) => before - 1);
      if (event.type !== 'drop') return;
      setDepth(0);
      report(event.dataTransfer);
    };
    for (const type of ['dragenter', 'dragover', 'dragleave', 'drop'] as const)
      addEventListener(type, handle, { signal: controller.signal });
    return () => controller.abort();
  }, []);
  return depth > 0 && <div className="drop-zone">{label}</div>;
}
