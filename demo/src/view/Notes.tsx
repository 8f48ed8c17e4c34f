/** What the views say about the scene: north, the meaning of colours, loading and credits. */
import { TriangleAlert } from 'lucide-react';
import { type ReactElement, useEffect, useRef } from 'react';
import { pathTo } from 'sharelite';
import { fieldsAt } from 'sharelite/forms';
import { useValue } from 'sharelite/react';
import { useCell } from '../cell';
import { language, t } from '../language';
import { nameOf } from '../site/rows';
import { STATUS_COLORS } from './building';
import type { Load } from './stage';
import { listen } from './subscriptions';
import type { ViewProps } from './Views';

export function Compass({ stage }: ViewProps): ReactElement {
  const { controls, onDraw } = useCell(stage.viewports)[0]!;
  const [location] = useValue('site/location');
  const north = ((location?.heading ?? 0) * Math.PI) / 180;
  const rose = useRef<SVGSVGElement>(null);
  useEffect(() => {
    const turn = (): void => rose.current?.style.setProperty('rotate', `${controls.azimuthAngle - north}rad`);
    turn();
    return listen(onDraw, turn);
  }, [controls, onDraw, north]);
  const faceNorth = (): void => {
    const turns = Math.round((controls.azimuthAngle - north) / (2 * Math.PI));
    void controls.rotateAzimuthTo(north + turns * 2 * Math.PI, true);
  };
  return (
    <button
      type="button"
      className="compass card"
      aria-label={t('Face north')}
      title={t('Face north')}
      onClick={faceNorth}
    >
      <svg ref={rose} viewBox="-16 -16 32 32" aria-hidden>
        <path d="M0-11 4 0H-4Z" />
        <path d="M0 11 4 0H-4Z" />
      </svg>
    </button>
  );
}

export function Legend({ stage, editor }: ViewProps): ReactElement | null {
  const [shared] = useValue('site/colorBy');
  if ((useCell(stage.colorBy) ?? shared) !== 'status') return null;
  const { title, choices } = fieldsAt(editor.store.contract.document, 'element/any/status', language.get());
  return (
    <ul className="legend card" aria-label={title}>
      {choices?.map(({ value, title }) => (
        <li key={title}>
          <i style={{ background: STATUS_COLORS[value as keyof typeof STATUS_COLORS] }} />
          {title}
        </li>
      ))}
    </ul>
  );
}

export function Loads({ stage }: ViewProps): ReactElement {
  const loads = useCell(stage.loads);
  const [layers = []] = useValue('layer');
  useCell(stage.staging);
  return (
    <>
      {layers.map((layer) => {
        const path = pathTo('layer', layer.id);
        const load = stage.shows(path, layer) && loads.get(path);
        return load && <LoadNote key={path} name={nameOf(layer)} load={load} />;
      })}
    </>
  );
}

export function LoadNote({ name, load }: { name: string; load: Load }): ReactElement {
  if (load.state === 'failed')
    return (
      <p className="load failed card" role="alert">
        <TriangleAlert aria-hidden />
        <span>
          {t('Cannot show all of “{name}”.', { name })}
          <small>
            {(load.error instanceof Error ? load.error.message : t('The file cannot be read.')).slice(0, 200)}
          </small>
        </span>
      </p>
    );
  const text = load.state === 'missing' ? t('“{name}” has not been uploaded yet.', { name }) : name;
  return (
    <p className="load card">
      <progress value={load.progress} aria-label={text} />
      <span>{text}</span>
    </p>
  );
}

export function Credits({ stage }: ViewProps): ReactElement | null {
  const [layers = []] = useValue('layer');
  const panorama = useCell(stage.panorama);
  useCell(stage.staging);
  const shown = layers.filter((layer) => {
    const path = pathTo('layer', layer.id);
    return panorama ? path === panorama : layer.kind !== 'panorama' && stage.shows(path, layer);
  });
  const text = [...new Set(shown.map(({ credit }) => credit))].filter(Boolean).join(' · ');
  return text ? <small className="credits">{text}</small> : null;
}
