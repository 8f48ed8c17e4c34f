/** Plays shots and routes in the main viewport. It changes only this window, never the project. */
import { pathTo, type Store, type Unsubscribe } from 'sharelite';
import { MathUtils, Vector3 } from 'three';
import { Cell } from '../cell';
import type { Route, Shot } from '../site/rows';
import type { Stage } from '../view/stage';
import { all } from '../view/subscriptions';
import { rounded } from '../view/transforms';
import { curveThrough, positionsOf } from './polyline';

/** `shown`: the view stays at a shot, with its hidden layers and its clip, and the user moves the camera. */
export interface Playback {
  path: string;
  state: 'playing' | 'paused' | 'shown';
}

interface Pose {
  position: Vector3;
  target: Vector3;
}

/** The camera's way. `poseAt` takes a fraction of `seconds`. */
interface Motion {
  seconds: number;
  poseAt(fraction: number): Pose;
}

const FLIGHT_SECONDS = 1.8;
const LOOK_AHEAD_METRES = 8;
const VISIBILITY = `SELECT id, visible FROM layer UNION ALL SELECT id, visible FROM storey
  UNION ALL SELECT id, enabled FROM clip`;

export class Player {
  readonly playback = new Cell<Playback | undefined>(undefined);
  /** The progress bar's animation, which is also the clock. While a shot stands still, no frame is drawn. */
  readonly progress = new KeyframeEffect(null, { scale: ['0 1', '1 1'] }, { fill: 'both' });
  private readonly clock = new Animation(this.progress);
  private motion: Motion | undefined;
  private stopFollowing: Unsubscribe | undefined;

  constructor(
    private readonly stage: Stage,
    private readonly store: Store,
    private readonly loops: boolean,
  ) {
    this.clock.onfinish = () => this.playNext();
  }

  /** Makes the player give way to the user, until you call the returned function. */
  connect(): Unsubscribe {
    const release = (): void => {
      const { path } = this.playback.get() ?? {};
      if (!path?.startsWith('shot/')) return this.stop();
      this.halt();
      this.playback.set({ path, state: 'shown' });
    };
    return all(
      this.stage.eachViewport(({ controls }) => {
        controls.addEventListener('control', release);
        return () => controls.removeEventListener('control', release);
      }),
      // A shot would cover what the user has just shown, hidden or clipped.
      this.store.subscribe({ sql: VISIBILITY }, (_, { origin }) => {
        if (['local', 'draft', 'undo'].includes(origin)) this.stop();
      }),
      () => this.stop(),
    );
  }

  /** Flies to a shot. While `playing`, the following shots come after it. */
  show(shot: Shot, state: 'playing' | 'shown'): void {
    const controls = this.controls;
    if (!controls) return;
    const from = {
      position: controls.getPosition(new Vector3(), false),
      target: controls.getTarget(new Vector3(), false),
    };
    const to = { position: new Vector3().copy(shot.camera.position), target: new Vector3().copy(shot.camera.target) };
    const isThere = from.position.distanceTo(to.position) + from.target.distanceTo(to.target) < 0.1;
    const seconds = isThere || matchMedia('(prefers-reduced-motion: reduce)').matches ? 0 : FLIGHT_SECONDS;
    const motion = { seconds, poseAt: (fraction: number) => between(from, to, MathUtils.smootherstep(fraction, 0, 1)) };
    this.start({ path: pathTo('shot', shot.id), state }, motion, seconds + (state === 'playing' ? shot.duration : 0));
  }

  walk(route: Route): void {
    if (route.points.length < 2) return;
    const curve = curveThrough(positionsOf(route).map((point) => point.setZ(point.z + route.eyeHeight)));
    const length = curve.getLength();
    if (!(length > 0)) return;
    const poseAt = (fraction: number): Pose => {
      const ahead = fraction + LOOK_AHEAD_METRES / length;
      const beyondEnd = curve.getTangentAt(1).multiplyScalar(Math.max(0, ahead - 1) * length);
      return { position: curve.getPointAt(fraction), target: curve.getPointAt(Math.min(ahead, 1)).add(beyondEnd) };
    };
    const seconds = length / route.speed;
    this.start({ path: pathTo('route', route.id), state: 'playing' }, { seconds, poseAt }, seconds);
  }

  /** Pauses, resumes, or plays the shots from the one that is shown. */
  toggle(): void {
    const now = this.playback.get();
    if (now?.state === 'playing') {
      this.clock.pause();
      this.stage.animations.delete(this.moveCamera);
      this.playback.set({ ...now, state: 'paused' });
    } else if (now?.state === 'paused') {
      this.run();
      this.playback.set({ ...now, state: 'playing' });
    } else {
      const shots = this.store.get('shot') ?? [];
      const first = shots.slice(0, -1).find(({ id }) => pathTo('shot', id) === now?.path) ?? shots[0];
      if (first) this.show(first, 'playing');
    }
  }

  stop(): void {
    this.halt();
    this.stopFollowing?.();
    this.stage.staging.set(undefined);
    this.playback.set(undefined);
  }

  /** What the main viewport shows now, as the values of a shot. */
  capture(): Pick<Shot, 'camera' | 'hidden'> & { clip: string | null } {
    const { store, stage, controls } = this;
    const staging = stage.staging.get();
    const hidden = (['layer', 'storey'] as const).flatMap((list) =>
      (store.get(list) ?? [])
        .filter((row) => !stage.shows(pathTo(list, row.id), row))
        .map(({ id }) => pathTo(list, id)),
    );
    const clip = staging ? staging.clip : store.get('clip')?.find(({ enabled }) => enabled)?.id;
    return {
      camera: {
        position: rounded(controls!.getPosition(new Vector3()), 2),
        target: rounded(controls!.getTarget(new Vector3()), 2),
      },
      hidden,
      clip: clip ?? null,
    };
  }

  private get controls() {
    return this.stage.viewports.get()[0]?.controls;
  }

  private start(playback: Playback, motion: Motion, seconds: number): void {
    this.halt();
    this.stopFollowing?.();
    const follow = (): void => {
      const row = this.store.get(playback.path) as Shot | Route | undefined;
      if (row) this.stage.staging.set('camera' in row ? { hidden: row.hidden, clip: row.clip } : undefined);
      else this.stop();
    };
    this.stopFollowing = this.store.subscribe(playback.path, follow);
    this.stage.panorama.set(undefined);
    this.motion = motion;
    this.progress.updateTiming({ duration: seconds * 1000 });
    this.run();
    this.playback.set(playback);
    follow();
  }

  private run(): void {
    this.clock.play();
    if (!this.motion) return;
    this.stage.animations.add(this.moveCamera);
    this.stage.invalidate();
  }

  private halt(): void {
    this.clock.cancel();
    this.motion = undefined;
    this.stage.animations.delete(this.moveCamera);
  }

  private readonly moveCamera = (): void => {
    const { seconds, poseAt } = this.motion!;
    const isOver = seconds === 0 || this.clock.playState === 'finished';
    const fraction = isOver ? 1 : Math.min(1, Number(this.clock.currentTime) / 1000 / seconds);
    const { position, target } = poseAt(fraction);
    void this.controls?.setLookAt(...position.toArray(), ...target.toArray(), false);
    if (fraction < 1) return;
    this.motion = undefined;
    this.stage.animations.delete(this.moveCamera);
  };

  private playNext(): void {
    if (this.motion) this.moveCamera();
    const now = this.playback.get();
    if (now?.state !== 'playing') return;
    const shots = this.store.get('shot') ?? [];
    const at = shots.findIndex(({ id }) => pathTo('shot', id) === now.path);
    const next = at < 0 ? undefined : (shots[at + 1] ?? (this.loops ? shots[0] : undefined));
    if (next) this.show(next, 'playing');
    else this.stop();
  }
}

/** Swings around the target the short way. A straight line would often lead through the building. */
function between(from: Pose, to: Pose, fraction: number): Pose {
  const [start, end] = [from, to].map(({ position, target }) => position.clone().sub(target)) as [Vector3, Vector3];
  const azimuth = ({ x, y }: Vector3): number => Math.atan2(y, x);
  const turn = MathUtils.euclideanModulo(azimuth(end) - azimuth(start) + Math.PI, 2 * Math.PI) - Math.PI;
  const angle = azimuth(start) + turn * fraction;
  const radius = MathUtils.lerp(Math.hypot(start.x, start.y), Math.hypot(end.x, end.y), fraction);
  const offset = new Vector3(
    Math.cos(angle) * radius,
    Math.sin(angle) * radius,
    MathUtils.lerp(start.z, end.z, fraction),
  );
  const target = from.target.clone().lerp(to.target, fraction);
  return { position: offset.add(target), target };
}
