/** The buttons on the map, and information about the hovered object. */
import { useEffect, useRef, type ReactElement } from 'react';
import { useCell } from '../cell';
import { idIn, rowOf, tableOf } from '../scene/paths';
import { useRow } from 'sharelite/react';
import { addPlace } from './commands';
import { useReadOnly, useApp } from './context';
import { countryName, formatPopulation } from './Sidebar';
import { useWords } from './words';

/** Height in pixels at the bottom of the map. */
const CONTROLS_HEIGHT = 44;

/** Centres the view in the area that the panels leave free, which the style sheet defines. */
export function FreeView(): ReactElement {
  const { world } = useApp();
  const host = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const { stage } = world;
    const { width, height } = host.current!.getBoundingClientRect();
    world.fit(width, height - CONTROLS_HEIGHT);
    const recenter = (): void => {
      const { left, right, top, bottom } = host.current!.getBoundingClientRect();
      stage.setCenterOffset((left + right - innerWidth) / 2, (top + bottom - innerHeight) / 2);
    };
    recenter(); // before the first frame, so that the view does not jump
    const observer = new ResizeObserver(recenter);
    observer.observe(host.current!);
    return () => observer.disconnect();
  }, [world]);
  return <div className="free-view" ref={host} />;
}

export function MapControls(): ReactElement {
  const { world } = useApp();
  const words = useWords();
  const round = useCell(world.round);
  const readOnly = useReadOnly('annotation');
  const zoom = (by: number): void => world.gestures.zoomAt(...world.stage.camera.middle, by, 240);
  const resetNorth = (): void => world.stage.flyTo({ pitch: 0, bearing: 0 });
  return (
    <div className="map-controls">
      <div className="segmented" role="group">
        <button type="button" aria-pressed={round} onClick={() => world.setRound(true)} data-testid="globe">
          {words.globe}
        </button>
        <button type="button" aria-pressed={!round} onClick={() => world.setRound(false)} data-testid="map">
          {words.map}
        </button>
      </div>
      <div className="segmented">
        <button
          type="button"
          title={words.closer}
          aria-label={words.closer}
          onClick={() => zoom(1)}
          data-testid="closer"
        >
          +
        </button>
        <button
          type="button"
          title={words.farther}
          aria-label={words.farther}
          onClick={() => zoom(-1)}
          data-testid="farther"
        >
          −
        </button>
        <button type="button" title={words.north} aria-label={words.north} onClick={resetNorth} data-testid="upright">
          N
        </button>
      </div>
      {!readOnly && <AddButton />}
      <span className="credit">{words.credit}</span>
    </div>
  );
}

function AddButton(): ReactElement {
  const app = useApp();
  const words = useWords();
  return (
    <div className="segmented">
      <button type="button" onClick={() => addPlace(app, words)} title={words.addHere} data-testid="add">
        {words.add}
      </button>
    </div>
  );
}

export function Tooltip(): ReactElement | null {
  const { world } = useApp();
  const hover = useCell(world.hovered);
  return hover ? <TooltipOf key={hover.path} path={hover.path} x={hover.x} y={hover.y} /> : null;
}

function TooltipOf({ path, x, y }: { path: string; x: number; y: number }): ReactElement {
  const style = { transform: `translate(${x + 14}px, ${y + 12}px)` };
  return (
    <div className="tooltip" style={style} data-testid="tooltip">
      {tableOf(path) === 'annotation' ? (
        <CityTooltip id={idIn(path)!} />
      ) : path === rowOf(path) ? (
        <RouteTooltip path={path} />
      ) : (
        <PointTooltip path={path} />
      )}
    </div>
  );
}

function CityTooltip({ id }: { id: string }): ReactElement {
  const words = useWords();
  const { world } = useApp();
  const read = world.annotations.data.read(world.annotations.data.index.get(id) ?? -1);
  const population = Number(read('population') ?? 0);
  const facts = [
    countryName(String(read('country') ?? '')),
    population ? words.people(formatPopulation(population)) : '',
    String(read('interaction.tooltip') ?? ''),
  ];
  return (
    <>
      <b>{String(read('name') ?? '')}</b>
      <small>{facts.filter(Boolean).join(' · ')}</small>
    </>
  );
}

function RouteTooltip({ path }: { path: string }): ReactElement {
  const title = useRow<string>(`${path}/title`);
  return <b>{String(title ?? '')}</b>;
}

function PointTooltip({ path }: { path: string }): ReactElement {
  const words = useWords();
  const name = useRow<string>(`${path}/name`);
  const readOnly = useReadOnly();
  return (
    <>
      <b>{String(name || words.routePoint)}</b>
      {!readOnly && <small>{words.dragToMove}</small>}
    </>
  );
}
