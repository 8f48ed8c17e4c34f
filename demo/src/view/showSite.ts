/** Fills a stage with everything in the project. */
import type { Unsubscribe } from 'sharelite';
import type { Editor } from '../site/editor';
import { showBuilding } from './building';
import type { Stage } from './stage';

const FEATURES: ((stage: Stage, editor: Editor) => Unsubscribe)[] = [showBuilding];

export function showSite(stage: Stage, editor: Editor): Unsubscribe {
  const cleanups = FEATURES.map((feature) => feature(stage, editor));
  // Browser tests check with this that the view follows the data.
  Object.assign(stage.probes, { isStill: () => stage.isStill });
  Object.assign(window, { __site: stage.probes });
  return () => cleanups.forEach((cleanup) => cleanup());
}
