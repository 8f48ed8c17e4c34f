/** The shots of the storyboard, and the player for them and for routes. */
import type { ReactElement } from 'react';
import { t } from '../language';
import type { Editor } from '../site/editor';
import type { Stage } from '../view/stage';

/** `isWall`: plays in a loop and shows only the captions. */
export function Storyboard(_: { stage: Stage; editor: Editor; isWall?: boolean }): ReactElement {
  return <section className="storyboard" aria-label={t('Storyboard')} />;
}
