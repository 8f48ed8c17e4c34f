/** The shots of the storyboard, and the player for them and for routes. */
import { ArrowLeft, ArrowRight, ChevronDown, Focus, Footprints, Pause, Pencil, Play, Plus, Square } from 'lucide-react';
import { type KeyboardEvent, type ReactElement, useEffect, useMemo, useRef, useState } from 'react';
import { createPortal } from 'react-dom';
import { move, pathTo } from 'sharelite';
import { useCanWrite, useList } from 'sharelite/react';
import { IconButton } from '../app/IconButton';
import { useCell } from '../cell';
import { t } from '../language';
import type { Editor } from '../site/editor';
import { nameOf } from '../site/rows';
import type { Stage } from '../view/stage';
import { Player } from './player';
import { newRow } from './tools';
import './storyboard.css';

/** How long a wall display waits after a visitor has moved the camera. */
const WALL_RESUME_MS = 20_000;

interface Props {
  stage: Stage;
  editor: Editor;
  /** Plays in a loop and shows only the captions. */
  isWall?: boolean;
}

export function Storyboard({ stage, editor, isWall = false }: Props): ReactElement {
  const player = useMemo(() => new Player(stage, editor.store, isWall), [stage, editor, isWall]);
  useEffect(() => player.connect(), [player]);
  const playback = useCell(player.playback);
  const [main] = useCell(stage.viewports);
  const shots = useList('shot');
  const routes = useList('route');

  const shouldStart = isWall && main !== undefined && shots.length > 0 && playback?.state !== 'playing';
  useEffect(() => {
    const timer = shouldStart ? setTimeout(() => player.toggle(), playback ? WALL_RESUME_MS : 0) : undefined;
    return () => clearTimeout(timer);
  }, [player, playback, shouldStart]);

  const at = shots.findIndex(({ id }) => pathTo('shot', id) === playback?.path);
  const row = shots[at] ?? routes.find(({ id }) => pathTo('route', id) === playback?.path);
  const caption = row && playback?.state !== 'shown' && (
    <div className={isWall ? 'caption large' : 'caption'} role="status" data-testid="caption">
      {at >= 0 && <small>{`${at + 1} / ${shots.length}`}</small>}
      <b>{nameOf(row)}</b>
      <i ref={(bar) => void Object.assign(player.progress, { target: bar })} />
    </div>
  );
  return (
    <>
      {main && createPortal(caption, main.overlay)}
      {!isWall && <Strip editor={editor} player={player} />}
    </>
  );
}

function Strip({ editor, player }: { editor: Editor; player: Player }): ReactElement {
  const { store, editing, selection } = editor;
  const shots = useList('shot');
  const routes = useList('route').filter(({ points }) => points.length > 1);
  const playback = useCell(player.playback);
  const selected = useCell(selection);
  const isPast = useCell(editing.pastVersion) !== undefined;
  const canEdit = useCanWrite('shot') && !isPast;
  const [isOpen, setOpen] = useState(() => innerWidth > 700 && innerHeight > 560);
  const [dragged, setDragged] = useState<{ from: number; to: number }>();
  const list = useRef<HTMLOListElement>(null);
  const paths = shots.map(({ id }) => pathTo('shot', id));
  const current = shots.findIndex(({ id }) => pathTo('shot', id) === playback?.path);
  const isPlaying = playback?.state === 'playing';

  useEffect(() => {
    if (isOpen) list.current?.children[current]?.scrollIntoView({ block: 'nearest', inline: 'nearest' });
  }, [current, isOpen]);

  function add(): void {
    const number = String(shots.length + 1);
    const { id, name, chineseName } = newRow('Shot {number}');
    const names = { name: name.replace('{number}', number), chineseName: chineseName.replace('{number}', number) };
    const path = pathTo('shot', id);
    if (!editing.transact((t) => t.insert('shot', { id, ...names, ...player.capture() }))) return;
    player.show(store.get(path)!, 'shown');
    selection.set([path]);
    setOpen(true);
  }

  function reorder(from: number, to: number): void {
    const path = paths[from];
    if (canEdit && path && paths[to] && from !== to) editing.transact((t) => move(store, t, path, { at: to }));
  }

  function onKeyDown(event: KeyboardEvent, at: number): void {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!step) return;
    event.preventDefault();
    if (event.altKey) reorder(at, at + step);
    else list.current?.children[at + step]?.querySelector('button')?.focus();
  }

  return (
    <section className="storyboard" aria-label={t('Storyboard')}>
      <header>
        <button type="button" className="storyboard-title" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          <ChevronDown aria-hidden />
          {t('Storyboard')}
        </button>
        <IconButton
          label={t(isPlaying ? 'Pause' : 'Play')}
          icon={isPlaying ? Pause : Play}
          disabled={shots.length === 0 && !playback}
          onClick={() => player.toggle()}
        />
        {playback && <IconButton label={t('Stop')} icon={Square} onClick={() => player.stop()} />}
        <span />
        {canEdit && isOpen && current >= 0 && !isPlaying && (
          <>
            <IconButton
              label={t('Move earlier')}
              keys="Alt+←"
              icon={ArrowLeft}
              disabled={current === 0}
              onClick={() => reorder(current, current - 1)}
            />
            <IconButton
              label={t('Move later')}
              keys="Alt+→"
              icon={ArrowRight}
              disabled={current === shots.length - 1}
              onClick={() => reorder(current, current + 1)}
            />
            <IconButton
              label={t('Update the shot from the view')}
              icon={Focus}
              onClick={() => editing.transact((t) => t.set(paths[current]!, player.capture()))}
            />
            <IconButton label={t('Edit the shot')} icon={Pencil} onClick={() => selection.set([paths[current]!])} />
          </>
        )}
        {canEdit && <IconButton label={t('Add a shot from the view')} icon={Plus} onClick={add} />}
      </header>
      <ol ref={list} hidden={!isOpen}>
        {shots.map((shot, at) => (
          <li
            key={shot.id}
            draggable={canEdit}
            data-drop={dragged?.to === at && dragged.from !== at ? (at < dragged.from ? 'before' : 'after') : undefined}
            onDragStart={() => setDragged({ from: at, to: at })}
            onDragEnter={() => dragged && setDragged({ ...dragged, to: at })}
            onDragOver={(event) => dragged && event.preventDefault()}
            onDrop={() => dragged && reorder(dragged.from, at)}
            onDragEnd={() => setDragged(undefined)}
          >
            <button
              type="button"
              aria-current={at === current}
              data-selected={selected.includes(paths[at]!) || undefined}
              onClick={() => player.show(shot, isPlaying ? 'playing' : 'shown')}
              onDoubleClick={() => selection.set([paths[at]!])}
              onKeyDown={(event) => onKeyDown(event, at)}
            >
              <i>{at + 1}</i>
              <b>{nameOf(shot)}</b>
              <small>{t('{seconds} s', { seconds: shot.duration })}</small>
            </button>
          </li>
        ))}
        {shots.length === 0 && <li className="no-shots">{t('No shots yet')}</li>}
        {routes.map((route) => (
          <li key={`route ${route.id}`} className="route">
            <button
              type="button"
              aria-label={t('Walk: {name}', { name: nameOf(route) })}
              aria-current={pathTo('route', route.id) === playback?.path}
              onClick={() => player.walk(route)}
            >
              <Footprints aria-hidden />
              <b>{nameOf(route)}</b>
            </button>
          </li>
        ))}
      </ol>
    </section>
  );
}
