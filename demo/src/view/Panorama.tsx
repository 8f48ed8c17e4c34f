/** The inside of a panorama. It has a stage of its own, so the view of the site stays as it was. */
import CameraControls from 'camera-controls';
import { ArrowLeft } from 'lucide-react';
import { type ReactElement, useEffect, useState } from 'react';
import { useAsset, useValue } from 'sharelite/react';
import { EquirectangularReflectionMapping, Quaternion, SRGBColorSpace, TextureLoader } from 'three';
import { useCell } from '../cell';
import { t } from '../language';
import { type Layer, nameOf } from '../site/rows';
import { LoadNote } from './Notes';
import { type Load, Stage } from './stage';
import { on } from './subscriptions';
import { quaternionOf } from './transforms';
import { Pane, type ViewProps } from './Views';

const { ACTION } = CameraControls;
/** In an environment map, Y points up. */
const UPRIGHT = new Quaternion().setFromAxisAngle({ x: 1, y: 0, z: 0 }, Math.PI / 2);

const focus = (element: HTMLElement | null): void => element?.focus();

export function Panorama({ stage, path }: ViewProps & { path: string }): ReactElement | null {
  const [inside] = useState(() => new Stage());
  const [viewport] = useCell(inside.viewports);
  const layer = useValue(path)[0] as Layer | undefined;
  const { url, loading, progress } = useAsset(layer?.file);
  const [load, setLoad] = useState<Load | undefined>({ state: 'opening', progress: 0 });
  const leave = (): void => stage.panorama.set(undefined);

  useEffect(() => {
    if (layer?.kind !== 'panorama') return leave();
    inside.scene.backgroundRotation.setFromQuaternion(quaternionOf(layer.rotation).multiply(UPRIGHT));
    inside.invalidate();
    return on(window, 'keydown', (event) => {
      if (event.key !== 'Escape') return;
      event.stopPropagation();
      leave();
    });
  });

  useEffect(() => {
    if (!viewport) return;
    const { controls } = viewport;
    Object.assign(controls, { azimuthRotateSpeed: -0.25, polarRotateSpeed: -0.25, maxPolarAngle: Math.PI });
    Object.assign(controls, { dollyToCursor: false, minZoom: 0.4, maxZoom: 3 });
    Object.assign(controls.mouseButtons, { wheel: ACTION.ZOOM, middle: ACTION.NONE, right: ACTION.NONE });
    Object.assign(controls.touches, { two: ACTION.TOUCH_ZOOM, three: ACTION.NONE });
    void controls.rotateTo(-Math.PI / 2, Math.PI * 0.53);
    void controls.zoomTo(0.5);
    inside.invalidate();
  }, [inside, viewport]);

  useEffect(() => {
    if (!url) return;
    let isCurrent = true;
    const show = (): void => {
      if (!isCurrent) return;
      inside.scene.background = texture;
      inside.invalidate();
      setLoad(undefined);
    };
    const fail = (error: unknown): unknown => isCurrent && setLoad({ state: 'failed', error });
    const texture = new TextureLoader().load(url, show, undefined, fail);
    Object.assign(texture, { mapping: EquirectangularReflectionMapping, colorSpace: SRGBColorSpace });
    return () => {
      isCurrent = false;
      texture.dispose();
    };
  }, [inside, url]);

  if (!layer) return null;
  return (
    <div className="panorama" aria-busy={load?.state === 'opening'}>
      <Pane stage={inside} projection="perspective" label={nameOf(layer)} testId="panorama" />
      <div className="panorama-bar card">
        <button type="button" className="button" onClick={leave} ref={focus}>
          <ArrowLeft aria-hidden />
          {t('Back to the site')}
        </button>
        <b>{nameOf(layer)}</b>
      </div>
      <div className="view-notes">
        {load && <LoadNote name={nameOf(layer)} load={url || loading ? load : { state: 'missing', progress }} />}
      </div>
    </div>
  );
}
